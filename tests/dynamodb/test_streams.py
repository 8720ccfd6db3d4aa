"""Streams and continuous backups, with boto3's clients at different nodes."""

# The tests state the expected records themselves. moto 5.2 is no oracle: its streams show cancelled transactions.

import json
import re
import time

import pytest
from cartwheel_client import Client
from cartwheel_client._core import messages
from cartwheel_client._core.exchange import Request
from cartwheel_client.testing import LocalCluster

from sdk import SMALL_CLUSTER, connect, create_table, increment, item, put, refused, scan, stream_of, url_of
from wire import eventually

DAY_MS = 86_400_000
DISABLE = {"StreamSpecification": {"StreamEnabled": False}}


class Reader:
    def __init__(self, streams, arn, start="TRIM_HORIZON", **options):
        self.streams = streams
        (shard,) = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
        reply = streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType=start, **options)
        self.iterator = reply["ShardIterator"]

    def page(self, **options):
        reply = self.streams.get_records(ShardIterator=self.iterator, **options)
        self.iterator = reply.get("NextShardIterator")
        return reply["Records"]

    def rest(self, **options):
        """The records before the first empty page, or before the end of the shard."""
        records = []
        while self.iterator and (page := self.page(**options)):
            records += page
        return records


@pytest.fixture(scope="module")
def streams(cluster):
    return connect(url_of(cluster, 2), "dynamodbstreams")


@pytest.fixture
def streamed(client):
    name = create_table(client, **stream_of())
    yield name
    client.delete_table(TableName=name)


def arn_of(client, table):
    return client.describe_table(TableName=table)["Table"].get("LatestStreamArn")


def events(records):
    return [(record["eventName"], record["dynamodb"]["Keys"]["id"]["S"]) for record in records]


def set_recovery(client, table, is_enabled, **options):
    specification = {"PointInTimeRecoveryEnabled": is_enabled, **options}
    client.update_continuous_backups(TableName=table, PointInTimeRecoverySpecification=specification)


def recovery_of(client, table):
    description = client.describe_continuous_backups(TableName=table)["ContinuousBackupsDescription"]
    return description["PointInTimeRecoveryDescription"]


def history_ms(run, table):
    return json.loads(run("bucket", "show", table, "-o", "json")).get("history_ms", 0)


@pytest.mark.parametrize(
    ("view", "images"),
    [
        ("KEYS_ONLY", []),
        ("OLD_IMAGE", ["OldImage"]),
        ("NEW_IMAGE", ["NewImage"]),
        ("NEW_AND_OLD_IMAGES", ["OldImage", "NewImage"]),
    ],
)
def test_a_record_has_the_images_of_its_view_type(client, streams, view, images):
    table = create_table(client, **stream_of(view))
    red, blue = item("a", color="red"), item("a", color="blue")
    put(client, table, red, red, blue)
    for _ in range(2):
        client.delete_item(TableName=table, Key=item("a"))
    records = Reader(streams, arn_of(client, table)).page()
    assert events(records) == [("INSERT", "a"), ("MODIFY", "a"), ("REMOVE", "a")]
    changes = [{"NewImage": red}, {"OldImage": red, "NewImage": blue}, {"OldImage": blue}]
    for record, change in zip(records, changes, strict=True):
        data = record["dynamodb"]
        assert {name: data[name] for name in data if "Image" in name} == {n: change[n] for n in change if n in images}
        assert abs(data["ApproximateCreationDateTime"].timestamp() - time.time()) < 600
    client.delete_table(TableName=table)


def test_a_write_is_read_right_after_its_reply_and_a_consumer_resumes_at_a_sequence_number(client, streams, streamed):
    arn, numbers = arn_of(client, streamed), []
    reader = Reader(streams, arn, "LATEST")
    for hits in range(1, 11):
        client.update_item(**increment(streamed, "a"))
        (record,) = reader.page()
        assert record["dynamodb"]["NewImage"] == item("a", hits=hits)
        numbers.append(record["dynamodb"]["SequenceNumber"])
    assert numbers == sorted(set(numbers), key=int)
    for start, first in [("AT_SEQUENCE_NUMBER", 4), ("AFTER_SEQUENCE_NUMBER", 5)]:
        records = Reader(streams, arn, start, SequenceNumber=numbers[4]).rest(Limit=2)
        assert [record["dynamodb"]["SequenceNumber"] for record in records] == numbers[first:]


def test_a_consumer_begins_at_the_start_of_a_shard_whose_first_segments_are_empty(client, streams, streamed):
    arn = arn_of(client, streamed)
    assert Reader(streams, arn).rest() == []
    client.update_item(**increment(streamed, "a"))
    (shard,) = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    start = shard["SequenceNumberRange"]["StartingSequenceNumber"]
    assert events(Reader(streams, arn, "AT_SEQUENCE_NUMBER", SequenceNumber=start).rest()) == [("INSERT", "a")]


def test_an_idle_consumer_writes_no_segments_and_still_gets_the_next_record(client, streams, streamed):
    reader = Reader(streams, arn_of(client, streamed))
    assert not any(reader.page() for _ in range(30))
    put(client, streamed, item("a"))
    (record,) = eventually(reader.page)
    assert int(record["dynamodb"]["SequenceNumber"][1:16]) < 15


def test_a_cancelled_transaction_and_a_failed_condition_leave_no_record(client, streams, streamed):
    def put_two_if(condition, keys):
        check = {"TableName": streamed, "Key": item("absent"), "ConditionExpression": condition}
        puts = [{"Put": {"TableName": streamed, "Item": item(key)}} for key in keys]
        client.transact_write_items(TransactItems=[*puts, {"ConditionCheck": check}])

    with refused("TransactionCanceledException"):
        put_two_if("attribute_exists(id)", "ab")
    with refused("ConditionalCheckFailedException"):
        client.put_item(TableName=streamed, Item=item("c"), ConditionExpression="attribute_exists(id)")
    put_two_if("attribute_not_exists(id)", "de")
    assert sorted(events(Reader(streams, arn_of(client, streamed)).rest())) == [("INSERT", "d"), ("INSERT", "e")]


def test_an_expiry_is_a_removal_by_the_service_and_its_backfill_is_no_record(client, streams, streamed):
    reader = Reader(streams, arn_of(client, streamed))
    session = item("a", expires=int(time.time()) + 3)
    put(client, streamed, session)
    assert "userIdentity" not in reader.page()[0]
    client.update_time_to_live(
        TableName=streamed, TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"}
    )
    (record,) = eventually(reader.page)
    assert (record["eventName"], record["dynamodb"]["OldImage"]) == ("REMOVE", session)
    assert record["userIdentity"] == {"Type": "Service", "PrincipalId": "dynamodb.amazonaws.com"}


@pytest.mark.parametrize("has_history", [False, True])
def test_a_stream_has_only_the_changes_between_its_start_and_its_end(client, streams, run, table, has_history):
    if has_history:
        run("bucket", "update", table, "--history=7d")
    put(client, table, item("before"))
    arn = client.update_table(TableName=table, **stream_of())["TableDescription"]["LatestStreamArn"]
    put(client, table, item("within"))
    client.update_table(TableName=table, **DISABLE)
    put(client, table, item("after"))
    eventually(lambda: streams.describe_stream(StreamArn=arn)["StreamDescription"]["StreamStatus"] == "DISABLED")
    reader = Reader(streams, arn)
    assert (events(reader.rest()), reader.iterator) == ([("INSERT", "within")], None)
    assert history_ms(run, table) == (7 if has_history else 1) * DAY_MS

    successor = client.update_table(TableName=table, **stream_of())["TableDescription"]["LatestStreamArn"]
    put(client, table, item("again"))
    assert events(Reader(streams, successor).rest()) == [("INSERT", "again")]
    assert events(Reader(streams, arn).rest()) == [("INSERT", "within")]


def test_recovery_is_the_history_of_a_table_unless_only_its_stream_needs_that(client, streams, run, table):
    set_recovery(client, table, True)
    assert history_ms(run, table) == 35 * DAY_MS
    recovery = eventually(lambda: "LatestRestorableDateTime" in (found := recovery_of(client, table)) and found)
    assert recovery["EarliestRestorableDateTime"] <= recovery["LatestRestorableDateTime"]
    with refused("UnknownOperationException", f"cartwheel restore --bucket {table} --at TIME --as copy"):
        client.restore_table_to_point_in_time(SourceTableName=table, TargetTableName="copy")
    set_recovery(client, table, False)
    assert history_ms(run, table) == 0

    client.update_table(TableName=table, **stream_of())
    put(client, table, item("a"))
    assert recovery_of(client, table) == {"PointInTimeRecoveryStatus": "DISABLED"}
    set_recovery(client, table, True, RecoveryPeriodInDays=3)
    assert (recovery_of(client, table)["RecoveryPeriodInDays"], history_ms(run, table)) == (3, 3 * DAY_MS)
    set_recovery(client, table, False)
    assert history_ms(run, table) == DAY_MS
    assert events(Reader(streams, arn_of(client, table)).rest()) == [("INSERT", "a")]


def test_a_stream_needs_a_history_of_a_day_and_ends_with_it(client, run, streamed):
    with pytest.raises(RuntimeError, match="24 hours"):
        run("bucket", "update", streamed, "--history=1h", "--yes")
    reader = Reader(connect(client.meta.endpoint_url, "dynamodbstreams"), arn_of(client, streamed))
    run("bucket", "update", streamed, "--history=off", "--yes")
    assert arn_of(client, streamed) is None
    with refused("ResourceNotFoundException"):
        reader.page()


@pytest.mark.parametrize("has_recovery", [False, True])
def test_a_disabled_stream_is_removed_after_a_day_with_a_history_that_only_it_needs(
    cluster, client, run, streamed, has_recovery
):
    # Only the native protocol can create a table whose stream has ended long ago.
    name, policy = f"{streamed}-old", json.loads(run("bucket", "show", streamed, "-o", "json"))
    policy["table"]["stream"]["end"] = {"time_ms": int(time.time() * 1000) - DAY_MS - 600_000, "segment": 1}
    policy["table"]["is_history_for_stream"] = not has_recovery
    policy = {field: policy[field] for field in policy if field not in ("keys", "bytes", "restorable_ms")}
    body = messages.pack({"bucket": policy | {"name": name}, "request": 0})
    with Client(cluster.endpoints[:1]) as native:
        exchange, request = native._exchange, Request(messages.BUCKET_CREATE, lambda: body, lambda _: None)
        native._transport.run(exchange.ask(request, exchange.attempts(request.kind, exchange.deadline(60))))
    eventually(lambda: arn_of(client, name) is None)
    assert history_ms(run, name) == (DAY_MS if has_recovery else 0)
    client.delete_table(TableName=name)


def test_the_stream_of_a_truncated_or_deleted_table_ends_and_stays_readable(tmp_path):
    backup = str(tmp_path / "backup")
    with LocalCluster(tmp_path / "source", nodes=1, settings=SMALL_CLUSTER) as node:
        client, streams = connect(url_of(node)), connect(url_of(node), "dynamodbstreams")
        put(client, create_table(client, "orders", **stream_of()), item("old"))
        old = Reader(streams, arn_of(client, "orders"))
        node.run("bucket", "truncate", "orders", "--yes")
        new = item("new", color="red")
        put(client, "orders", new)
        assert (events(old.rest()), old.iterator) == ([("INSERT", "old")], None)
        arns = [listed["StreamArn"] for listed in streams.list_streams()["Streams"]]
        assert arns[1:] == [arn_of(client, "orders")]
        node.run("backup", "create", backup)

        client.delete_table(TableName="orders")
        assert client.list_tables()["TableNames"] == []
        assert [listed["StreamArn"] for listed in streams.list_streams()["Streams"]] == arns
        assert streams.describe_stream(StreamArn=arns[1])["StreamDescription"]["StreamStatus"] == "DISABLED"
        last = Reader(streams, arns[1])
        assert (events(last.rest()), last.iterator) == ([("INSERT", "new")], None)
        with pytest.raises(RuntimeError, match="several times") as refusal:
            node.run("restore", "--bucket=orders")
        deleted = re.findall(r"@deleted\.orders\.\w+", str(refusal.value))[-1]
        for name, source in [("undeleted", [f"--bucket={deleted}"]), ("copied", [backup, "--bucket=orders"])]:
            node.run("restore", *source, f"--as={name}")
            assert (scan(client, name), arn_of(client, name)) == ([new], None)

    with LocalCluster(tmp_path / "empty", nodes=1, settings=SMALL_CLUSTER) as node:
        node.run("restore", backup)
        client = connect(url_of(node))
        assert (scan(client, "orders"), arn_of(client, "orders"), history_ms(node.run, "orders")) == ([new], None, 0)


def test_deleted_tables_with_streams_never_block_a_new_one(tmp_path):
    with LocalCluster(tmp_path, nodes=1, settings=SMALL_CLUSTER) as node:
        client, streams = connect(url_of(node)), connect(url_of(node), "dynamodbstreams")
        for _ in range(129):
            client.delete_table(TableName=create_table(client, "orders", **stream_of()))
        put(client, create_table(client, "orders", **stream_of()), item("last"))
        assert events(Reader(streams, arn_of(client, "orders")).rest()) == [("INSERT", "last")]
