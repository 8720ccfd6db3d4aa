"""The history of a bucket."""

import asyncio
import itertools
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta, timezone
from typing import Any, TypeVar

import pytest
from fake_node import FakeNode, refuse, reply
from support import PATIENT, Connect, eventually

from cartwheel_client import (
    JSON,
    TEXT,
    AsyncClient,
    BadValue,
    BucketExists,
    Client,
    HistoryBatch,
    KeyChange,
    NotInHistory,
)
from cartwheel_client.testing import LocalCluster

T = TypeVar("T")


def first(count: int, batches: Iterator[HistoryBatch[T]]) -> list[KeyChange[T]]:
    changes: list[KeyChange[T]] = []

    def has_enough() -> bool:
        changes.extend(next(batches).changes)
        return len(changes) >= count

    eventually(has_enough)
    return changes


def test_each_change_comes_once_with_its_old_and_new_value(cartwheel: Client) -> None:
    orders = cartwheel.create_bucket("audited", TEXT, linearizable=True, history="7d")
    opened = orders.put("7", "open")
    cartwheel.transact([orders.item("7").put("paid"), orders.item("8").put("open")])
    orders.delete("7")
    changes = first(4, orders.history(limit=1))
    assert all(one.position < later.position for one, later in itertools.pairwise(changes))

    of_key = first(3, orders.history(key="7", since="1h"))
    assert [(one.cause, one.old.value(), one.new.value()) for one in of_key] == [
        ("write", None, "open"),
        ("transaction", "open", "paid"),
        ("write", "paid", None),
    ]
    assert of_key[0].new.version == of_key[1].old.version == opened.version
    assert not next(orders.history(since=datetime.now(timezone.utc) + timedelta(days=1))).changes

    cursor = next(batch for batch in orders.history(limit=1) if batch.changes).cursor
    resumed = first(3, orders.history(cursor=cursor))
    assert [one.position for one in resumed] == [one.position for one in changes[1:]]


def test_a_reader_fails_rather_than_skip_changes(
    cartwheel: Client, cartwheel_cluster: LocalCluster
) -> None:
    with pytest.raises(NotInHistory, match="only a linearizable bucket or a table can have one"):
        next(cartwheel.bucket("default").history())
    orders = cartwheel.create_bucket("interrupted", linearizable=True, history=3600)
    cursor = next(orders.history()).cursor
    for history in ("off", "1h"):
        cartwheel_cluster.run("bucket", "update", "interrupted", f"--history={history}", "--yes")
    with pytest.raises(NotInHistory, match="without a cursor"):
        next(orders.history(cursor=cursor))


def test_the_history_is_a_part_of_the_policy(cartwheel: Client) -> None:
    for _ in range(2):
        cartwheel.create_bucket("kept", linearizable=True, history="1h")
    with pytest.raises(BucketExists, match=r": history is 3600s, requested 7200s$"):
        cartwheel.create_bucket("kept", linearizable=True, history="2h")
    with pytest.raises(ValueError, match="exclude each other"):
        cartwheel.create_bucket("kept", linearizable=True, history="1h", feed=False)
    with pytest.raises(ValueError, match="time zone"):
        cartwheel.bucket("kept").history(since=datetime(2027, 1, 5))


def test_an_outage_and_a_bad_value_lose_no_change(
    connect: Connect, fake: Callable[..., FakeNode]
) -> None:
    change = [[2, 0], 5, b"k", "write", [b"no json", None, None], 1, [b"[]", None, None], 2]
    busy = refuse("Retry", "Overloaded", 0)
    node = fake(busy, reply([[change], b"cursor", True]))
    [read] = next(connect(node.endpoint, retries=0).bucket("b", JSON).history()).changes
    assert read.new.value() == []
    with pytest.raises(BadValue):
        read.old.value()


def test_the_asyncio_client_reads_with_async_for(cartwheel_cluster: LocalCluster) -> None:
    async def main() -> Any:
        async with AsyncClient(cartwheel_cluster.endpoints, **PATIENT) as client:
            orders = await client.create_bucket("awaited", linearizable=True, history="1h")
            await orders.put("7", b"open")
            async for batch in orders.history():
                if batch.changes:
                    break
            return batch.changes[0].new.value()

    assert asyncio.run(asyncio.wait_for(main(), 60)) == b"open"
