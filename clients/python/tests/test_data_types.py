"""Expiry, conditions, scans, sets and counters."""

import asyncio
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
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
    Unavailable,
    WrongType,
)
from cartwheel_client._core import frames, messages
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
    bucket.update(f"{key} updated", lambda _: b"1", ttl=0.1)
    eventually(lambda: not bucket.get(key).values and not bucket.get(f"{key} updated").values)
    assert bucket.get(f"{key} long").values == [b"1"]


def test_a_time_of_expiry_is_read_as_it_was_written(endpoints: Any, key: str) -> None:
    time = datetime(2200, 1, 2, 3, 4, 5, 678_000, timezone(timedelta(hours=2)))
    with Client(endpoints, **PATIENT) as client:
        plain, sets, counters = map(client.bucket, ("default", "py-sets", "py-counters"))
        plain.put(key, b"1", expires_at=time, ttl=0.001)
        sets.set(key).add(b"a", expires_at=time)
        sets.set(key).add(b"b")
        counters.counter(key).add(expires_at=time)
        siblings = [each for bucket in (plain, sets, counters) for each in bucket.get(key).siblings]
        assert [sibling.expires_at for sibling in siblings] == [time, time, None, time]


def test_times_of_expiry_at_the_ends_of_the_range(cartwheel: Client, key: str) -> None:
    bucket = cartwheel.bucket("default")
    bucket.put(key, b"past", expires_at=datetime.fromtimestamp(0, timezone.utc))
    bucket.put(key, b"far", ttl=10**15)
    [far] = bucket.get(key).siblings
    assert (far.value, far.expires_at) == (b"far", datetime.max.replace(tzinfo=timezone.utc))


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
    assert cart.add("tea", "milk", "tea") == 2
    with pytest.raises(SetFull):
        cart.add("eggs", "jam")
    assert "eggs" not in cart
    assert (cart.add("tea", "eggs"), cart.add("tea")) == (1, 0)
    assert "tea" in cart
    assert (cart.remove("tea", "jam"), cart.remove("tea")) == (1, 0)
    assert cart.elements() == ["eggs", "milk"]
    hits = client.bucket("py-counters", codec=TEXT).counter(key)
    assert hits.get() == 0
    assert (hits.add(7), hits.add(-9), hits.get()) == (7, -2, -2)
    assert client.bucket("py-counters").delete(key)
    assert hits.add() == 1
    assert client.bucket("py-sets").delete(key).found == 2
    assert cart.elements() == []
    with pytest.raises(WrongType):
        client.bucket("default").counter(key).add()


def test_a_delete_of_a_counter_takes_the_increments_that_were_read(
    endpoints: Any, key: str
) -> None:
    with Client(endpoints, **PATIENT) as client:
        bucket = client.bucket("py-counters")
        bucket.counter(key).add(5)
        context = bucket.get(key).context
        bucket.counter(key).add(2)
        bucket.delete(key, context)
        assert bucket.counter(key).get() == 2


def test_a_remove_reads_once_and_repeats_only_its_delete(fake: Fake, connect: Connect) -> None:
    node = fake(found(b"x", context=b"adds"), hang_up, stored)
    connect(node.endpoint).bucket("b").set("k").remove(b"x", w=3, strict=True)
    get, delete, retry = node.requests
    assert get.body[2:] == [b"", [0, 3, 0, 0, 0, False, True, False], {"Elements": [b"x"]}]
    assert (delete.kind, delete.body[2]) == (messages.DELETE, b"adds")
    assert delete.body[4] == [0, 3, 0, 0, 0, False, True, False]
    assert (delete.flags, retry.flags, retry.body) == (frames.REQUEST, frames.REPEATED, delete.body)


def test_a_remove_writes_nothing_unless_it_finds_the_element(fake: Fake, connect: Connect) -> None:
    node = fake(found(), hang_up)
    cart = connect(node.endpoint, retries=0).bucket("b").set("k")
    cart.remove(b"x")
    with pytest.raises(Unavailable):
        cart.remove(b"x")
    assert [request.kind for request in node.requests] == [messages.GET] * 2


def test_the_asyncio_methods(fake: Fake) -> None:
    pages = [reply([[], [], b"more", []]), reply([[b"a", b"gone"], [], b"", []])]
    batch = reply([[{"Ok": [[[b"1", None]], b"read"]}, {"Ok": [[], b""]}]])
    remove = [found(b"y"), stored]
    node = fake(stored, *remove, found(b"x"), stored, found(b"-2"), *pages, *pages, batch)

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
    puts = [request.body[2::4] for request in node.requests if request.kind == 17]
    assert puts == [[{"Add": [b"x"]}, "Never"], [{"Increment": -2}, {"After": 1}]]
    assert node.requests[2].kind == messages.DELETE
    assert node.requests[7].body[6] == b"more"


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
        *({"ttl": ttl} for ttl in (0, float("nan"), "30", "0s", "1h 30", "-1s", True)),
        *({"expires_at": time} for time in (datetime(2200, 1, 1), 1_800_000_000)),
        {"if_absent": True, "if_unchanged": True},
    ],
)
def test_wrong_terms_are_refused_before_a_request(options: Any) -> None:
    with Client("localhost:1") as client, pytest.raises(ValueError, match=r"ttl|expires|absent"):
        client.bucket("b").put("k", b"", **options)
