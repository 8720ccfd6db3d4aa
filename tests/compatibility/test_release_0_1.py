"""The stores 1, 4 and 6 and the backup of release 0.1 are refused with the way to their data, which is their export.

0.1.tar.xz has a folder for each store, written by the commits 5e900500, 9893c4b0 and 98236105.
"""

import pytest
from driver.processes import Failure, snapshot

from contents import LARGE
from node import ORIGINAL_ID, OTHER_ID, Node, extract

WAY = "save each bucket with its `cartwheel export BUCKET BUCKET.jsonl`"
VALUES = {"siblings": [b"eggs", b"milk"], "typed": [b"lait"], "b/large": [LARGE], "français": [b""]}


@pytest.fixture
def archive(tmp_path):
    extract("0.1", tmp_path)
    return tmp_path


@pytest.fixture
def empty_node(archive):
    (archive / "new").mkdir()
    node = Node(archive / "new", OTHER_ID, 1)
    with node.serving():
        yield node


def values(bucket):
    return {key.decode(): sorted(bucket.get(key).values) for key in list(bucket.keys())}


@pytest.mark.parametrize("store", [1, 4, 6])
def test_the_store_is_refused_and_stays_untouched(archive, store):
    node = Node(archive / f"store-{store}", ORIGINAL_ID, 1)
    before = snapshot(node.data(1))
    code, output = node.start_in_vain(1)
    assert code == 2, f"systemd would start it again: {output}"
    assert f"has format {store}, of release 0.1" in output and WAY in output
    assert snapshot(node.data(1)) == before


def test_the_backup_is_refused(empty_node):
    with pytest.raises(Failure, match=r"is of release 0\.1: restore it with that release") as refusal:
        empty_node.command("restore ../store-6/backup")
    assert WAY in str(refusal.value)


@pytest.mark.parametrize("store", [1, 4, 6])
def test_the_export_is_imported(empty_node, store):
    # The directory tree of store 1 has no content types, and its siblings are files of other names.
    exports = {"carts": "carts.jsonl"} | ({"files": "files"} if store > 1 else {})
    with empty_node.client() as client:
        for name, export in exports.items():
            bucket = client.create_bucket(name)
            empty_node.command(f"import {name} ../store-{store}/export/{export}")
            assert values(bucket) == VALUES | ({"expiring": [b"soon"]} if (store, name) == (6, "carts") else {})
            assert bucket.get("typed").siblings[0].content_type == "text/plain"
        if store == 6:
            tags, hits = client.create_bucket("tags", type="set"), client.create_bucket("hits", type="counter")
            for name in ("tags", "hits"):
                empty_node.command(f"import {name} ../store-6/export/{name}.jsonl")
            assert sorted(tags.set("post").elements()) == [b"dynamo", b"rust"]
            assert hits.counter("home").get() == 42
