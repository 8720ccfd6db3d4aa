"""Partitioned buckets and their queries."""

import functools
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from fake_node import FakeNode, reply
from support import PATIENCE, PATIENT, Connect

import cartwheel_client as cw
from cartwheel_client import JSON, Bucket, Client, PutItem
from cartwheel_client._core import messages
from cartwheel_client._core.exchange import Request
from cartwheel_client.testing import LocalCluster

LOCATE = 36
SORT_KEYS = [b"", b"a/1", b"a/2", b"b", b"c"]


@pytest.fixture(
    scope="module", params=[None, "ordered", "linearizable"], ids=lambda option: option or "plain"
)
def orders(
    request: pytest.FixtureRequest, cartwheel_cluster: LocalCluster
) -> Iterator[Bucket[Any]]:
    policy: Any = {request.param: True} if request.param else {}
    with Client(cartwheel_cluster.endpoints, **PATIENT) as client:
        bucket = client.create_bucket(
            f"orders-{request.param}".lower(), JSON, partitioned=True, **policy
        )
        keys = [name + sort_key for name in (b"ada/", b"adam/") for sort_key in SORT_KEYS]
        bucket.put_many(PutItem(key, key.decode()) for key in [*keys, b"ada/deleted"])
        bucket.delete("ada/deleted")
        yield bucket


def test_a_query_yields_a_range_of_one_partition_key(orders: Bucket[Any]) -> None:
    def sort_keys(**options: Any) -> list[bytes]:
        return [item.sort_key for item in orders.query("ada", **options)]

    assert sort_keys() == SORT_KEYS
    assert sort_keys(prefix="a/") == [b"a/1", b"a/2"]
    assert sort_keys(start="a/2", end="c") == [b"a/2", b"b"]
    assert sort_keys(reverse=True, limit=2) == [b"c", b"b"]
    assert sort_keys(limit=0) == []
    assert not list(orders.query("nobody"))
    for item in orders.query("ada"):
        got = orders.get(item.key)
        assert (item.object.values, item.object.version) == ([item.key.decode()], got.version)


@pytest.mark.parametrize("reverse", [False, True])
def test_every_page_but_the_last_is_full(orders: Bucket[Any], reverse: bool) -> None:
    pages = [orders.query_page("ada", limit=2, reverse=reverse)]
    while cursor := pages[-1].next:
        pages.append(orders.query_page("ada", limit=2, reverse=reverse, cursor=cursor))
    assert [len(page.items) for page in pages] == [2, 2, 1]
    found = [item.sort_key for page in pages for item in page.items]
    assert found == sorted(SORT_KEYS, reverse=reverse)


def test_keys_and_queries_need_partition_keys(orders: Bucket[Any], cartwheel: Client) -> None:
    with pytest.raises(cw.BadPartitionKey):
        orders.put("ada", "no sort key")
    with pytest.raises(cw.BadPartitionKey):
        orders.query_page("ada/a")
    with pytest.raises(cw.NotPartitioned):
        cartwheel.bucket("default").query_page("ada")


def test_the_client_finds_the_partition_that_the_nodes_use(
    orders: Bucket[Any], connect: Connect, cartwheel_cluster: LocalCluster
) -> None:
    name = orders._operations.name
    client = connect(cartwheel_cluster.endpoints, follow_layout=True)
    assert client.bucket(name).query_page("ada").items
    for partition_key in (b"user-%d" % n for n in range(20)):
        key = partition_key + b"/a/b"
        body = messages.pack({"bucket": name, "key": key})
        locate = Request(LOCATE, functools.partial(bytes, body), lambda located: located["owners"])
        first, *_ = orders._run(orders._operations._ask(locate, None, time.monotonic() + PATIENCE))
        owners = client._follower.owners(name, key)
        assert owners == client._follower.owners(name, partition_key)
        assert owners[0] == first["client"]


def test_the_limit_of_a_query_spans_its_pages(
    connect: Connect, fake: Callable[..., FakeNode]
) -> None:
    node = fake(reply([[[b"p/k", [[[b"not JSON", None]], b"read"]]], b"cursor"]))
    items = list(connect(node.endpoint).bucket("b", JSON).query("p", limit=2))
    assert [request.body[-3:-1] for request in node.requests] == [[b"", 2], [b"cursor", 1]]
    with pytest.raises(cw.BadValue):
        _ = items[1].object


def test_a_query_follows_its_progress_to_an_item(
    connect: Connect, fake: Callable[..., FakeNode]
) -> None:
    node = fake(reply([[], b"far", True]), reply([[[b"p/k", [[[b"v", None]], b"read"]]], b""]))
    assert len(connect(node.endpoint).bucket("b").query_page("p", limit=1).items) == 1
    assert [request.body[-3:] for request in node.requests] == [[b"", 1, True], [b"far", 1, True]]
