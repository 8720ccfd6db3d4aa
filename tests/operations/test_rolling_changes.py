"""The changes of SECURITY.md that take three rolling restarts, with requests after each single restart."""

import pytest
from cartwheel_client import BadContext, Client, Tls, TlsRequired

from documents import OPERATIONS, SECURITY, blocks
from machines import CLIENT, eventually

NODES = (1, 2, 3)
WITHOUT_TLS = """
cartwheel cluster init --insecure db-1 db-2 db-3
for n in 1 2 3; do
  sed -i "/^insecure/a http = 'db-$n:7402'" node-$n.toml
  ssh db-$n 'mkdir -p /etc/cartwheel && cat > /etc/cartwheel/cartwheel.toml' < node-$n.toml
  ssh db-$n systemctl start cartwheel
done
export CARTWHEEL_ENDPOINTS=db-1:7400,db-2:7400,db-3:7400
"""


def connect(site, node, user):
    """A client of one node; without a user, in plaintext."""
    tls = user and Tls.from_directory(site.home / user)
    return Client(f"{site.host(node)}:{CLIENT}", tls=tls, timeout=60, attempt_timeout=20, retries=20)


def assert_serves(site, user):
    """Each node reaches all its peers, and accepts a context that another node has signed."""
    context = b""
    for node in (*NODES, 1):
        with connect(site, node, user) as client:
            bucket = client.bucket("default")
            bucket.put("relay", b"%d" % node, context=context, w="all")
            found = bucket.get("relay", r="all")
            context = found.context
    assert found.values == [b"1"]
    return context


def roll_out(site, step, user):
    (restart,) = blocks(OPERATIONS, "rolling-restart")
    site.run(step)
    for node in NODES:
        site.run(restart.replace("1 2 3", str(node)))
        assert_serves(site, user)


def notices(site):
    return {notice["kind"] for notice in eventually(lambda: site.json("health"))["notices"]}


def test_the_secret_changes_while_the_cluster_serves(site):
    accept_new, sign_with_new, drop_old = blocks(SECURITY, "change-the-cluster-secret")
    site.create_cluster()
    old = assert_serves(site, "admin")

    roll_out(site, accept_new, "admin")
    roll_out(site, sign_with_new, "admin")
    with connect(site, 2, "admin") as client:
        new = client.bucket("default").put("relay", b"", context=old).context

    roll_out(site, drop_old, "admin")
    with connect(site, 3, "admin") as client:
        client.bucket("default").put("relay", b"", context=new)
        with pytest.raises(BadContext):
            client.bucket("default").put("relay", b"", context=old)


def test_a_cluster_moves_to_tls_while_it_serves(site):
    allow, prefer, require = blocks(SECURITY, "move-to-tls")
    site.env["CARTWHEEL_LISTEN__DRAIN_MS"] = "0"
    site.run(WITHOUT_TLS)
    site.await_health()

    roll_out(site, allow, None)
    roll_out(site, prefer, None)
    assert notices(site) == {"accepts_plaintext"}
    site.run("cartwheel user add shop --certificate --role write --timeout 60s; cartwheel cert client shop")
    plain = "curl -fsS http://db-1:7402/api/v1/whoami"
    secure = "curl -fsS --cacert ca/ca.crt --cert shop/client.crt --key shop/client.key https://db-1:7402/api/v1/whoami"
    site.run(plain)
    assert "shop" in eventually(lambda: site.run(secure))

    roll_out(site, require, "shop")
    assert notices(site) == set()
    assert site.attempt(plain).returncode != 0
    for node in NODES:
        with connect(site, node, None) as client, pytest.raises(TlsRequired):
            client.bucket("default").get("relay")
    site.run("cartwheel cluster add-node db-4:7400; test -e node-4/node.crt")
