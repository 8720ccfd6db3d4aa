"""Expiry, conditions, scans, sets and counters."""

import asyncio
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from fake_node import FakeNode, found, hang_up, refuse, reply, stored
from support import PATIENT, Connect, eventually

from cartwheel_client import (
    TEXT,
    AsyncClient,
    Client,
    ConditionFailed,
    NotOrdered,
    OutcomeUnknown,
    PutItem,
    SetFull,
    WrongType,
)
from cartwheel_client._core import frames
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]


@pytest.fixture(scope="module")
def endpoints(cartwheel_cluster: LocalCluster) -> Any:
    cartwheel_cluster.create_bucket("py-ordered", "--ordered")
    cartwheel_cluster.create_bucket("py-sets", "--type=set", "--siblings-max=3")
    cartwheel_cluster.create_bucket("py-counters", "--type=counter")
    return cartwheel_cluster.endpoints


def test_a_value_expires(cartwheel: Client, key: str) -> None:
    bucket = cartwheel.bucket("default")
    bucket.put(f"{key} long", b"1", ttl=timedelta(hours=1))
    bucket.put_many([PutItem(key, b"1")], ttl=0.1)
    bucket.update(f"{key} updated", max, lambda _: b"1", ttl=0.1)
    eventually(lambda: not bucket.get(key).values and not bucket.get(f"{key} updated").values)
    assert bucket.get(f"{key} long").values == [b"1"]


def test_a_write_whose_condition_fails_changes_nothing(cartwheel: Client, key: str) -> None:
    bucket = cartwheel.bucket("default", codec=TEXT)
    first = bucket.put(key, "ann", if_absent=True)
    with pytest.raises(ConditionFailed):
        bucket.put(key, "bob", if_absent=True)
    bucket.put(key, "cy", context=first.context, if_unchanged=True)
    with pytest.raises(ConditionFailed):
        bucket.delete(key, first.context, if_unchanged=True)
    assert bucket.get(key).values == ["cy"]


def test_scans(endpoints: Any) -> None:
    with Client(endpoints, **PATIENT) as client:
        files = client.bucket("py-ordered")
        names = [b"b/%03d" % number for number in range(250)]
        files.put_many(PutItem(name, name) for name in [b"a", *names, b"c"])
        assert list(files.scan(start="b/248", reverse=True)) == [b"c", b"b/249", b"b/248"]
        entries = [(name, entry.value()) for name, entry in files.scan_entries(prefix="b/")]
        assert entries == [(name, name) for name in names]
        top = files.scan_page(delimiter="/")
        assert (top.keys, top.prefixes) == ([b"a", b"c"], [b"b/"])
        assert list(files.scan(delimiter="/", reverse=True)) == [b"c", b"b/", b"a"]
        with pytest.raises(NotOrdered):
            client.bucket("default").scan_page()


def test_sets_and_counters(endpoints: Any, connect: Connect, key: str) -> None:
    client = connect(endpoints)
    cart = client.bucket("py-sets", codec=TEXT).set(key)
    for item in ("tea", "milk", "tea", "eggs"):
        cart.add(item)
    with pytest.raises(SetFull):
        cart.add("jam")
    cart.remove("tea")
    assert cart.elements() == ["eggs", "milk"]
    hits = client.bucket("py-counters", codec=TEXT).counter(key)
    assert hits.get() == 0
    hits.add(7)
    hits.add(-9)
    assert hits.get() == -2
    with pytest.raises(WrongType):
        client.bucket("default").counter(key).add()


def test_the_asyncio_methods(fake: Fake) -> None:
    pages = [reply([[], [], b"more", []]), reply([[b"a", b"gone"], [], b"", []])]
    batch = reply([[{"Ok": [[[b"1", None]], b"read"]}, {"Ok": [[], b""]}]])
    node = fake(stored, stored, found(b"x"), stored, found(b"-2"), *pages, *pages, batch)

    async def use() -> None:
        async with AsyncClient(node.endpoint, **PATIENT) as client:
            bucket = client.bucket("b")
            await bucket.set("k").add(b"x", ttl="never")
            await bucket.set("k").remove(b"y")
            assert await bucket.set("k").elements() == [b"x"]
            await bucket.counter("k").add(-2, ttl=0.0001)
            assert await bucket.counter("k").get() == -2
            assert [name async for name in bucket.scan()] == [b"a", b"gone"]
            assert [name async for name, _ in bucket.scan_entries()] == [b"a"]

    asyncio.run(use())
    puts = [request.body[8:] for request in node.requests if request.kind == 17]
    assert puts == [[0, None, "Add"], [None, None, "Remove"], [1, None, {"Increment": -2}]]
    assert node.requests[6].body[6] == b"more"


def test_an_increment_is_flagged_once_it_is_in_doubt(fake: Fake, connect: Connect) -> None:
    in_doubt = refuse("OutcomeUnknown", "IncrementInDoubt")
    node = fake(refuse("Retry", "Overloaded", 1), hang_up, in_doubt)
    with pytest.raises(OutcomeUnknown):
        connect(node.endpoint).bucket("b").counter("k").add()
    flags = [request.flags for request in node.requests]
    assert flags == [frames.REQUEST, frames.REQUEST, frames.REPEATED]


@pytest.mark.parametrize(
    "options",
    [
        *({"ttl": ttl} for ttl in (0, float("nan"), "30m", True)),
        {"if_absent": True, "if_unchanged": True},
    ],
)
def test_wrong_terms_are_refused_before_a_request(options: Any) -> None:
    with Client("localhost:1") as client, pytest.raises(ValueError, match=r"ttl|if_absent"):
        client.bucket("b").put("k", b"", **options)
