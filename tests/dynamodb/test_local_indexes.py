"""Stored local indexes: large partition keys, and the erasure of their entries."""

import json
import secrets

from cartwheel_client.testing import LocalCluster

from sdk import connect, url_of
from wire import eventually

SETTINGS = {"listen.drain_ms": 0, "ring.partitions": 8}


def create(client, table):
    def key(sort):
        return [{"AttributeName": "owner", "KeyType": "HASH"}, {"AttributeName": sort, "KeyType": "RANGE"}]

    client.create_table(
        TableName=table,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=key("id"),
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("owner", "id", "title")],
        LocalSecondaryIndexes=[
            {"IndexName": "by-title", "KeySchema": key("title"), "Projection": {"ProjectionType": "KEYS_ONLY"}}
        ],
    )


def put(client, table, name, title, **more):
    attributes = {"owner": "ada", "id": name, "title": title, **more}
    client.put_item(TableName=table, Item={name: {"S": value} for name, value in attributes.items()})


def first_ids(client, table, limit):
    values = {"ExpressionAttributeNames": {"#o": "owner"}, "ExpressionAttributeValues": {":o": {"S": "ada"}}}
    page = client.query(TableName=table, IndexName="by-title", KeyConditionExpression="#o = :o", Limit=limit, **values)
    return [item["id"]["S"] for item in page["Items"]]


def test_the_index_serves_a_partition_key_of_any_size(tmp_path):
    with LocalCluster(tmp_path, nodes=1, settings=SETTINGS) as node:
        client = connect(url_of(node))
        create(client, "notes")
        for number in range(90):
            if number == 3:
                assert first_ids(client, "notes", 2) == ["2", "1"]
            put(client, "notes", str(number), str(1000 - number).zfill(4), text="x" * 390_000)
        assert first_ids(client, "notes", 2) == ["89", "88"]
        put(client, "notes", "5", "0")
        put(client, "notes", "89", "z")
        assert first_ids(client, "notes", 2) == ["5", "88"]

        def largest():
            return json.loads(node.run("top", "notes", "-o", "json"))["largest"]

        node.run("jobs", "throttle", "scrub", "100MB")
        eventually(lambda: [row["records"] for row in largest()] == [90])
        assert largest()[0]["key"].endswith(":ada/") and largest()[0]["bytes"] > 88 * 390_000


def test_no_file_has_an_old_index_key_after_an_erasure(tmp_path):
    def stored(titles):
        files = [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file() and path.suffix != ".ballast"]
        # The entries of a block share their first bytes.
        return [any(title[8:].encode() in file for file in files) for title in titles]

    titles = moved, deleted, dropped, kept = [secrets.token_urlsafe(24) for _ in range(4)]
    settings = SETTINGS | {"repair.interval_ms": 200, "repair.max_write_age_ms": 3000}
    with LocalCluster(tmp_path, nodes=1, settings=settings) as node:
        client = connect(url_of(node))
        for table in ("notes", "drafts"):
            create(client, table)
        put(client, "drafts", "1", dropped)
        for name, title in (("1", moved), ("2", deleted), ("1", kept)):
            put(client, "notes", name, title)
        client.delete_item(TableName="notes", Key={"owner": {"S": "ada"}, "id": {"S": "2"}})
        client.delete_table(TableName="drafts")
        assert stored(titles) == [True] * 4
        node.run("erase", "--wait")
        # RocksDB's manifest names the first and the last key of each deleted table until the next start.
        node.stop(1)
        node.restart(1)
        assert first_ids(client, "notes", 9) == ["1"]
    assert stored(titles) == [False, False, False, True]
