"""Probes, verdicts and metrics agree with the fate of a client's request."""

import json
import re
import ssl

from cartwheel_client.testing import LocalCluster, free_port

from documents import OPERATIONS, blocks
from machines import HTTP, PATIENCE, PROGRAM, eventually

ADMIN = "--cert admin/client.crt --key admin/client.key"


def fetch(site, node, path, login=""):
    """The status and the body. Like a probe of Kubernetes, the request does not verify the node's certificate."""
    reply = site.run(f"curl -sS --insecure {login} -w '%{{http_code}}' https://db-{node}:7402{path}")
    return int(reply[-3:]), reply[:-3]


def assert_readiness(site, node, status, cause=""):
    found, body = fetch(site, node, "/health/ready")
    assert found == status and cause in body, body


def kill(site, node):
    site.run(f"ssh db-{node} systemctl kill -s KILL cartwheel")


def start_fourth_node(site):
    start, _ = blocks(OPERATIONS, "add-a-node-bootstrap")
    site.run(start.replace("add-node db-4", "add-node db-4:7400"))
    eventually(lambda: site.run("cartwheel cluster --endpoint db-1:7400 | grep node-4"))


def assert_peers(site, **expected):
    _, metrics = fetch(site, 1, "/metrics", ADMIN)
    found = re.findall(r'^cartwheel_peers\{.*state="(\w+)"\} ([1-9])', metrics, re.M)
    assert {state: int(count) for state, count in found} == expected


def test_a_decommissioned_node_is_not_ready_after_a_restart(site):
    site.create_cluster()
    start_fourth_node(site)
    site.run("cartwheel cluster replace 3 4; cartwheel cluster commit --wait")
    eventually(lambda: site.run("cartwheel cluster --endpoint db-3:7400,db-1:7400 | grep 'may be stopped'"))
    kill(site, 3)

    def check():
        # The node exits by itself, and Kubernetes starts it again.
        site.run("ssh db-3 systemctl start cartwheel")
        assert_readiness(site, 3, 503, "decommissioned")

    eventually(check)


def test_a_node_in_a_minority_is_ready_unless_it_lacks_the_users(site):
    site.create_cluster()
    site.await_health()
    kill(site, 2)
    kill(site, 3)
    eventually(lambda: assert_peers(site, down=2))
    assert_readiness(site, 1, 200)

    kill(site, 1)
    site.run("rm -r /var/lib/cartwheel/node-1; ssh db-1 systemctl start cartwheel")
    assert_readiness(site, 1, 503, "users")
    site.run("ssh db-2 systemctl start cartwheel; ssh db-3 systemctl start cartwheel")
    # No client logs in meanwhile, as behind a proxy.
    eventually(lambda: assert_readiness(site, 1, 200))
    site.run("cartwheel bucket list --endpoint db-1:7400")


def install_certificate(site, host):
    site.run(f"cartwheel cert node 2 {host}; cp node-2/node.crt node-2/node.key {site.machine(2)}/etc/cartwheel")


def restore_certificate(site):
    install_certificate(site, "db-2")
    eventually(lambda: site.serves_its_certificate(2))
    site.await_health()


def test_a_node_that_starts_with_a_certificate_without_its_host_is_not_ready(cluster):
    cluster.run("ssh db-2 systemctl stop cartwheel")
    install_certificate(cluster, "mistyped.example.com")
    try:
        cluster.run("ssh db-2 systemctl start cartwheel")
        eventually(lambda: assert_readiness(cluster, 2, 503, "lacks the host"))
        eventually(lambda: cluster.run("(cartwheel health || true) | grep 'certificate of node-2 lacks the host'"))
    finally:
        restore_certificate(cluster)
    assert_readiness(cluster, 2, 200)


def test_a_running_node_keeps_its_certificate_if_the_renewed_one_lacks_its_host(cluster):
    def served():
        return ssl.get_server_certificate((cluster.host(2), HTTP), timeout=PATIENCE)

    def assert_reported():
        causes = json.loads(cluster.attempt("cartwheel health -o json").stdout)["causes"]
        assert {own["kind"] for own in causes if own.get("node") == 2} & {"would_not_start", "certificate_lacks_host"}

    def assert_logged():
        assert re.search(r" (WARN|ERROR) .*(certificate|TLS)", log.read_text()[logged:])

    cluster.await_health()
    log = cluster.machine(2) / "log"
    good, logged = served(), len(log.read_text())
    install_certificate(cluster, "mistyped.example.com")
    try:
        eventually(assert_reported)
        assert served() == good
        eventually(assert_logged)
        assert_readiness(cluster, 2, 200)
        assert cluster.run("cartwheel get default greeting --endpoint db-2:7400") == "hello"
    finally:
        restore_certificate(cluster)


def test_the_single_founder_of_a_grown_cluster_is_told_to_set_a_seed(tmp_path, monkeypatch):
    def notices():
        try:
            health = json.loads(nodes.run("health", "-o", "json"))
        except RuntimeError as error:
            raise AssertionError("the cluster is not healthy yet") from error
        return [notice for notice in health["notices"] if notice["kind"] == "founder_lacks_seed"]

    monkeypatch.setenv("CARTWHEEL", str(PROGRAM))
    settings = {"listen.drain_ms": 0, "ring.partitions": 16, "node.shards": 1, "gossip.round_ms": 100}
    with LocalCluster(tmp_path, nodes=1, tls=True, settings=settings) as nodes:
        assert eventually(notices) == []

        second = f"127.0.0.1:{free_port()}"
        nodes.run("cluster", "add-node", second, f"--dir={tmp_path}")
        nodes.endpoints.append(second)
        nodes.restart(2)
        nodes.run("cluster", "join", "2")
        nodes.run("cluster", "commit", "--wait")
        found = eventually(notices)
        assert len(found) == 1
        assert "node-1" in found[0]["message"] and "node.seed" in found[0]["message"] + found[0]["advice"]

        nodes.stop(1)
        config = tmp_path / "node-1/cartwheel.toml"
        config.write_text(config.read_text().replace("[node]\n", f'[node]\nseed = "{second}"\n'))
        nodes.restart(1)
        assert eventually(notices) == []


def test_a_stopped_node_that_never_joined_is_not_counted_as_down(cluster):
    start_fourth_node(cluster)
    eventually(lambda: assert_readiness(cluster, 4, 200))
    eventually(lambda: cluster.run("cartwheel get default greeting -r all --endpoint db-4:7400"))
    kill(cluster, 4)
    cluster.await_health()
    eventually(lambda: assert_peers(cluster, up=2))


def test_no_stop_is_safe_if_a_bucket_writes_to_the_only_owner_in_each_zone(site):
    site.create_cluster()
    site.await_health()
    site.run("for n in 1 2 3; do cartwheel cluster set zone $n zone-$n; done; cartwheel cluster commit --wait")
    assert "warning" not in site.run("cartwheel bucket create plain 2>&1")
    site.run("cartwheel health --safe-to-stop 3 --wait")

    created = site.run("cartwheel bucket create carts -r local -w each 2>&1")
    eventually(lambda: site.run("for n in 1 2 3; do cartwheel put carts cart:$n milk --endpoint db-$n:7400; done"))
    verdict = site.attempt("cartwheel health --safe-to-stop 3")
    assert verdict.returncode == 3 and "carts" in verdict.stdout + verdict.stderr, verdict
    assert fetch(site, 3, "/health/safe-to-stop", ADMIN)[0] == 503
    assert "warning: the quorums of carts need 3 of the 3 nodes" in created

    kill(site, 3)
    assert site.attempt("cartwheel put carts cart:4 eggs --timeout 1000").returncode != 0
    assert fetch(site, 1, "/health/cluster", ADMIN)[0] == 503
