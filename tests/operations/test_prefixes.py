"""The option `--prefix` in a bucket that is partitioned, and not ordered."""

import json

import pytest
from cartwheel_client.testing import LocalCluster

from machines import PROGRAM

pytestmark = pytest.mark.xdist_group("prefixes")

KEYS = ["ada/2026-12", "ada/2027-01", "ada/2027-02", "adam/2027-01", "bob/2027-01"]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    settings = {"listen.drain_ms": 0, "ring.partitions": 16, "node.shards": 1}
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CARTWHEEL", str(PROGRAM))
        nodes = LocalCluster(tmp_path_factory.mktemp("prefixes"), settings=settings)
    with nodes:
        yield nodes


def fill(nodes, bucket, *options):
    nodes.create_bucket(bucket, "--partitioned", *options)
    for key in KEYS:
        nodes.run("put", bucket, key, "kite", "--timeout=30000")


def test_a_watch_takes_any_prefix(nodes):
    fill(nodes, "watched", "--feed", "-w", "all")
    for prefix in ("ad", "ada/", "ada/2027"):
        lines = nodes.run("watch", "watched", f"--prefix={prefix}", "--once").splitlines()
        assert {line.split("\t")[1] for line in lines} == {key for key in KEYS if key.startswith(prefix)}


@pytest.mark.parametrize(("bucket", "options"), [("plain", []), ("linearizable", ["--linearizable"])])
def test_list_and_delete_take_a_prefix_with_a_whole_partition_key(nodes, bucket, options):
    def listed(prefix):
        return nodes.run("list", bucket, f"--prefix={prefix}").split()

    def deleted(prefix):
        return json.loads(nodes.run("delete", bucket, f"--prefix={prefix}", "--yes", "-o", "json"))["deleted"]

    fill(nodes, bucket, *options)
    assert [listed("ada/"), listed("ada/2027"), listed("eve/")] == [KEYS[:3], KEYS[1:3], []]
    assert [deleted("ada/2026"), deleted("ada/")] == [1, 2]
    assert sorted(nodes.run("list", bucket).split()) == KEYS[3:]


def test_list_and_delete_ask_for_a_whole_partition_key(nodes):
    fill(nodes, "kept")
    for command in ("list kept --prefix=ad", "delete kept --prefix=ad --yes"):
        with pytest.raises(RuntimeError, match=r"partition\s+key"):
            nodes.run(*command.split())
    assert sorted(nodes.run("list", "kept").split()) == KEYS
