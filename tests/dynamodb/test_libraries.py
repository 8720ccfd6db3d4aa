"""Unchanged libraries, which know only the endpoint."""

from datetime import timedelta
from decimal import Decimal
from types import SimpleNamespace

import boto3
import pytest
from aws_lambda_powertools.utilities.idempotency import DynamoDBPersistenceLayer, idempotent
from aws_lambda_powertools.utilities.idempotency.exceptions import IdempotencyAlreadyInProgressError
from boto3.dynamodb.conditions import Attr, Key
from pynamodb.attributes import NumberAttribute, TTLAttribute, UnicodeAttribute, VersionAttribute
from pynamodb.connection import Connection
from pynamodb.exceptions import PutError, TransactWriteError
from pynamodb.indexes import AllProjection, GlobalSecondaryIndex, LocalSecondaryIndex
from pynamodb.models import Model
from pynamodb.transactions import TransactWrite

from sdk import new_name, refused, scan, url_of


@pytest.fixture(autouse=True)
def endpoint_in_the_environment(cluster, monkeypatch):
    monkeypatch.setenv("AWS_ENDPOINT_URL_DYNAMODB", url_of(cluster))


def test_a_table_of_boto3_keeps_every_type_and_all_digits(table):
    orders = boto3.resource("dynamodb").Table(table)
    orders.wait_until_exists()
    order = {"id": "é/7", "total": Decimal("1" * 37 + ".5"), "raw": b"\0\xff", "sets": [{"a"}, {1, 2}, {b"b"}]}
    order["deep"] = {"empty": "", "none": None, "paid": True}
    orders.put_item(Item=order)
    with refused("ConditionalCheckFailedException"):
        orders.delete_item(Key={"id": "é/7"}, ConditionExpression=Attr("deep.paid").eq(False))
    assert orders.delete_item(Key={"id": "é/7"}, ReturnValues="ALL_OLD")["Attributes"] == order


def test_boto3_writes_batches_and_reads_pages_and_segments(client, table):
    orders = boto3.resource("dynamodb").Table(table)
    with orders.batch_writer() as batch:
        for number in range(30):
            batch.put_item({"id": str(number), "color": ["red", "blue"][number % 2], "total": number})
    found = orders.query(
        IndexName="by-color", KeyConditionExpression=Key("color").eq("red"), FilterExpression=Attr("total").lt(5)
    )
    assert sorted(order["total"] for order in found["Items"]) == [0, 2, 4] and found["ScannedCount"] == 15
    segments = [scan(client, table, Segment=segment, TotalSegments=3, Limit=4) for segment in range(3)]
    assert sorted(int(order["id"]["S"]) for segment in segments for order in segment) == list(range(30))


class ByAuthor(GlobalSecondaryIndex):
    class Meta:
        projection = AllProjection()

    author = UnicodeAttribute(hash_key=True)


class ByLikes(LocalSecondaryIndex):
    class Meta:
        projection = AllProjection()

    blog = UnicodeAttribute(hash_key=True)
    likes = NumberAttribute(range_key=True)


class Post(Model):
    class Meta:
        table_name = "posts"
        billing_mode = "PAY_PER_REQUEST"

    blog = UnicodeAttribute(hash_key=True)
    title = UnicodeAttribute(range_key=True)
    author = UnicodeAttribute()
    likes = NumberAttribute()
    expires = TTLAttribute(null=True)
    version = VersionAttribute()
    by_author = ByAuthor()
    by_likes = ByLikes()


def test_pynamodb_has_indexes_optimistic_locking_and_transactions(client):
    Post.create_table(wait=True)
    assert client.describe_time_to_live(TableName="posts")["TimeToLiveDescription"]["AttributeName"] == "expires"
    for title, likes in (("a", 10), ("b", -1), ("c", 9)):
        Post("news", title, author="ada", likes=likes, expires=timedelta(days=1)).save()
    assert [post.title for post in Post.by_likes.query("news", page_size=2)] == ["b", "c", "a"]

    post = Post.get("news", "a")
    [stale] = Post.batch_get([("news", "a"), ("news", "missing")])
    post.update([Post.likes.add(1), Post.author.set("bob")])
    assert (post.likes, post.version, Post.by_author.count("ada")) == (11, 2, 2)
    with pytest.raises(PutError, match="ConditionalCheckFailedException"):
        stale.save()

    def replace(old):
        with TransactWrite(connection=Connection()) as transaction:
            transaction.delete(old)
            transaction.save(Post("news", "d", author="bob", likes=0))

    with pytest.raises(TransactWriteError) as raised:
        replace(stale)
    assert [reason and reason.code for reason in raised.value.cancellation_reasons] == ["ConditionalCheckFailed", None]
    replace(post)
    assert [post.title for post in Post.by_author.query("bob")] == ["d"]
    Post.delete_table()
    assert not Post.exists()


def test_an_idempotent_handler_of_powertools_runs_again_only_after_a_failure(table):
    context = SimpleNamespace(get_remaining_time_in_millis=lambda: 600_000)
    runs = []

    @idempotent(persistence_store=DynamoDBPersistenceLayer(table_name=table))
    def pay(event, context):
        runs.append(event["order"])
        if len(runs) == 1:
            raise TimeoutError
        with pytest.raises(IdempotencyAlreadyInProgressError):
            pay(event, context)
        return {"receipt": len(runs)}

    with pytest.raises(TimeoutError):
        pay({"order": "a"}, context)
    assert [pay({"order": order}, context)["receipt"] for order in "abab"] == [2, 3, 2, 3]
    assert runs == ["a", "a", "b"]


@pytest.mark.parametrize(("library", "items_left"), [("sdk", 6), ("electrodb", 3), ("onetable", 2)])
def test_a_javascript_library_works_with_its_defaults(run_javascript, cluster, client, library, items_left):
    table = new_name()
    run_javascript(library, url_of(cluster, 2), table)
    assert client.scan(TableName=table)["Count"] == items_left
    client.delete_table(TableName=table)
