"""Requests that race with writes, and with changes of tables."""

import contextlib
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from cartwheel_client.testing import LocalCluster

from sdk import PLAIN_TABLE, SMALL_CLUSTER, connect, create_table, increment, item, new_name, put, url_of
from wire import Connection, eventually

# So long that no busy machine can be mistaken for a request that waits for its timeout.
TIMEOUT_SECONDS = 30
TABLE_OF_SCORES = PLAIN_TABLE | {
    "AttributeDefinitions": [
        {"AttributeName": name, "AttributeType": kind} for name, kind in (("id", "S"), ("game", "S"), ("score", "N"))
    ],
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "by-score",
            "KeySchema": [{"AttributeName": "game", "KeyType": "HASH"}, {"AttributeName": "score", "KeyType": "RANGE"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}


@contextlib.contextmanager
def repeating(cluster, steps):
    """Repeats each `step(connection)` in a thread of its own. The threads use all three nodes."""
    stop = threading.Event()

    def repeat(number, step):
        with contextlib.closing(Connection(url_of(cluster, 1 + number % 3))) as connection:
            while not stop.is_set():
                step(connection)

    with ThreadPoolExecutor(len(steps)) as threads:
        runs = [threads.submit(repeat, number, step) for number, step in enumerate(steps)]
        try:
            yield
        finally:
            stop.set()
            for run in runs:
                run.result()


@pytest.fixture(scope="module")
def scores(client):
    """A table with 40 players, with scores from 0 to 3900."""
    name = new_name()
    client.create_table(TableName=name, **TABLE_OF_SCORES)
    put(client, name, *[item(number, game="go", score=100 * number) for number in range(40)])
    yield name
    client.delete_table(TableName=name)


@pytest.mark.parametrize("step", [130, -130], ids=["rising", "falling"])
def test_a_page_of_a_global_index_has_an_item_with_a_changing_sort_key_once(cluster, client, scores, step):
    moves = []

    def move(connection):
        busy = item("busy", game="go", score=len(moves) * step % 4000)
        moves.append(connection("PutItem", {"TableName": scores, "Item": busy}))

    put(client, scores, item("busy", game="go", score=0))
    query = {
        "TableName": scores,
        "IndexName": "by-score",
        "KeyConditionExpression": "game = :game",
        "ExpressionAttributeValues": {":game": {"S": "go"}},
    }
    players = Counter(["busy", *map(str, range(40))])
    eventually(lambda: client.query(**query)["Count"] == len(players))

    def check_both_directions():
        for is_forward in (True, False):
            page = client.query(**query, ScanIndexForward=is_forward)["Items"]
            assert Counter(one["id"]["S"] for one in page) == players
            order = [int(one["score"]["N"]) for one in page]
            assert order == sorted(order, reverse=not is_forward)
        return len(moves)

    with repeating(cluster, [move]):
        for rounds in range(20):
            eventually(lambda rounds=rounds: check_both_directions() > 2 * rounds)
    assert [reply for reply in moves if "error" in reply] == []


def test_concurrent_creations_and_deletions_of_tables_succeed_or_are_throttled(tmp_path):
    replies = []

    def create_and_delete(connection):
        name = {"TableName": new_name()}
        replies.append(created := connection("CreateTable", name | TABLE_OF_SCORES))
        if "error" not in created:
            replies.append(connection("DeleteTable", name))

    with LocalCluster(tmp_path, settings=SMALL_CLUSTER) as cluster, repeating(cluster, [create_and_delete] * 30):
        # A request is held for five seconds, so only a longer load can starve it.
        time.sleep(6)
    errors = Counter(reply.get("error") for reply in replies)
    assert set(errors) <= {None, "ThrottlingException"}, errors
    assert errors[None] > len(replies) / 2
    assert [reply for reply in replies if "force-remove" in reply.get("message", "")] == []


@pytest.fixture(scope="module")
def patient_cluster(tmp_path_factory):
    settings = SMALL_CLUSTER | {"coordination.request_timeout_ms": 1000 * TIMEOUT_SECONDS}
    with LocalCluster(tmp_path_factory.mktemp("patient"), settings=settings) as cluster:
        yield cluster


def requests_of(table, name):
    keys = [f"{name}-{number}" for number in range(4)]
    red = {"KeyConditionExpression": "color = :color", "ExpressionAttributeValues": {":color": {"S": "red"}}}
    return {
        "PutItem": {"TableName": table, "Item": item(name, color="red")},
        "UpdateItem": increment(table, "shared"),
        "GetItem": {"TableName": table, "Key": item("shared")},
        "TransactWriteItems": {"TransactItems": [{"Update": increment(table, key)} for key in keys]},
        "TransactGetItems": {"TransactItems": [{"Get": {"TableName": table, "Key": item(key)}} for key in keys]},
        "Query": {"TableName": table, "IndexName": "by-color", **red},
    }


def race_with(cluster, table, change):
    """The operation, the error and the seconds of each call around `change()`."""
    calls = []

    def step_of(operation, request):
        def step(connection):
            began = time.monotonic()
            calls.append((operation, connection(operation, request).get("error"), time.monotonic() - began))

        return step

    # Each operation goes to each node.
    operations = requests_of(table, "")
    steps = [step_of(operation, requests_of(table, node)[operation]) for operation in operations for node in "123"]
    with repeating(cluster, steps):
        eventually(lambda: {call[0] for call in list(calls)} == set(operations))
        before = len(calls)
        change()
        after = len(calls)
        eventually(lambda: len(calls) > after + len(steps))
    return calls[before:]


@pytest.mark.parametrize("command", ["delete", "truncate"])
def test_requests_in_flight_end_at_once_when_their_table_is_deleted_or_truncated(patient_cluster, command):
    client = connect(url_of(patient_cluster))
    changes = {
        "delete": lambda: client.delete_table(TableName=table),
        "truncate": lambda: patient_cluster.run("bucket", "truncate", table, "--yes", "--timeout=30s"),
    }
    for _ in range(2):
        table = create_table(client)
        calls = race_with(patient_cluster, table, changes[command])
        assert [call for call in calls if call[2] > TIMEOUT_SECONDS / 2] == []
        throttled = {operation for operation, error, _ in calls if error == "ThrottlingException"}
        assert not throttled & {"Query", "TransactGetItems"}
