"""Maps."""

import asyncio
import json
from collections.abc import Callable
from typing import Any

import pytest
from fake_node import TIME_MS, FakeNode, found, hang_up, refuse, reply, stored
from support import PATIENT, Connect

from cartwheel_client import (
    TEXT,
    AsyncClient,
    BadValue,
    BucketExists,
    Client,
    Codec,
    OutcomeUnknown,
    SetFull,
    WrongType,
)
from cartwheel_client._core import frames, hedge_safety, messages
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]


@pytest.fixture(scope="module")
def endpoints(cartwheel_cluster: LocalCluster) -> Any:
    options = ["--type=map", "--siblings-max=3", "--partitioned", "--feed"]
    cartwheel_cluster.create_bucket("py-maps", *options)
    return cartwheel_cluster.endpoints


def fields(*triples: tuple[str, str, bytes]) -> Any:
    siblings = [[value, ["", [[field_type, name]]]] for field_type, name, value in triples]
    return reply([siblings, b"read", None, False])


def test_fields_are_set_incremented_and_removed(endpoints: Any, connect: Connect, key: str) -> None:
    bucket = connect(endpoints).bucket("py-maps")
    cart = bucket.map(f"{key}/")
    assert cart.get() == {}
    assert cart.update(set={"note": b"ring"}, increment={"milk": 2}).total == 2
    assert cart.get() == {"milk": 2, "note": b"ring"}
    assert cart.update(increment={"milk": 1, "eggs": 6}).total is None
    with pytest.raises(SetFull):
        cart.increment("tea")
    with pytest.raises(WrongType):
        cart.set("milk", b"none")
    updated = cart.update(remove=["milk", "jam"], set={"milk": b"none"})
    assert (updated.found, cart.increment("eggs", -2)) == (1, 4)
    assert (cart.remove("note", "jam"), cart.remove("note")) == (1, 0)
    assert cart.get() == {"eggs": 4, "milk": b"none"}
    assert bucket.delete(f"{key}/").found == 2
    assert cart.get() == {}


def test_a_removal_takes_only_the_increments_that_were_read(endpoints: Any, key: str) -> None:
    with Client(endpoints, **PATIENT) as client:
        bucket = client.bucket("py-maps")
        cart = bucket.map(f"{key}/")
        cart.increment("milk", 5)
        seen = cart.get()
        cart.increment("milk", 2)
        bucket.delete(f"{key}/", seen.context)
        assert cart.get() == {"milk": 2}


def test_each_field_has_its_own_expiry(endpoints: Any) -> None:
    with Client(endpoints, **PATIENT) as client:
        bucket = client.bucket("py-maps")
        bucket.map("expiry/").update(set={"a": b""}, increment={"b": 1}, ttl="1h")
        bucket.map("expiry/").increment("c")
        expires = [one.expires_at is not None for one in bucket.get("expiry/").siblings]
        assert expires == [True, True, False]


def test_a_call_with_the_same_request_id_leaves_later_updates(endpoints: Any) -> None:
    with Client(endpoints, **PATIENT) as client:
        cart = client.bucket("py-maps", TEXT).map("repeated/")
        for quantity in (1, 2):
            cart.update(remove=["milk"], request_id="alone")
            cart.update(remove=["eggs"], set={"note": "first"}, request_id="with a value")
            cart.update(set={"note": "later"} if quantity == 1 else {}, increment={"milk": 1})
            assert cart.increment("eggs") == quantity
        assert cart.get() == {"eggs": 2, "milk": 2, "note": "later"}


def test_queries_watches_and_mirrors_have_the_fields(endpoints: Any) -> None:
    wanted = {"milk": 2, "note": "ring"}
    with Client(endpoints, **PATIENT) as client:
        bucket = client.bucket("py-maps", TEXT)
        bucket.map("ada/1").update(set={"note": "ring"}, increment={"milk": 2})
        assert [item.object.fields() for item in bucket.query("ada")] == [wanted]
        batch = next(batch for batch in bucket.watch(key="ada/1") if batch.events)
        assert batch.events[0].object.fields() == wanted
        with bucket.mirror(prefix="ada/") as mirror:
            assert (mirror.get_fields("ada/1"), mirror.get_fields("ada/2")) == (wanted, {})


def test_a_bucket_of_maps_is_created_and_listed(cartwheel_cluster: LocalCluster) -> None:
    cartwheel_cluster.create_bucket("py-maps-too", "--type=map")
    with Client(cartwheel_cluster.endpoints, **PATIENT) as client:
        client.create_bucket("py-maps-too", type="map")
        with pytest.raises(BucketExists, match="type is map, requested set"):
            client.create_bucket("py-maps-too", type="set")


def test_a_name_with_both_types_shows_both(fake: Fake, connect: Connect) -> None:
    node = fake(fields(("value", "a", b"x"), ("counter", "a", b"-2"), ("counter", "b", b"1")))
    got = connect(node.endpoint).bucket("b", TEXT).map("k").get()
    assert json.dumps(got) == '{"a": ["x", -2], "b": 1}'
    assert (got.value_fields, got.counter_fields) == ({"a": "x"}, {"a": -2, "b": 1})


def test_the_codec_applies_only_to_values(fake: Fake, connect: Connect) -> None:
    codec = Codec({True: b"yes"}.__getitem__, {b"yes": True}.__getitem__)
    good, bad = (fields(("value", "a", value), ("counter", "b", b"1")) for value in (b"yes", b"1"))
    cart = connect(fake(good, bad, found(b"yes")).endpoint).bucket("b", codec).map("k")
    assert cart.get() == {"a": True, "b": 1}
    with pytest.raises(BadValue):
        cart.get()
    with pytest.raises(WrongType, match="no map"):
        cart.get()


def test_an_outranked_update_is_final_and_keeps_its_removal(fake: Fake, connect: Connect) -> None:
    outranked = refuse("OutcomeUnknown", "Outranked", b"other", TIME_MS)
    node = fake(found(b"x"), outranked, stored)
    connect(node.endpoint).bucket("b").map("k").update(remove=["a"], set={"b": b"1"})
    get, first, final = (request.body for request in node.requests)
    assert get[4] == {"Elements": [b"a"]}
    assert first[2] == {"UpdateMap": [[["b", b"1"]], [], b"read"]}
    assert (final[:5], final[5]) == (first[:5], [first[5][0], True])


def test_an_increment_in_doubt_is_not_applied_again(fake: Fake, connect: Connect) -> None:
    node = fake(hang_up, refuse("OutcomeUnknown", "IncrementInDoubt"))
    with pytest.raises(OutcomeUnknown):
        connect(node.endpoint).bucket("b").map("k").increment("a")
    assert [request.flags for request in node.requests] == [frames.REQUEST, frames.REPEATED]


def test_only_an_update_without_increments_is_hedged() -> None:
    def may_hedge(*increments: tuple[str, int]) -> bool:
        operation = {"UpdateMap": ([("a", b"")], increments, b"")}
        body = messages.pack(("b", b"k", operation, b"", (), (1, False), None))
        return hedge_safety.may_hedge(messages.PUT, body, ())

    assert may_hedge()
    assert not may_hedge(("b", 1))


def test_a_request_id_depends_on_the_changes_but_not_on_the_read(fake: Fake) -> None:
    def sent(context: bytes, **changes: Any) -> tuple[int, bytes]:
        node = fake(found(context=context), stored)
        with Client(node.endpoint, hedging=False, **PATIENT) as client:
            client.bucket("b").map("k").update(request_id="id", **changes)
        write = node.requests[1]
        assert write.flags == frames.REPEATED
        return write.kind, write.body[3]

    alone, with_value = sent(b"1", remove=["a", "b"]), sent(b"1", remove=["a"], set={"c": b"1"})
    assert (alone[0], with_value[0]) == (messages.DELETE, messages.PUT)
    assert sent(b"2", remove=["b", "a"]) == alone != sent(b"1", remove=["a"])
    assert sent(b"2", remove=["a"], set={"c": b"1"}) == with_value
    assert sent(b"1", remove=["a"], set={"c": b"2"}) != with_value


def test_the_asyncio_methods(fake: Fake) -> None:
    node = fake(stored, stored, found(), fields(("counter", "a", b"7")))

    async def use() -> None:
        async with AsyncClient(node.endpoint, hedging=False, **PATIENT) as client:
            cart = client.bucket("b").map("k")
            await cart.set("b", b"1")
            assert (await cart.increment("a"), await cart.remove("b")) == (7, 0)
            assert await cart.get() == {"a": 7}

    asyncio.run(use())
    kinds = [request.kind for request in node.requests]
    assert kinds == [messages.PUT, messages.PUT, messages.GET, messages.GET]


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({}, ValueError),
        ({"increment": {"a": 1}, "request_id": "id"}, ValueError),
        ({"increment": {"a": 2**63}}, ValueError),
        ({"remove": "milk"}, TypeError),
        ({"set": {b"a": b""}}, TypeError),
    ],
)
def test_a_wrong_update_is_refused_before_a_request(changes: Any, error: type[Exception]) -> None:
    with Client("localhost:1") as client, pytest.raises(error):
        client.bucket("b").map("k").update(**changes)
