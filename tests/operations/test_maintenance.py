"""The tasks of the guides that keep the members as they are."""

import shutil

import pytest

from documents import COMPATIBILITY, OPERATIONS, blocks, inline_code, sections
from machines import eventually

NODES = (1, 2, 3)


def assert_serves(site):
    assert eventually(lambda: site.run("cartwheel health >&2; cartwheel get default greeting -r all")) == "hello"


def warnings(site):
    lines = (line for node in NODES for line in (site.machine(node) / "log").read_text().splitlines())
    # Unlike systemd, the shim stops listening once a node is ready.
    return {line for line in lines if (" WARN " in line or " ERROR " in line) and "notify systemd" not in line}


@pytest.mark.parametrize(("guide", "section"), [(OPERATIONS, "rolling-restart"), (COMPATIBILITY, "upgrade")])
def test_every_node_restarts_without_a_warning(cluster, guide, section):
    assert_serves(cluster)
    before, earlier = cluster.pids(), warnings(cluster)
    cluster.follow(guide, section)
    assert not set(before) & set(cluster.pids())
    assert_serves(cluster)
    assert not (new := warnings(cluster) - earlier), "\n".join(sorted(new))


def test_a_rolling_restart_stops_no_second_node(cluster):
    (script,) = blocks(OPERATIONS, "rolling-restart")
    before = cluster.pids()
    cluster.run("ssh db-3 systemctl stop cartwheel")
    refused = cluster.attempt(script.replace(" --wait", ""))
    after = cluster.pids()
    cluster.run("ssh db-3 systemctl start cartwheel")
    assert (refused.returncode, after) == (3, before)
    assert_serves(cluster)


@pytest.mark.parametrize("file", ["node.key", "cartwheel.toml"])
def test_a_node_that_would_not_start_is_not_safe_to_stop(cluster, file):
    def assert_refused():
        refused = cluster.attempt("cartwheel health --safe-to-stop 2")
        assert refused.returncode == 3 and "would not start" in refused.stdout + refused.stderr, refused

    path = cluster.machine(2) / "etc/cartwheel" / file
    intact = path.read_text()
    path.write_text("damaged")
    try:
        eventually(assert_refused)
    finally:
        path.write_text(intact)
    assert_serves(cluster)


def renew_certificates(site):
    site.follow(OPERATIONS, "rotate-certificates")
    for node in NODES:
        eventually(lambda node=node: site.serves_its_certificate(node))


def test_certificates_are_renewed_without_a_restart(cluster):
    pids, old = cluster.pids(), (cluster.home / "node-2/node.crt").read_text()
    renew_certificates(cluster)
    assert (cluster.home / "node-2/node.crt").read_text() != old
    assert cluster.pids() == pids
    assert_serves(cluster)


def await_logins(site, directory, expected):
    def check():
        for node in NODES:
            curl = f"curl -fsS --cacert both/ca.crt --cert {directory}/client.crt --key {directory}/client.key"
            assert (site.attempt(f"{curl} https://db-{node}:7402/api/v1/whoami").returncode == 0) == expected

    eventually(check)


def test_the_ca_is_replaced_while_the_cluster_serves(site):
    site.create_cluster()
    trust_both, trust_new = blocks(OPERATIONS, "rotate-the-ca")
    (switch,) = [code for code in inline_code(sections(OPERATIONS)["rotate-the-ca"]) if code.startswith("mv ")]
    shutil.copytree(site.home / "admin", site.home / "old-admin")

    site.run(trust_both)
    site.run("cartwheel cert client admin --ca new-ca --dir new-admin")
    await_logins(site, "new-admin", True)
    await_logins(site, "old-admin", True)
    site.run(switch)
    renew_certificates(site)
    site.run("cmp both/ca.crt admin/ca.crt")
    assert_serves(site)
    site.run(trust_new)
    await_logins(site, "old-admin", False)
    site.run("cartwheel cert node 1 db-1; cartwheel cert client admin")
    site.run("cmp ca/ca.crt node-1/ca.crt; cmp ca/ca.crt admin/ca.crt")

    # Only a restarted node must make new links to its peers.
    site.run("ssh db-1 systemctl restart cartwheel")
    assert_serves(site)


def test_a_node_with_a_new_disk_rebuilds(cluster):
    cluster.follow(OPERATIONS, "replace-a-disk-rebuild")
    assert (cluster.root / "data/node-3.old").exists()
    assert_serves(cluster)


def test_the_log_and_the_check_name_a_missing_file(cluster):
    (script,) = blocks(OPERATIONS, "a-node-does-not-start")
    cluster.run(script)
    cluster.run("ssh db-3 systemctl stop cartwheel; ssh db-3 mv /etc/cartwheel/node.key .")
    started, checked = cluster.attempt("ssh db-3 systemctl start cartwheel"), cluster.attempt(script)
    cluster.run("ssh db-3 mv node.key /etc/cartwheel/; ssh db-3 systemctl start cartwheel")
    assert started.returncode != 0
    assert checked.returncode == 2
    assert "node.key" in checked.stdout and "node.key" in checked.stderr
    assert_serves(cluster)


@pytest.mark.parametrize("mark", ["cartwheel.version-99", "cartwheel.format-99"])
def test_a_program_that_is_too_old_exits_so_that_systemd_gives_up(site, mark):
    site.run(f"cartwheel cluster init --tls db-1 db-2 db-3\nmkdir -p /var/lib/cartwheel/node-1; touch $_/{mark}")
    refused = site.attempt("cartwheel serve --config node-1/cartwheel.toml")
    assert (refused.returncode, " 99" in refused.stderr) == (2, True), refused.stderr


def test_jobs_and_repair(cluster):
    cluster.follow(OPERATIONS, "pause-or-throttle-background-jobs")
    cluster.follow(OPERATIONS, "repair-anti-entropy")
    cluster.follow(OPERATIONS, "find-slow-requests")
    assert_serves(cluster)


def test_zones_and_backup(site):
    site.create_cluster()
    site.follow(OPERATIONS, "zones-data-centres-and-consistency-levels")
    site.run("cartwheel put carts cart:1 milk")
    prepare, daily, restore_bucket, portable = blocks(OPERATIONS, "backup-and-restore")
    site.run(prepare)
    eventually(lambda: site.run(daily))
    site.run(restore_bucket)
    assert eventually(lambda: site.run("cartwheel get old-carts cart:1")) == "milk"

    export, restore = portable.splitlines()
    site.run(f"{export}\ncartwheel delete carts cart:1\n{restore}")
    assert site.run("cartwheel get carts cart:1").strip() == "milk"
