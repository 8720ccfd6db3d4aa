"""The command line takes and shows a table's key attributes, and its items as plain JSON."""

import json
import re
from decimal import Decimal

import pytest

EXACT = "1234567890123456789012345678.9012345678"


def parsed(text):
    return [json.loads(line, parse_float=Decimal) for line in text.splitlines()]


@pytest.fixture
def shop(client):
    client.create_table(
        TableName="shop",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "customer", "KeyType": "HASH"}, {"AttributeName": "order", "KeyType": "RANGE"}],
        AttributeDefinitions=[
            {"AttributeName": "customer", "AttributeType": "S"},
            {"AttributeName": "order", "AttributeType": "N"},
        ],
    )
    for order in (1, 2, 10):
        item = {"customer": {"S": "ada"}, "order": {"N": str(order)}, "total": {"N": EXACT}}
        client.put_item(TableName="shop", Item=item)
    yield "shop"
    client.delete_table(TableName="shop")


def test_a_query_takes_the_partition_key_and_bounds_of_the_sort_key(run, shop):
    assert parsed(run("query", shop, "ada")) == [
        {"customer": "ada", "order": order, "total": Decimal(EXACT)} for order in (1, 2, 10)
    ]
    assert [item["order"] for item in parsed(run("query", shop, "ada", "--start=2", "--end=10"))] == [2]
    first = parsed(run("query", shop, "ada", "-o", "json"))[0]["items"][0]
    assert first["attributes"] == {"customer": "ada", "order": 1}
    assert first["json"]["total"] == Decimal(EXACT)
    assert {"key", "values", "context", "version"} < set(first)


def test_each_command_takes_the_key_that_list_prints(cluster, run, shop):
    keys = run("list", shop).splitlines()
    assert json.loads(keys[0]) == {"customer": "ada", "order": 1}
    assert run("list", shop, "--prefix=ada/").splitlines() == keys
    assert run("get", shop, keys[0]) == run("get", shop, "ada/1")
    assert "node-1" in run("explain", shop, keys[0])
    assert run("ring", shop, keys[0]) == run("ring", shop, "ada")
    assert cluster.run("transact", "--", "get", shop, "ada/1").startswith(keys[0])
    with pytest.raises(RuntimeError, match="a prefix is a whole partition key"):
        run("delete", shop, "--prefix=ada", "--yes")
    run("delete", shop, keys[0])
    with pytest.raises(RuntimeError, match=re.escape('no key {"customer":"ada","order":1}')):
        run("get", shop, "ada/1")
    with pytest.raises(RuntimeError, match=r"exited with 2.*customer.*order"):
        run("get", shop, "ada/first")


def test_a_put_takes_plain_json(run, client, shop):
    run("put", shop, '{"customer": "bob", "order": 7, "paid": true}')
    run("put", shop, "bob/8", '{"lines": [{"price": 1.10}]}')
    items = client.query(
        TableName=shop, KeyConditionExpression="customer = :c", ExpressionAttributeValues={":c": {"S": "bob"}}
    )["Items"]
    assert [item["order"] for item in items] == [{"N": "7"}, {"N": "8"}]
    assert (items[0]["paid"], items[1]["lines"]) == ({"BOOL": True}, {"L": [{"M": {"price": {"N": "1.1"}}}]})
    with pytest.raises(RuntimeError, match="exited with 2"):
        run("put", shop, "bob/9", '{"customer": "eve"}')


def test_lists_name_the_kind_and_hide_the_buckets_of_the_nodes(run, shop):
    listed = run("bucket", "list")
    assert "@" not in listed.replace("@deleted.", "") and ["shop", "table"] in [
        line.split()[:2] for line in listed.splitlines()
    ]
    assert "@tables" in run("bucket", "list", "--all") and "@tables" in run("bucket", "list", "-o", "json")
    assert "customer (string), order (number)" in run("bucket", "show", shop)


def test_put_takes_back_what_get_and_export_print(cluster, run, client, shop):
    key = {"customer": {"S": "eve"}, "order": {"N": "1"}}
    item = {**key, "tags": {"SS": ["a"]}, "photo": {"B": b"\xff"}, "map": {"M": {"$set": {"NS": ["1"]}}}}
    client.put_item(TableName=shop, Item=item)
    exported = next(line for line in run("export", shop, "-").splitlines() if "eve" in line)
    for printed in (run("get", shop, "eve/1"), exported, "\ufeff" + exported):
        cluster.run("put", shop, "eve/1", stdin=printed)
        assert client.get_item(TableName=shop, Key=key, ConsistentRead=True)["Item"] == item


def test_the_name_of_an_attribute_does_not_command_the_terminal(run, client, shop):
    specification = {"Enabled": True, "AttributeName": "ends\x1b[2J\nprotected true"}
    client.update_time_to_live(TableName=shop, TimeToLiveSpecification=specification)
    assert r"ends\x1b[2J\nprotected true" in run("bucket", "show", shop)
