"""The buckets of transaction records, which exist before the first transaction."""

import json

import pytest
from cartwheel_client.testing import LocalCluster

from wire import eventually, port_of

SETTINGS = {"listen.drain_ms": 0}


def keyspaces_with_records(node):
    names = [row["name"] for row in json.loads(node.run("bucket", "list", "-o", "json"))]
    return [int(name.partition(".")[2]) for name in names if name.startswith("@transactions.")]


def test_the_first_transaction_needs_no_majority_of_the_members(tmp_path, dial):
    with LocalCluster(tmp_path / "cluster", nodes=4, settings=SETTINGS) as cluster:
        client = dial(port_of(cluster))
        eventually(lambda: set(client.pipeline(*(["SET", key, 1] for key in range(200)))) == {"OK"})
        cluster.kill(3)
        cluster.kill(4)
        # Half of the keys and records still have their quorums.
        keys = iter(range(100_000))
        eventually(lambda: client(["MSET", next(keys), 2, next(keys), 2]) == "OK")


def test_records_stay_as_long_as_a_bucket_may_have_their_intents(tmp_path):
    with LocalCluster(tmp_path / "node", nodes=1, settings=SETTINGS) as node:
        for n in (1, 2, 3):
            node.create_bucket(f"locks-{n}", "--linearizable", f"--n={n}")
        for n, left in ((3, [1, 2, 3]), (1, [2, 3]), (2, [])):
            node.run("bucket", "delete", f"locks-{n}", "--yes")
            assert keyspaces_with_records(node) == left


def test_a_new_cluster_with_an_old_configuration_and_a_restore_have_the_bucket(tmp_path, dial):
    """tests/compatibility has the cluster and the backup of release 1.0, which lack the bucket."""
    # Only with TLS do the nodes start without `cartwheel dev`, which chooses the founding version.
    old = {**SETTINGS, "cluster.founding_version": 1}
    with LocalCluster(tmp_path / "node", nodes=1, tls=True, settings=old) as node:
        node.create_bucket("redis", "--linearizable", "--redis-database=0")
        node.run("put", "redis", "a", "1")
        assert keyspaces_with_records(node) == [3]
        with pytest.raises(RuntimeError, match=r"(?s)exited with 3.*is stored, but not of one instant"):
            node.run("backup", "create", str(tmp_path / "backup"))
    with LocalCluster(tmp_path / "copy", nodes=1, settings=SETTINGS) as copy:
        copy.create_bucket("unused", "--linearizable")
        copy.run("restore", str(tmp_path / "backup"))
        assert dial(port_of(copy)).pipeline("RENAME a b", "GET b") == ["OK", b"1"]
