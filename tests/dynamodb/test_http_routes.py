"""The HTTP API takes the key attributes of a table, and its items as plain JSON."""

import base64
import json
import urllib.error
import urllib.request
import uuid
from urllib.parse import quote

import pytest

EXACT = "1234567890123456789.0123456789012345678"


@pytest.fixture
def shop(client):
    name = f"shop-{uuid.uuid4().hex}"
    client.create_table(
        TableName=name,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "user", "KeyType": "HASH"}, {"AttributeName": "order", "KeyType": "RANGE"}],
        AttributeDefinitions=[
            {"AttributeName": "user", "AttributeType": "S"},
            {"AttributeName": "order", "AttributeType": "N"},
        ],
    )
    yield name
    client.delete_table(TableName=name)


@pytest.fixture
def http(cluster):
    def send(method, path, body=None):
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        request = urllib.request.Request(cluster.http_urls[0] + path, text and text.encode(), method=method)
        request.add_header("Content-Type", "application/json")
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.loads(response.read() or "null", parse_float=str)

    return send


def key_of(order):
    return {"user": {"S": "ada"}, "order": {"N": str(order)}}


def test_http_and_the_sdk_share_the_items_of_a_table(client, shop, http):
    bucket = f"/v1/buckets/{shop}"
    client.put_item(TableName=shop, Item=key_of(2) | {"tags": {"SS": ["a"]}})
    http("PUT", f"{bucket}/keys/ada/10", f'{{"total": {EXACT}}}')
    third = {"bucket": shop, "key": {"user": "ada", "order": 3}, "put": {"paid": True}, "if_absent": True}
    http("POST", "/v1/transactions", {"items": [third]})
    for order, rest in [(10, {"total": {"N": EXACT}}), (3, {"paid": {"BOOL": True}})]:
        assert client.get_item(TableName=shop, Key=key_of(order), ConsistentRead=True)["Item"] == key_of(order) | rest

    second = {"user": "ada", "order": 2}
    assert http("GET", f"{bucket}/keys/{quote(json.dumps(second))}?format=json") == second | {"tags": {"$set": ["a"]}}
    assert http("GET", f"{bucket}/keys/ada/2")["tags"] == {"SS": ["a"]}
    assert http("GET", f"/api{bucket}/keys/ada/2?format=json")["values"][0]["json"]["tags"] == {"$set": ["a"]}
    snapshot = http("POST", "/v1/snapshots?format=json", {"keys": [{"bucket": shop, "key": "ada/2"}]})
    assert snapshot["items"][0]["attributes"] == second

    items = http("GET", f"{bucket}/partitions/ada?format=json&start=3")["items"]
    assert [item["attributes"]["order"] for item in items] == [3, 10]
    assert items[1]["values"][0]["json"]["total"] == EXACT

    http("DELETE", f"{bucket}/keys/ada/3")
    page = http("GET", f"{bucket}/keys?format=json&values=true")
    assert [attributes["order"] for attributes in page["attributes"]] == [2, 10]
    stored = base64.b64decode(page["keys"][0]["base64"])
    owners = http("GET", f"/api{bucket}/owners/{quote(stored)}")
    assert http("GET", f"/api{bucket}/owners/ada/2") == owners

    buckets = http("POST", f"/api{bucket}/update", {"ttl-delay": "2d"})
    [updated] = [listed for listed in buckets if listed["bucket"]["name"] == shop]
    assert updated["bucket"]["table"]["ttl_delay_ms"] == 2 * 86_400_000


def test_a_key_that_does_not_fit_the_table_gets_an_example(shop, http):
    with pytest.raises(urllib.error.HTTPError) as refused:
        http("GET", f"/v1/buckets/{shop}/keys/ada")
    with refused.value as error:
        assert error.status == 400
        assert "write a key as abc/1" in json.load(error)["detail"]
