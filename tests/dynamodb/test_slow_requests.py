"""What an operator sees of slow requests, and a job table behind its tombstones."""

import json
import urllib.request

import pytest
import redis
from cartwheel_client.testing import LocalCluster

from sdk import connect, create_table, item, url_of
from wire import eventually

JOBS = 200


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Nearly every request is slow here."""
    settings = {"listen.drain_ms": 0, "repair.slow_request_ms": 1}
    with LocalCluster(tmp_path_factory.mktemp("slow"), settings=settings) as cluster:
        yield cluster


def next_job(client, table):
    condition = {"KeyConditionExpression": "color = :color", "ExpressionAttributeValues": {":color": {"S": "pending"}}}
    return client.query(TableName=table, IndexName="by-color", Limit=1, **condition)["Items"]


def write_jobs(client, table, color):
    for first in range(0, JOBS, 25):
        writes = [{"PutRequest": {"Item": item(number, color=color)}} for number in range(first, first + 25)]
        assert not client.batch_write_item(RequestItems={table: writes})["UnprocessedItems"]


def port_of(cluster, offset, node=1):
    return int(cluster.endpoints[node - 1].rpartition(":")[2]) + offset


def test_the_first_query_behind_finished_jobs_is_in_every_view_of_the_slow_log(cluster):
    table = create_table(connect(url_of(cluster, 2)))
    for color in ("pending", "done"):
        write_jobs(connect(url_of(cluster, 2)), table, color)
    client = connect(url_of(cluster))
    assert next_job(client, table) == []

    def queries():
        requests = json.loads(cluster.run("slow", table, "--limit=1000", "-o", "json"))["requests"]
        return sorted((one for one in requests if one["operation"] == "Query"), key=lambda one: one["id"])

    [query] = queries()
    assert (query["node"], query["port"], query["key"], query["address"]) == (1, "dynamodb", "pending", "127.0.0.1")
    assert query["costs"]["records"] >= JOBS and query["costs"]["tombstones"] > 0
    assert 0 < query["costs"]["ranges_us"] <= query["duration_us"]
    assert f"Query {table} pending" in cluster.run("slow", table, "--limit=1000", "-o", "table")

    with urllib.request.urlopen(f"http://127.0.0.1:{port_of(cluster, 2, node=3)}/api/v1/slow") as response:
        logs = {member["node"]: member["reply"]["requests"] for member in json.load(response)}
    assert query | {"node": None} in [one | {"node": None} for one in logs[1]]
    with redis.Redis(port=port_of(cluster, 3)) as connection:
        [entry] = [entry for entry in connection.slowlog_get(-1) if entry["id"] == query["id"]]
    assert entry["command"].startswith(b"Query pending") and entry["duration"] == query["duration_us"]
    with urllib.request.urlopen(f"http://127.0.0.1:{port_of(cluster, 2)}/metrics") as response:
        counts = [line for line in response.read().decode().splitlines() if "page_duration_seconds_count" in line]
    assert any('kind="query"' in line and not line.endswith(" 0") for line in counts), counts

    def skips_the_tombstones():
        """A query that the log lacks was faster than a millisecond, or than 32 others."""
        known = len(queries())
        assert next_job(client, table) == []
        return all(one["costs"]["tombstones"] < 16 for one in queries()[known:])

    eventually(skips_the_tombstones)
    client.put_item(TableName=table, Item=item(JOBS // 2, color="pending"))
    assert next_job(client, table) == [item(JOBS // 2, color="pending")]
