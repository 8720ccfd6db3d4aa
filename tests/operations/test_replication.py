"""A change of replication applies to all buckets of a keyspace."""

import json

import pytest
from cartwheel_client.testing import LocalCluster

from machines import PROGRAM

SETTINGS = {"listen.drain_ms": 0, "ring.partitions": 16, "node.shards": 1, "gossip.round_ms": 100}


def test_only_taking_replicas_from_buckets_that_were_not_named_needs_force(tmp_path, monkeypatch):
    def replicas():
        buckets = json.loads(nodes.run("bucket", "list", "-o", "json"))
        return {bucket["name"]: bucket["n"] for bucket in buckets if not bucket["name"].startswith("@")}

    def cluster(command):
        return nodes.run("cluster", *command.split())

    monkeypatch.setenv("CARTWHEEL", str(PROGRAM))
    with LocalCluster(tmp_path, settings=SETTINGS) as nodes:
        for bucket in ("cache", "orders", "locks --linearizable", "alone --keyspace=own"):
            nodes.create_bucket(*bucket.split())
        cluster("set replication alone 1")
        cluster("commit --wait")
        before = replicas()
        assert before == {"default": 3, "cache": 3, "orders": 3, "locks": 3, "alone": 1}

        with pytest.raises(RuntimeError, match=r"name\s+that\s+bucket"):
            cluster("set replication @transactions.3 1")
        cluster("set replication cache 1")
        warnings = cluster("plan --force").partition("warning")[2]
        with pytest.raises(RuntimeError, match="--force") as refusal:
            cluster("commit --wait")
        for name in ("default", "orders", "locks"):
            assert name in str(refusal.value) and name in warnings
        assert replicas() == before

        cluster("commit --force --wait")
        assert replicas() == dict.fromkeys(before, 1)
        cluster("set replication cache 3")
        cluster("commit --wait")
        assert replicas() == before
