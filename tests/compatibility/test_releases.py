"""This program reads the data directory, backups, exports and messages of every release; see freeze.py."""

import re
import shutil
import tarfile

import pytest
from cartwheel_client import Forbidden, StaleCursor

import contents
from cluster import ThreeNodes
from node import GOLDEN, HERE, ORIGINAL_ID, OTHER_ID, PASSWORD, Node, until

RELEASES = ["1.0"]


@pytest.fixture(params=RELEASES)
def release(request, tmp_path):
    """A directory with the fixtures of a release."""
    with tarfile.open(HERE / f"{request.param}.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    return tmp_path


@pytest.fixture
def empty_node(release):
    (release / "new").mkdir()
    node = Node(release / "new", OTHER_ID)
    with node.serving():
        yield node


def check_keys(node):
    with node.client() as client, node.redis() as redis:
        contents.check(client, redis)


def check_users(node):
    with node.client(user="ada", password=PASSWORD) as ada:
        assert ada.bucket("carts").get("siblings")
        with pytest.raises(Forbidden):
            ada.bucket("files").get("a")


def test_a_node_starts_on_the_data_directory_and_accepts_an_old_context(release):
    node = Node(release, ORIGINAL_ID)
    with node.serving(), node.client() as client:
        check_keys(node)
        check_users(node)
        client.bucket("carts").put("siblings", b"merged", context=(release / "context").read_bytes())
        assert client.bucket("carts").get("siblings").values == [b"merged"]


def test_an_old_cursor_resumes_unless_it_is_older_than_the_retention(release):
    node = Node(release, ORIGINAL_ID)
    with node.serving(), node.client() as client:
        watch = client.bucket("carts").watch(cursor=(release / "cursor").read_bytes(), heartbeat=0)
        try:
            assert [event.key for event in next(watch).events] == [b"siblings"]
        except StaleCursor as refusal:
            # A node checks the age last, after the seal, the format and the feed.
            assert "s old, and the feed's retention is" in str(refusal)


def test_a_cluster_starts_on_its_data_directories_and_delivers_an_old_hint(release):
    cluster = ThreeNodes(release / "cluster")
    with cluster.serving(3):
        with cluster.serving(1), cluster.serving(2):
            cluster.until_hints("delivered")
        until(cluster, 3, "get default hinted -r 1", lambda output: "value" in output)


def test_an_old_cluster_keeps_its_version_when_a_founder_returns_with_an_empty_disk(release):
    cluster = ThreeNodes(release / "cluster")
    shutil.rmtree(cluster.data(3))
    with cluster.serving(3), cluster.serving(1), cluster.serving(2):
        until(cluster, 3, "get default hinted -r 3", lambda output: "value" in output)
        assert cluster.ask("cluster", "status", "--endpoint", cluster.address(3))["version"] == 1
    assert not list(cluster.directory.glob("data-*/cartwheel.version-*"))


@pytest.mark.parametrize("source", ["../backup", "../encrypted-backup --key-file ../backup.key"], ids=["plain", "key"])
def test_the_backup_is_restored(empty_node, source):
    empty_node.command(f"restore {source} --timeout 60s")
    check_keys(empty_node)
    check_users(empty_node)


def test_the_exports_are_imported(release, empty_node):
    with empty_node.client() as client:
        contents.buckets(client)
    for export in (release / "export").iterdir():
        if export.stem in contents.BUCKETS:
            empty_node.command(f"import {export.stem} ../export/{export.name} --timeout 60s")
    check_keys(empty_node)


def sections(folder):
    """The file, label and bytes of each example. Labels may repeat within a file."""
    return {
        (path.name, label, bytes.fromhex(digits))
        for path in folder.glob("*.hex")
        for label, digits in re.findall(r"^\[(.*)\]\n([0-9a-f \n]*)", path.read_text(), re.M)
    }


def test_the_golden_bytes_are_unchanged(release):
    frozen = sections(release / "golden")
    assert frozen
    changed = sorted((file, label) for file, label, _ in frozen - sections(GOLDEN))
    assert changed == [], "the examples of a release must stay as they are: add a new example instead"
