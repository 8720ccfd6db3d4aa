"""Restored tables, with their indexes and tags."""

import pytest
from cartwheel_client.testing import LocalCluster

from sdk import SMALL_CLUSTER, connect, create_table, item, put, query_index, scan, url_of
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


def check_items_and_index(client, table):
    assert scan(client, table) == ITEMS
    eventually(lambda: scan(client, table, IndexName="by-color") == ITEMS)
    moved = item(0, color="blue")
    client.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": moved}}])
    assert query_index(client, table, "red") == ITEMS[2::2]
    assert query_index(client, table, "blue") == [moved, *ITEMS[1::2]]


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
