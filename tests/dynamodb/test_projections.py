"""Reads of attributes that an index doesn't project. Both oracles of the differential test get these wrong."""

from functools import partial

import pytest

from random_requests import key_schema
from sdk import item, new_name, put, refused


@pytest.fixture(scope="module")
def orders(client):
    """Three items with one partition key, of which one has over 4 KiB. No index projects `note`."""
    name = new_name()
    index = {
        "KeySchema": key_schema(["id", "color"]),
        "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["price"]},
    }
    client.create_table(
        TableName=name,
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": key, "AttributeType": "S"} for key in ("id", "part", "color")],
        KeySchema=key_schema(["id", "part"]),
        LocalSecondaryIndexes=[index | {"IndexName": "local"}],
        GlobalSecondaryIndexes=[index | {"IndexName": "global"}],
    )
    for part, length in (("a", 1), ("b", 1), ("c", 5000)):
        put(client, name, item("ada", part=part, color="red", price=3, note="x" * length))
    yield name
    client.delete_table(TableName=name)


def query(client, key, **options):
    condition = {"ComparisonOperator": "EQ", "AttributeValueList": [{"S": key}]}
    return client.query(KeyConditions={"id": condition}, **options)


def test_a_global_index_refuses_to_select_what_it_does_not_project(client, orders):
    for operation in (client.scan, partial(query, client, "ada")):
        read = partial(operation, TableName=orders, IndexName="global")
        assert read(ProjectionExpression="id, part, color, price.net")["Count"] == 3
        with refused("ValidationException", "Global secondary index global does not project [note]"):
            read(AttributesToGet=["price", "note"])
        with refused("ValidationException", "Global secondary index global does not project [box, note]"):
            read(ProjectionExpression="price, box.a, box.b, #n", ExpressionAttributeNames={"#n": "note"})


def test_a_local_index_fetches_what_it_does_not_project(client, orders):
    items = query(client, "ada", TableName=orders, IndexName="local", ProjectionExpression="note")["Items"]
    assert [len(own["note"]["S"]) for own in items] == [1, 1, 5000]


def test_a_local_index_is_charged_whole_read_units_for_each_item_that_it_fetches(client, orders):
    def units(key, **options):
        """Of the index, of the table, and in all."""
        reply = query(client, key, TableName=orders, IndexName="local", ReturnConsumedCapacity="INDEXES", **options)
        total = reply["ConsumedCapacity"]
        return [part["CapacityUnits"] for part in (total["LocalSecondaryIndexes"]["local"], total["Table"], total)]

    assert units("ada", ConsistentRead=True, ProjectionExpression="price") == [1, 0, 1]
    assert units("ada", ConsistentRead=True, ProjectionExpression="note") == [1, 4, 5]
    assert units("ada", Select="ALL_ATTRIBUTES") == [0.5, 2, 2.5]
    assert units("nobody", Select="ALL_ATTRIBUTES") == [0.5, 0, 0.5]
