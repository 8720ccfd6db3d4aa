"""The DynamoDB table of the fixtures, from cluster version 2 on."""

import time

from wire import eventually

from contents import FAR

NAME = "orders"
TAGS = [{"Key": "team", "Value": "shop"}]


def key_schema(partition_key, sort_key):
    return [{"AttributeName": partition_key, "KeyType": "HASH"}, {"AttributeName": sort_key, "KeyType": "RANGE"}]


KEY_SCHEMA = key_schema("customer", "id")
KEY_TYPES = {"customer": "N", "id": "B", "color": "S", "price": "N"}
GLOBAL_INDEX = {
    "IndexName": "by-color",
    "KeySchema": key_schema("color", "price"),
    "Projection": {"ProjectionType": "ALL"},
}
LOCAL_INDEX = {
    "IndexName": "by-price",
    "KeySchema": key_schema("customer", "price"),
    "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["color"]},
}
ALL_TYPES = {
    "string": {"S": 'é "\n'},
    "number": {"N": "-1234567890123456789.0123456789012345678"},
    "binary": {"B": b"\x00\xff"},
    "boolean": {"BOOL": False},
    "null": {"NULL": True},
    "list": {"L": [{"S": ""}, {"L": []}]},
    "map": {"M": {"inner": {"M": {"zero": {"N": "0"}}}}},
    "strings": {"SS": ["a", "b"]},
    "numbers": {"NS": ["1", "2.5"]},
    "binaries": {"BS": [b"\x00", b"\x01"]},
}


def order(customer, order_id, color, price):
    return {"customer": {"N": customer}, "id": {"B": order_id}, "color": {"S": color}, "price": {"N": price}}


TYPED = order("7", b"\x00/", "red", "10") | ALL_TYPES
EXPIRING = order("7", b"\x7f", "red", "-2.5") | {"expires": {"N": str(int(FAR.timestamp()))}}
RECOLORED = order("7", b"\xff", "blue", "9")
TRANSACTED = order("-0.5", b"\x00", "red", "9")
DELETED = order("7", b"deleted", "red", "1")
ITEMS = [TYPED, EXPIRING, RECOLORED, TRANSACTED]


def only(item, names):
    return {name: item[name] for name in names}


def key_of(item):
    return only(item, ["customer", "id"])


def create(dynamodb):
    dynamodb.create_table(
        TableName=NAME,
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": kind} for name, kind in KEY_TYPES.items()],
        KeySchema=KEY_SCHEMA,
        GlobalSecondaryIndexes=[GLOBAL_INDEX],
        LocalSecondaryIndexes=[LOCAL_INDEX],
        Tags=TAGS,
    )
    dynamodb.update_time_to_live(TableName=NAME, TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})


def write(dynamodb):
    create(dynamodb)
    for item in (TYPED, EXPIRING, RECOLORED | {"color": {"S": "red"}}, DELETED):
        dynamodb.put_item(TableName=NAME, Item=item)


def recolor(dynamodb, item, color):
    """Returns the old item, which the record then keeps for retries."""
    return dynamodb.update_item(
        TableName=NAME,
        Key=key_of(item),
        UpdateExpression="SET color = :color",
        ExpressionAttributeValues={":color": {"S": color}},
        ReturnValues="ALL_OLD",
    )["Attributes"]


def write_more(dynamodb):
    """The writes after a restart, which stay in the write-ahead log."""
    recolor(dynamodb, RECOLORED, "blue")
    put = {"Put": {"TableName": NAME, "Item": TRANSACTED}}
    delete = {"Delete": {"TableName": NAME, "Key": key_of(DELETED)}}
    dynamodb.transact_write_items(TransactItems=[put, delete])


def get(dynamodb, item):
    return dynamodb.get_item(TableName=NAME, Key=key_of(item)).get("Item")


def query(dynamodb, attribute, value, **options):
    pages = dynamodb.get_paginator("query").paginate(
        TableName=NAME,
        KeyConditionExpression=f"{attribute} = :value",
        ExpressionAttributeValues={":value": {KEY_TYPES[attribute]: value}},
        **options,
    )
    return list(pages.search("Items"))


def wait_for_index(dynamodb):
    """The global index may lag after a restore or an import."""
    eventually(lambda: dynamodb.scan(TableName=NAME, IndexName="by-color")["Count"] == len(ITEMS))


def turn_on_time_to_live(client, dynamodb):
    """A restore has turned it off."""
    assert dynamodb.describe_time_to_live(TableName=NAME)["TimeToLiveDescription"]["TimeToLiveStatus"] == "DISABLED"
    specification = {"AttributeName": "expires", "Enabled": True}
    dynamodb.update_time_to_live(TableName=NAME, TimeToLiveSpecification=specification)
    bucket = client.bucket(NAME)
    eventually(lambda: any(bucket.get(key).siblings[0].expires_at for key in list(bucket.keys())))


def check_definition(dynamodb):
    table = dynamodb.describe_table(TableName=NAME)["Table"]
    assert table["KeySchema"] == KEY_SCHEMA
    assert {key["AttributeName"]: key["AttributeType"] for key in table["AttributeDefinitions"]} == KEY_TYPES
    assert [only(index, GLOBAL_INDEX) for index in table["GlobalSecondaryIndexes"]] == [GLOBAL_INDEX]
    assert [only(index, LOCAL_INDEX) for index in table["LocalSecondaryIndexes"]] == [LOCAL_INDEX]
    assert dynamodb.list_tags_of_resource(ResourceArn=table["TableArn"])["Tags"] == TAGS
    assert dynamodb.describe_time_to_live(TableName=NAME)["TimeToLiveDescription"]["AttributeName"] == "expires"


def check(client, dynamodb):
    check_definition(dynamodb)
    assert [get(dynamodb, item) for item in (*ITEMS, DELETED)] == [*ITEMS, None]
    assert query(dynamodb, "customer", "7") == [TYPED, EXPIRING, RECOLORED]
    assert query(dynamodb, "color", "red", IndexName="by-color") == [EXPIRING, TRANSACTED, TYPED]
    assert query(dynamodb, "color", "blue", IndexName="by-color") == [RECOLORED]
    projected = [only(item, KEY_TYPES) for item in (EXPIRING, RECOLORED, TYPED)]
    assert query(dynamodb, "customer", "7", IndexName="by-price") == projected
    bucket = client.bucket(NAME)
    expiries = [bucket.get(key).siblings[0].expires_at for key in list(bucket.keys())]
    assert (expiries.count(FAR), expiries.count(None)) == (1, len(ITEMS) - 1)

    # The old records take new writes, to which the index and the time to live apply.
    assert recolor(dynamodb, RECOLORED, "green") == RECOLORED
    green = RECOLORED | {"color": {"S": "green"}}
    eventually(lambda: query(dynamodb, "color", "green", IndexName="by-color") == [green])
    assert query(dynamodb, "color", "blue", IndexName="by-color") == []
    dynamodb.put_item(TableName=NAME, Item=EXPIRING | {"expires": {"N": str(int(time.time()) - 60)}})
    eventually(lambda: get(dynamodb, EXPIRING) is None)
