"""boto3 with its default retries, behind a proxy that loses replies."""

import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from cartwheel_client.testing import LocalCluster

from lossy_proxy import LossyProxy
from sdk import SMALL_CLUSTER, connect, create_table, error_of, get, increment, item, scan, url_of
from wire import Connection

WRITERS = 4


@pytest.fixture
def urls(cluster):
    return [url_of(cluster, node) for node in (1, 2, 3)]


def write_through(proxy, calls, write):
    """The results of `write(client, number)` for each number below `calls`."""
    client = connect(proxy.url)
    with proxy, ThreadPoolExecutor(WRITERS) as writers:
        results = list(writers.map(lambda number: write(client, number), range(calls)))
    assert proxy.losses.total() >= calls // 12
    return results


def put_if_absent(client, table, new):
    return error_of(lambda: client.put_item(TableName=table, Item=new, ConditionExpression="attribute_not_exists(id)"))


def test_a_counter_counts_no_call_twice(urls, client, table):
    # More writes than an item remembers.
    write_through(LossyProxy(urls), 300, lambda writer, _: writer.update_item(**increment(table, "a")))
    assert get(client, table, "a") == item("a", hits=300)


def test_a_counter_returns_each_number_once(urls, client, table):
    update = increment(table, "a") | {"ReturnValues": "UPDATED_NEW"}
    replies = write_through(LossyProxy(urls), 300, lambda writer, _: writer.update_item(**update))
    assert sorted(int(reply["Attributes"]["hits"]["N"]) for reply in replies) == list(range(1, 301))
    assert get(client, table, "a") == item("a", hits=300)


def test_a_retry_returns_a_large_item_as_its_first_attempt_has_left_it(urls, client, table):
    client.put_item(TableName=table, Item=item("a", text="x" * 20_000))
    update = increment(table, "a") | {"ReturnValues": "ALL_NEW"}
    replies = write_through(LossyProxy(urls), 100, lambda writer, _: writer.update_item(**update))
    returned = sorted((reply["Attributes"] for reply in replies), key=lambda new: int(new["hits"]["N"]))
    assert returned == [item("a", text="x" * 20_000, hits=hits) for hits in range(1, 101)]


def test_of_two_conditional_puts_the_one_that_was_applied_succeeds(urls, client, table):
    items = [item(f"{number // 2:02}", writer=number) for number in range(160)]
    errors = write_through(LossyProxy(urls), 160, lambda writer, number: put_if_absent(writer, table, items[number]))
    assert Counter(errors) == {None: 80, "ConditionalCheckFailedException": 80}
    assert scan(client, table) == [one for one, error in zip(items, errors, strict=True) if error is None]


def test_a_transaction_is_applied_once(urls, client, table):
    def transact(writer, number):
        updates = [{"Update": increment(table, f"{side}{number % WRITERS}")} for side in "ab"]
        writer.transact_write_items(TransactItems=updates)

    write_through(LossyProxy(urls), 10 * WRITERS, transact)
    assert [one["hits"] for one in scan(client, table)] == [{"N": "10"}] * 2 * WRITERS


def test_the_retries_of_create_table_and_delete_table_succeed(urls, client):
    tags = [{"Key": "team", "Value": "shop"}]
    with LossyProxy(urls, loses_every=1) as proxy:
        lossy = connect(proxy.url)
        name = create_table(lossy, Tags=tags)
        arn = client.describe_table(TableName=name)["Table"]["TableArn"]
        assert client.list_tags_of_resource(ResourceArn=arn)["Tags"] == tags
        assert lossy.delete_table(TableName=name)["TableDescription"]["TableStatus"] == "DELETING"
        assert error_of(lambda: lossy.delete_table(TableName=name)) == "ResourceNotFoundException"
    assert len(proxy.losses) == 3


def test_without_the_invocation_id_a_counter_counts_each_lost_reply(urls, client, table):
    proxy = LossyProxy(urls, strips_invocation_id=True)
    write_through(proxy, 40, lambda writer, _: writer.update_item(**increment(table, "a")))
    assert get(client, table, "a") == item("a", hits=40 + proxy.losses.total())


def test_without_the_invocation_id_a_conditional_put_fails_on_its_own_first_attempt(urls, table):
    proxy = LossyProxy(urls, strips_invocation_id=True)
    errors = write_through(proxy, 40, lambda writer, number: put_if_absent(writer, table, item(number)))
    assert errors.count("ConditionalCheckFailedException") == len(proxy.losses)


def increment_as_php(url, table, call, attempt):
    with closing(Connection(url)) as node:
        update = increment(table, "a") | {"ReturnValues": "UPDATED_NEW"}
        return node("UpdateItem", update, {"aws-sdk-invocation-id": call} | attempt)


def test_a_retry_with_the_headers_of_the_sdk_for_php_is_applied_once(urls, client, table):
    for hits in (1, 2):
        call = uuid.uuid4().hex
        for retries, url in enumerate(urls):
            reply = increment_as_php(url, table, call, {"aws-sdk-retry": f"{retries}/{25 * retries}"})
            assert reply == {"Attributes": {"hits": {"N": str(hits)}}}
    assert get(client, table, "a") == item("a", hits=2)


def test_a_retry_of_the_sdk_for_php_does_not_run_if_its_first_attempt_is_forgotten(tmp_path):
    # The second form is that of the SDK's newest retry implementation.
    retries = {"a": {"aws-sdk-retry": "1/12.5"}, "b": {"amz-sdk-request": "attempt=2; max=3"}}
    with LocalCluster(tmp_path, nodes=1, settings=SMALL_CLUSTER) as node:
        url = url_of(node)
        table = create_table(connect(url))
        # More writes than an item remembers.
        calls = [*retries, *map(str, range(260))]
        for call in calls:
            increment_as_php(url, table, call, {"aws-sdk-retry": "0/0"})
        node.stop(1)
        node.restart(1)
        for call, attempt in retries.items():
            assert increment_as_php(url, table, call, attempt).get("error") == "InternalServerError"
        assert increment_as_php(url, table, "new", {"aws-sdk-retry": "0/0"}).get("error") is None
        assert get(connect(url), table, "a") == item("a", hits=len(calls) + 1)
