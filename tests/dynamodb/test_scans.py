"""Scans and exports of a table: segments, pages, and a sparse local index."""

import json

import pytest
from botocore.exceptions import ClientError

from test_local_indexes import create


def item(owner, name, **more):
    return {key: {"S": value} for key, value in {"owner": owner, "id": name, **more}.items()}


def pages(client, **request):
    while True:
        page = client.scan(**request)
        yield page
        if "LastEvaluatedKey" not in page:
            return
        request["ExclusiveStartKey"] = page["LastEvaluatedKey"]


def key_of(found):
    return found["owner"]["S"], found["id"]["S"]


def test_the_segments_and_the_export_have_each_item_once(cluster, client):
    create(client, "scanned")
    keys = sorted((f"owner/{number % 40}%", str(number)) for number in range(200))
    for first in range(0, len(keys), 25):
        puts = [{"PutRequest": {"Item": item(*key)}} for key in keys[first : first + 25]]
        assert not client.batch_write_item(RequestItems={"scanned": puts})["UnprocessedItems"]
    for segments, limit in [(1, 1000), (1, 7), (3, 4), (50, 1000)]:
        found = []
        for segment in range(segments):
            for page in pages(client, TableName="scanned", Segment=segment, TotalSegments=segments, Limit=limit):
                found += map(key_of, page["Items"])
        assert sorted(found) == keys
    first = client.scan(TableName="scanned", Segment=0, TotalSegments=2, Limit=1)["LastEvaluatedKey"]
    with pytest.raises(ClientError, match="correct Segment"):
        client.scan(TableName="scanned", Segment=1, TotalSegments=2, ExclusiveStartKey=first)
    exported = cluster.run("export", "scanned", "-").splitlines()
    assert sorted(key_of(json.loads(line)["Item"]) for line in exported) == keys


def test_a_page_of_a_sparse_local_index_does_not_read_the_whole_table(client):
    create(client, "sparse")
    for number in range(30):
        client.put_item(TableName="sparse", Item=item(str(number), "untitled", text="x" * 390_000))
    client.put_item(TableName="sparse", Item=item("ada", "titled", title="Notes"))
    found = list(pages(client, TableName="sparse", IndexName="by-title"))
    assert len(found) == 3
    assert [key_of(each) for page in found for each in page["Items"]] == [("ada", "titled")]
