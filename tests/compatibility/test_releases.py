"""This program reads the data directory, backups, exports and messages of every release; see freeze.py."""

import contextlib
import re
import shutil

import pytest
from cartwheel_client import Forbidden, StaleCursor
from driver.cluster import Build
from driver.processes import require

import contents
import contents_v2
import contents_v3
import table
from cluster import ThreeNodes
from node import (
    DIRECTORIES,
    GOLDEN,
    ORIGINAL_ID,
    OTHER_ID,
    PASSWORD,
    PATIENCE,
    PROGRAM,
    RELEASES,
    Node,
    activate,
    extract,
    until,
)

# The oldest cluster version in which this program is a node.
OLDEST = 3
FIRST_FORM = "1.0-first-form"
WITH_VALUES = ["carts", "files", "bookings"]


@pytest.fixture(params=RELEASES)
def release_name(request):
    return request.param


@pytest.fixture
def version(release_name):
    """The founding version, which decides the configuration and the contents."""
    return RELEASES[release_name]


@pytest.fixture
def release(release_name, tmp_path):
    """A directory with the fixtures of a release. One archive has only the data directories of 1.0, after 1.1."""
    if release_name == "1.0-via-1.1":
        extract("1.0", tmp_path)
        for part in DIRECTORIES:
            shutil.rmtree(tmp_path / part)
    extract(release_name, tmp_path)
    return tmp_path


@pytest.fixture(scope="module")
def newest():
    return Build("current", PROGRAM).cluster_version()


@pytest.fixture
def empty_node(release, version):
    (release / "new").mkdir()
    node = Node(release / "new", OTHER_ID, version)
    with node.serving():
        yield node


def check_keys(node, version):
    with node.client() as client, node.redis() as redis:
        contents.check(client, redis)
        if version >= 2:
            contents_v2.check(client, redis)
        if version >= 3:
            contents_v3.check(client)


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


def check_transactions(node):
    """Release 1.0 had no bucket of transaction records: an activation or a restore brings it."""
    assert "@transactions.3" in [bucket["name"] for bucket in node.ask("bucket", "list")]
    with node.redis() as redis:
        assert redis.pipeline("RENAME string renamed", "GET renamed") == ["OK", b"text"]


def check_restored(node, release, version):
    check_keys(node, version)
    check_users(node)
    if version >= 2:
        check_script_and_table(node, release, is_restored=True)
    check_transactions(node)


@pytest.mark.parametrize("name", [FIRST_FORM, "1.0"])
def test_a_data_directory_of_cluster_version_1_can_be_salvaged(tmp_path, name):
    extract(name, tmp_path / "old")
    extract(name, tmp_path)
    node = Node(tmp_path, ORIGINAL_ID, 1)
    with node.serving():
        # The cluster lacks no value, so the report is empty.
        assert node.command("salvage carts --config node-1.toml --data old/data") == ""


@pytest.mark.parametrize("settings", [(), ("cluster.founding_version=1",)], ids=["default", "explicit"])
def test_a_new_cluster_with_an_old_configuration_begins_at_the_oldest_version_and_activates_the_newest(
    tmp_path, newest, settings
):
    cluster = ThreeNodes(tmp_path, 1)
    cluster.build = Build("current", PROGRAM, settings)

    @contextlib.contextmanager
    def serving(version):
        with cluster.serving(1), cluster.serving(2), cluster.serving(3):
            until(cluster, 1, "health")
            assert [cluster.active_version(node) for node in cluster.founders] == [version] * 3
            yield

    with serving(OLDEST):
        until(cluster, 1, "put default key value -w 3")
    with serving(OLDEST):
        activate(cluster, newest)
    with serving(newest):
        until(cluster, 3, "get default key -r 3", lambda output: "value" in output)


def test_a_node_starts_on_the_data_directory_and_accepts_an_old_context(release, version):
    node = Node(release, ORIGINAL_ID, version)
    with node.serving(), node.client() as client:
        check_keys(node, version)
        check_users(node)
        if version >= 2:
            check_script_and_table(node, release, is_restored=False)
        client.bucket("carts").put("siblings", b"merged", context=(release / "context").read_bytes())
        assert client.bucket("carts").get("siblings").values == [b"merged"]
        check_transactions(node)


def test_the_sizes_of_the_buckets_are_those_of_a_restored_copy(release, version, empty_node):
    """The first form has no sizes, neither in its records nor in its slices."""

    def sizes(node):
        buckets = node.ask("bucket", "list")
        return {
            bucket["name"]: (bucket["keys"], bucket["bytes"]) for bucket in buckets if bucket["name"] in WITH_VALUES
        }

    empty_node.command("restore ../backup --timeout 60s")
    node = Node(release, ORIGINAL_ID, version)
    with node.serving():
        require("both have the same sizes", lambda: sizes(node) == sizes(empty_node), PATIENCE)
        assert sizes(node)["files"] == (3, len("a1c3b/large") + len(contents.LARGE))


def test_an_old_data_directory_keeps_its_contents_through_the_activation(release, version, newest):
    node = Node(release, ORIGINAL_ID, version)
    with node.serving():
        assert node.active_version(1) == max(version, OLDEST)
        activate(node, newest)
    with node.serving():
        assert node.active_version(1) == newest
        check_keys(node, version)
        check_users(node)
        if version >= 2:
            check_script_and_table(node, release, is_restored=False)


def test_an_old_cursor_resumes_unless_it_is_older_than_the_retention(release, release_name, version):
    node = Node(release, ORIGINAL_ID, version)
    with node.serving(), node.client() as client:
        watch = client.bucket("carts").watch(cursor=(release / "cursor").read_bytes(), heartbeat=0)
        try:
            assert [event.key for event in next(watch).events] == [b"siblings"]
        except StaleCursor as refusal:
            # A node checks the age last, after the seal, the format and the feed.
            # The cursors of the first form lack the proof that the cluster was not rolled back.
            is_unproven = release_name == "1.0-first-form"
            assert ("read all again" if is_unproven else "s old, and the feed's retention is") in str(refusal)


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
        assert cluster.active_version(3) == max(version, OLDEST)
    marks = [max(cluster.data(node).glob("cartwheel.version-*")).name for node in cluster.founders]
    assert marks == [f"cartwheel.version-{max(version, OLDEST)}"] * 3


@pytest.mark.parametrize("source", ["../backup", "../encrypted-backup --key-file ../backup.key"], ids=["plain", "key"])
def test_the_backup_is_restored(release, version, empty_node, source):
    empty_node.command(f"restore {source} --timeout 60s")
    check_restored(empty_node, release, version)


def test_the_backup_is_restored_into_a_cluster_of_the_newest_version(release, version, newest):
    (release / "new").mkdir()
    node = Node(release / "new", OTHER_ID, newest)
    with node.serving():
        node.command("restore ../backup --timeout 60s")
        assert node.active_version(1) == newest
        check_restored(node, release, version)


def test_the_exports_are_imported(release, version, empty_node):
    with empty_node.client() as client:
        contents.buckets(client)
        if version >= 2:
            contents_v2.buckets(client)
        if version >= 3:
            contents_v3.buckets(client)
    for export in (release / "export").iterdir():
        if export.stem in contents.BUCKETS | contents_v2.BUCKETS | contents_v3.BUCKETS:
            empty_node.command(f"import {export.stem} ../export/{export.name} --timeout 60s")
    check_keys(empty_node, version)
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


@pytest.mark.parametrize("release_name", ["1.0", "1.1", "1.2"])
def test_the_golden_bytes_are_unchanged(release):
    frozen = sections(release / "golden")
    assert frozen
    changed = sorted((file, label) for file, label, _ in frozen - sections(GOLDEN))
    assert changed == [], "the examples of a release must stay as they are: add a new example instead"
