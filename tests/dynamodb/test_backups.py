"""Restored tables, with their indexes and tags."""

import contextlib
import json
import subprocess
import time

import pytest
import zstandard
from cartwheel_client.testing import LocalCluster

from sdk import SMALL_CLUSTER, connect, create_plain_table, create_table, item, put, query_index, scan, url_of
from wire import eventually

ITEMS = [item(number, color=["red", "blue"][number % 2]) for number in range(10)]
TAGS = [{"Key": "team", "Value": "shop"}]


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with LocalCluster(tmp_path_factory.mktemp("source"), nodes=1, settings=SMALL_CLUSTER) as node:
        client = connect(url_of(node))
        for table in ("carts", "orders"):
            put(client, create_table(client, table, Tags=TAGS), *ITEMS)
        yield node


def tags_of(client, table):
    arn = client.describe_table(TableName=table)["Table"]["TableArn"]
    return client.list_tags_of_resource(ResourceArn=arn)["Tags"]


def status_of_index(client, table):
    (index,) = client.describe_table(TableName=table)["Table"]["GlobalSecondaryIndexes"]
    return index["IndexStatus"]


def check_items_and_index(client, table):
    assert scan(client, table) == ITEMS
    eventually(lambda: status_of_index(client, table) == "ACTIVE")
    assert scan(client, table, IndexName="by-color") == ITEMS
    moved = item(0, color="blue")
    client.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": moved}}])
    assert query_index(client, table, "red") == ITEMS[2::2]
    assert query_index(client, table, "blue") == [moved, *ITEMS[1::2]]


def test_a_restore_adds_the_indexes_that_an_interrupted_restore_has_left_out(source, tmp_path):
    backup, client = str(tmp_path / "backup"), connect(url_of(source))
    source.run("backup", "create", backup)
    source.run("restore", backup, "--bucket=orders", "--as=again")
    client.update_table(TableName="again", GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by-color"}}])
    for _ in range(2):
        source.run("bucket", "truncate", "again", "--yes")
        source.run("restore", backup, "--bucket=orders", "--as=again")
        check_items_and_index(client, "again")
    client.delete_table(TableName="again")


@pytest.mark.parametrize(("options", "tables"), [([], ["carts", "orders"]), (["--bucket=orders"], ["orders"])])
def test_a_new_cluster_gets_the_tables_of_a_backup(source, tmp_path, options, tables):
    backup = str(tmp_path / "backup")
    source.run("backup", "create", backup, *options)
    with LocalCluster(tmp_path / "empty", nodes=1, settings=SMALL_CLUSTER) as node:
        node.run("restore", backup)
        client = connect(url_of(node))
        assert client.list_tables()["TableNames"] == tables
        for table in tables:
            check_items_and_index(client, table)
            assert tags_of(client, table) == TAGS


def test_a_table_that_is_restored_under_another_name_shares_nothing_with_its_original(source, tmp_path):
    source.run("backup", "create", str(tmp_path))
    source.run("restore", str(tmp_path), "--bucket=orders", "--as=old-orders")
    client = connect(url_of(source))
    check_items_and_index(client, "old-orders")
    assert tags_of(client, "old-orders") == []
    client.delete_table(TableName="old-orders")
    assert scan(client, "orders", IndexName="by-color") == ITEMS
    assert tags_of(client, "orders") == TAGS


def test_no_backup_has_a_removed_value_that_a_write_has_returned(tmp_path):
    backup = tmp_path / "backup"
    with LocalCluster(tmp_path / "source", nodes=1, settings=SMALL_CLUSTER) as node:
        client = connect(url_of(node))
        # The cursor of an indexer would change between the backups.
        table = create_plain_table(client)
        keys = ["all-new", "all-old", "deleted", "replaced", "updated-old"]
        put(client, table, *[item(key, card=f"card of {key}", name=f"name of {key}") for key in keys])

        def update(key, expression, returns):
            client.update_item(TableName=table, Key=item(key), UpdateExpression=expression, ReturnValues=returns)

        update("updated-old", "REMOVE card", "UPDATED_OLD")
        update("all-old", "REMOVE card", "ALL_OLD")
        update("all-new", "REMOVE absent", "ALL_NEW")
        update("all-new", "REMOVE card", "NONE")
        client.put_item(TableName=table, Item=item("replaced", name="name of replaced"), ReturnValues="ALL_OLD")
        client.delete_item(TableName=table, Key=item("deleted"), ReturnValues="ALL_OLD")
        put(client, table, item("deleted", name="name of deleted"))

        node.run("backup", "create", str(backup))
        assert json.loads(node.run("backup", "create", str(backup), "-o", "json"))["records"] == 0
        node.run("backup", "verify", str(backup))
    with LocalCluster(tmp_path / "empty", nodes=1, settings=SMALL_CLUSTER) as node:
        node.run("restore", str(backup))
        assert scan(connect(url_of(node)), table) == [item(key, name=f"name of {key}") for key in keys]

    text = b"".join(file.read_bytes() for file in backup.rglob("*") if file.is_file())
    text += b"".join(zstandard.decompress(file.read_bytes()) for file in backup.rglob("*.segment"))
    # The names show that no compression hides the cards.
    assert [key for key in keys if f"name of {key}".encode() in text] == keys
    assert [key for key in keys if f"card of {key}".encode() in text] == []


def time_to_live(client, table):
    return client.describe_time_to_live(TableName=table)["TimeToLiveDescription"]["TimeToLiveStatus"]


@pytest.fixture(scope="module")
def aged(tmp_path_factory):
    """A node, its backup, and the items of its table `sessions`, which have expired since the backup.

    The index lacks the items, and two of the three values of the bucket `cache` have expired too.
    """
    directory = tmp_path_factory.mktemp("aged")
    backup = str(directory / "backup")
    with LocalCluster(directory / "node", nodes=1, settings=SMALL_CLUSTER) as node:
        client = connect(url_of(node))
        create_table(client, "sessions")
        specification = {"Enabled": True, "AttributeName": "expires"}
        client.update_time_to_live(TableName="sessions", TimeToLiveSpecification=specification)
        node.create_bucket("cache")
        node.run("put", "cache", "lasting", "value")
        # An import leaves the index entries to the indexer.
        node.run("jobs", "pause", "index")
        # A busy machine may need longer for the backup.
        for seconds in (3, 10, 60):
            expires = int(time.time()) + seconds
            items = [item(number, color="red", expires=expires) for number in range(10)]
            node.run("import", "sessions", "-", stdin="".join(json.dumps({"Item": one}) + "\n" for one in items))
            for key in "ab":
                node.run("put", "cache", key, "value", "--replace", f"--ttl={seconds}s")
            all_expired = time.time() + seconds
            node.run("backup", "create", backup)
            if time.time() < expires:
                break
        eventually(lambda: time.time() > all_expired, 120)
        yield node, backup, items


@pytest.fixture(scope="module", params=["new table", "truncated table", "whole backup"])
def restored(request, aged, tmp_path_factory):
    """A node whose indexer is paused, the name of its restored table, and the finished process of the restore."""
    node, backup, _ = aged
    table = "copy" if request.param == "new table" else "sessions"
    options = ["--bucket=sessions", f"--as={table}"]
    with contextlib.ExitStack() as stack:
        if request.param == "truncated table":
            node.run("bucket", "truncate", table, "--yes")
        elif request.param == "whole backup":
            node = stack.enter_context(LocalCluster(tmp_path_factory.mktemp("empty"), nodes=1, settings=SMALL_CLUSTER))
            options = []
        node.run("jobs", "pause", "index")
        command = [node.program, "restore", backup, *options, f"--endpoint={node.endpoints[0]}", "-o", "json"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        yield node, table, done


def test_a_restored_index_is_active_only_once_it_has_all_items(aged, restored):
    node, table, _ = restored
    client = connect(url_of(node))

    def is_active():
        [index] = client.describe_table(TableName=table)["Table"]["GlobalSecondaryIndexes"]
        assert index["IndexStatus"] in ("CREATING", "ACTIVE")
        if index["IndexStatus"] == "ACTIVE":
            assert scan(client, table, IndexName="by-color") == aged[2]
        return index["IndexStatus"] == "ACTIVE"

    is_active()
    node.run("jobs", "resume", "index")
    eventually(is_active)


def test_a_restore_turns_the_time_to_live_off_and_keeps_the_expired_items(aged, restored):
    node, table, done = restored
    client = connect(url_of(node))
    assert scan(client, table) == aged[2]
    assert time_to_live(client, table) == "DISABLED"
    assert "time to live" in " ".join(done.stderr.split())
    is_whole = "--bucket=sessions" not in done.args
    assert json.loads(done.stdout)["expired_values"] == (2 if is_whole else 0)


def test_the_restore_of_a_bucket_counts_the_values_that_have_expired(aged):
    node, backup, _ = aged
    report = json.loads(node.run("restore", backup, "--bucket=cache", "--as=old-cache", "-o", "json"))
    assert report.get("expired_values") == 2
    assert node.run("get", "old-cache", "lasting").strip() == "value"
