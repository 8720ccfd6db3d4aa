"""This program reads the data directory, backups, exports and messages of every release; see freeze.py."""

import re
import shutil
import tarfile

import pytest
from cartwheel_client import Forbidden, StaleCursor

import contents
import contents_v2
import table
from cluster import ThreeNodes
from node import GOLDEN, HERE, ORIGINAL_ID, OTHER_ID, PASSWORD, Node, until

# The cluster version of each release.
RELEASES = {"1.0": 1, "1.1": 2}


@pytest.fixture(params=RELEASES)
def release_name(request):
    return request.param


@pytest.fixture
def version(release_name):
    return RELEASES[release_name]


@pytest.fixture
def release(release_name, tmp_path):
    """A directory with the fixtures of a release."""
    with tarfile.open(HERE / f"{release_name}.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    return tmp_path


@pytest.fixture
def empty_node(release, version):
    (release / "new").mkdir()
    node = Node(release / "new", OTHER_ID, version)
    with node.serving():
        yield node


def check_keys(node):
    with node.client() as client, node.redis() as redis:
        contents.check(client, redis)
        if node.founding_version >= 2:
            contents_v2.check(client, redis)


def check_script_and_table(node, release, is_restored):
    """Signs with the old access key, which a restore keeps since both clusters have the same secret."""
    access_key = (release / "access-key").read_text()
    with node.client() as client, node.redis() as redis, node.dynamodb(access_key) as dynamodb:
        contents_v2.check_script(redis)
        if is_restored:
            table.turn_on_time_to_live(client, dynamodb)
            table.wait_for_index(dynamodb)
        table.check(client, dynamodb)


def check_users(node):
    with node.client(user="ada", password=PASSWORD) as ada:
        assert ada.bucket("carts").get("siblings")
        with pytest.raises(Forbidden):
            ada.bucket("files").get("a")


def test_a_node_starts_on_the_data_directory_and_accepts_an_old_context(release, version):
    node = Node(release, ORIGINAL_ID, version)
    with node.serving(), node.client() as client:
        check_keys(node)
        check_users(node)
        if version >= 2:
            check_script_and_table(node, release, is_restored=False)
        client.bucket("carts").put("siblings", b"merged", context=(release / "context").read_bytes())
        assert client.bucket("carts").get("siblings").values == [b"merged"]


def test_an_old_cursor_resumes_unless_it_is_older_than_the_retention(release, version):
    node = Node(release, ORIGINAL_ID, version)
    with node.serving(), node.client() as client:
        watch = client.bucket("carts").watch(cursor=(release / "cursor").read_bytes(), heartbeat=0)
        try:
            assert [event.key for event in next(watch).events] == [b"siblings"]
        except StaleCursor as refusal:
            # A node checks the age last, after the seal, the format and the feed.
            assert "s old, and the feed's retention is" in str(refusal)


def test_a_cluster_starts_on_its_data_directories_and_delivers_an_old_hint(release, version):
    cluster = ThreeNodes(release / "cluster", version)
    with cluster.serving(3):
        with cluster.serving(1), cluster.serving(2):
            cluster.until_hints("delivered")
        until(cluster, 3, "get default hinted -r 1", lambda output: "value" in output)


def test_an_old_cluster_keeps_its_version_when_a_founder_returns_with_an_empty_disk(release, version):
    cluster = ThreeNodes(release / "cluster", version)
    shutil.rmtree(cluster.data(3))
    with cluster.serving(3), cluster.serving(1), cluster.serving(2):
        until(cluster, 3, "get default hinted -r 3", lambda output: "value" in output)
        assert cluster.ask("cluster", "status", "--endpoint", cluster.address(3))["version"] == version
    marks = [mark.name for mark in cluster.directory.glob("data-*/cartwheel.version-*")]
    assert marks == ([] if version == 1 else [f"cartwheel.version-{version}"] * 3)


@pytest.mark.parametrize("source", ["../backup", "../encrypted-backup --key-file ../backup.key"], ids=["plain", "key"])
def test_the_backup_is_restored(release, version, empty_node, source):
    empty_node.command(f"restore {source} --timeout 60s")
    check_keys(empty_node)
    check_users(empty_node)
    if version >= 2:
        check_script_and_table(empty_node, release, is_restored=True)


def test_the_exports_are_imported(release, version, empty_node):
    with empty_node.client() as client:
        contents.buckets(client)
        if version >= 2:
            contents_v2.buckets(client)
    for export in (release / "export").iterdir():
        if export.stem in contents.BUCKETS | contents_v2.BUCKETS:
            empty_node.command(f"import {export.stem} ../export/{export.name} --timeout 60s")
    check_keys(empty_node)
    if version >= 2:
        access_key = empty_node.command("user add-access-key admin")
        with empty_node.client() as client, empty_node.dynamodb(access_key) as dynamodb:
            table.create(dynamodb)
            empty_node.command(f"import {table.NAME} ../export/{table.NAME}.jsonl --timeout 60s")
            table.wait_for_index(dynamodb)
            table.check(client, dynamodb)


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
