"""Clients of boto3, and a table with a global index."""

import contextlib
import uuid

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

ONE_ATTEMPT = Config(retries={"total_max_attempts": 1})
SMALL_CLUSTER = {"listen.drain_ms": 0, "ring.partitions": 16}
PLAIN_TABLE = {
    "BillingMode": "PAY_PER_REQUEST",
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
}


def url_of(cluster, node=1):
    host, _, port = cluster.endpoints[node - 1].rpartition(":")
    return f"http://{host}:{int(port) + 4}"


def connect(url, service="dynamodb", **options):
    return boto3.client(service, endpoint_url=url, **options)


def stream_of(view="NEW_AND_OLD_IMAGES"):
    """The parameter of CreateTable and UpdateTable that enables a stream."""
    return {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": view}}


def new_name():
    return f"table-{uuid.uuid4().hex[:12]}"


def create_table(client, name=None, **options):
    """Returns the name of a table with the key `id`, and the global index `by-color`."""
    name = name or new_name()
    index = {
        "IndexName": "by-color",
        "KeySchema": [{"AttributeName": "color", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    client.create_table(
        TableName=name,
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": key, "AttributeType": "S"} for key in ("id", "color")],
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        GlobalSecondaryIndexes=[index],
        **options,
    )
    return name


def create_plain_table(client):
    """Returns the name of a table with the key `id`, and no index."""
    name = new_name()
    client.create_table(TableName=name, **PLAIN_TABLE)
    return name


def item(key, **attributes):
    """DynamoDB JSON of strings and integers. Without attributes, it is the item's key."""
    values = {"id": str(key), **attributes}
    return {name: {"N" if isinstance(value, int) else "S": str(value)} for name, value in values.items()}


def increment(table, key):
    """The parameters of an update that adds 1 to `hits`."""
    return {
        "TableName": table,
        "Key": item(key),
        "UpdateExpression": "ADD hits :one",
        "ExpressionAttributeValues": {":one": {"N": "1"}},
    }


def put(client, table, *items):
    for one in items:
        client.put_item(TableName=table, Item=one)


def get(client, table, key):
    return client.get_item(TableName=table, Key=item(key)).get("Item")


def by_id(items):
    return sorted(items, key=lambda one: one["id"]["S"])


def scan(client, table, **options):
    return by_id(client.get_paginator("scan").paginate(TableName=table, **options).search("Items"))


def query_index(client, table, color):
    pages = client.get_paginator("query").paginate(
        TableName=table,
        IndexName="by-color",
        KeyConditionExpression="color = :color",
        ExpressionAttributeValues={":color": {"S": color}},
    )
    return by_id(pages.search("Items"))


def error_of(call):
    """The name of the error, or None if the call succeeds."""
    try:
        call()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


@contextlib.contextmanager
def refused(name, message=""):
    with pytest.raises(ClientError) as raised:
        yield
    error = raised.value.response["Error"]
    assert error["Code"] == name and message in error["Message"], error
