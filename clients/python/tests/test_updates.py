"""The operations that read and then write, and the creation of buckets."""

import asyncio
import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from typing import Any

import pytest
from fake_node import Action, FakeNode, Received, found, hang_up, refuse, reply, stored
from support import PATIENT, Connect, eventually

import cartwheel_client as cw
from cartwheel_client._core.messages import BUCKET_LIST, DELETE, GET, PUT
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]

CHANGED = refuse("Conflict", "ConditionFailed", True)


@pytest.fixture(params=["siblings", "lww"])
def bucket(request: pytest.FixtureRequest, cartwheel: cw.Client) -> cw.Bucket[Any]:
    return cartwheel.create_bucket(f"plain-{request.param}", cw.JSON, conflict=request.param)


def expiry(bucket: cw.Bucket[Any], key: str) -> Any:
    [only] = bucket.get(key).siblings
    return only.expires_at


def test_101_replaces_leave_one_value_and_a_delete_none(bucket: cw.Bucket[Any], key: str) -> None:
    for number in reversed(range(101)):
        bucket.replace(key, number)
    assert bucket.get(key).values == [0]
    assert bucket.get(key)
    assert bucket.delete(key)
    assert not bucket.get(key)
    assert not bucket.delete(key)
    assert not bucket.delete(f"{key} never written")


def test_replace_and_delete_take_siblings_that_the_codec_refuses(
    cartwheel: cw.Client, key: str
) -> None:
    raw, bucket = cartwheel.bucket("default"), cartwheel.bucket("default", cw.JSON)
    raw.put_many([cw.PutItem(key, b"{"), cw.PutItem(key, b"[")])
    bucket.replace(key, 1, metadata={"by": "ada"})
    assert bucket.get(key).siblings == [cw.Sibling(1, "application/json", [("by", "ada")])]
    raw.put(key, b"{")
    assert bucket.delete(key).found == 2
    assert bucket.delete(key, bucket.put(key, 1).context).found == 1


def test_120_conditional_updates_from_six_threads_end_at_120(
    bucket: cw.Bucket[Any], key: str
) -> None:
    def count(_: int) -> Any:
        return bucket.update(key, lambda n: (n or 0) + 1, conditional=True).value

    with ThreadPoolExecutor(6) as threads:
        assert sorted(threads.map(count, range(120))) == list(range(1, 121))
    assert bucket.get(key).values == [120]


def test_update_keeps_a_short_expiry(bucket: cw.Bucket[Any], key: str) -> None:
    bucket.replace(key, 1, ttl="2s")
    # On a busy machine the value may expire before the update reads it.
    if bucket.update(key, lambda n: n and n + 1).value:
        eventually(lambda: not bucket.get(key))


def test_update_keeps_the_latest_expiry_unless_it_has_its_own(
    cartwheel: cw.Client, key: str
) -> None:
    bucket = cartwheel.create_bucket("expiring", cw.JSON, ttl="1h")
    late = datetime(2200, 1, 1, tzinfo=timezone.utc)
    bucket.update(key, lambda _: 1)
    assert expiry(bucket, key) < datetime.now(timezone.utc) + timedelta(hours=2)
    bucket.put(key, 2, expires_at=late)
    with pytest.raises(cw.Conflict):
        bucket.update(key, lambda n: n)
    bucket.update(key, lambda n: n, resolve=max)
    assert expiry(bucket, key) == late
    bucket.put(key, 3, ttl="never")
    bucket.update(key, lambda n: n, resolve=max)
    assert expiry(bucket, key) is None
    bucket.update(key, lambda n: n, ttl="1d")
    assert expiry(bucket, key) < late


def test_expire_and_persist_change_only_the_expiry(bucket: cw.Bucket[Any], key: str) -> None:
    assert not bucket.expire(key, "1h")
    bucket.replace(key, 1, content_type="a/b", metadata={"by": "ada"})
    assert bucket.expire(key, "1h")
    assert expiry(bucket, key) > datetime.now(timezone.utc) + timedelta(minutes=50)
    assert bucket.persist(key)
    assert bucket.get(key).siblings == [cw.Sibling(1, "a/b", [("by", "ada")], None)]
    assert bucket.expire(key, "1ms")
    eventually(lambda: not bucket.get(key))
    assert not bucket.persist(key)


def test_expire_refuses_siblings_and_counters(cartwheel: cw.Client, key: str) -> None:
    bucket = cartwheel.bucket("default")
    bucket.put_many([cw.PutItem(key, b"a"), cw.PutItem(key, b"b")])
    with pytest.raises(cw.Conflict, match="2 siblings"):
        bucket.expire(key, "1h")
    counters = cartwheel.create_bucket("plain-counters", type="counter")
    counters.counter(key).add()
    with pytest.raises(cw.WrongType):
        counters.expire(key, "1h")


def test_no_concurrent_refresh_undoes_a_logout(bucket: cw.Bucket[Any], key: str) -> None:
    with ThreadPoolExecutor(3) as threads:
        for _ in range(30):
            bucket.replace(key, "ada")
            refreshes = [threads.submit(bucket.expire, key, "30m") for _ in range(3)]
            assert bucket.delete(key, if_unchanged=True)
            for refresh in refreshes:
                refresh.result()
            assert not bucket.get(key)


def test_replace_writes_with_the_context_that_it_has_read(connect: Connect, fake: Fake) -> None:
    node = fake(found(b""), stored)
    connect(node.endpoint).bucket("b").replace("k", b"v")
    get, put = (request.body for request in node.requests)
    assert (get[3][7], get[4], put[2]) == (True, "Head", {"Store": [b"v", None, b"read", None]})


def test_a_delete_starts_over_unless_it_is_in_doubt(connect: Connect, fake: Fake) -> None:
    node = fake(found(b""), CHANGED, found(b""), hang_up, CHANGED)
    bucket = connect(node.endpoint).bucket("b")
    with pytest.raises(cw.OutcomeUnknown):
        bucket.delete("k", if_unchanged=True)
    assert [request.kind for request in node.requests] == [GET, DELETE, GET, DELETE, DELETE]
    with pytest.raises(ValueError, match="needs a context"):
        bucket.delete("k", request_id="logout")


def test_a_conditional_update_ends_with_its_timeout(connect: Connect, fake: Fake) -> None:
    def always_changed(request: Received) -> None:
        (CHANGED if request.kind == PUT else found(b"a"))(request)

    bucket = connect(fake(always_changed).endpoint).bucket("b")
    # A busy machine may use up the timeout in a request.
    with pytest.raises((cw.ConditionFailed, cw.Unavailable, cw.OutcomeUnknown)):
        bucket.update("k", lambda _: b"b", conditional=True, timeout="300ms")


def test_an_inactive_version_has_its_own_error(connect: Connect, fake: Fake) -> None:
    node = fake(refuse("NotAllowed", "VersionInactive", "a feature", 2, 1))
    with pytest.raises(cw.VersionInactive):
        connect(node.endpoint).bucket("b").put("k", b"v")


@pytest.mark.parametrize(
    "policy",
    [{}, {"type": "set"}, {"n": 1, "ttl": "1h30m"}, {"conflict": "lww", "durability": "buffered"}],
)
def test_a_bucket_has_the_defaults_of_the_command_line(
    cartwheel: cw.Client, cartwheel_cluster: LocalCluster, policy: Any
) -> None:
    name = "-".join(["created", *policy])
    cartwheel.create_bucket(name, **policy)
    cartwheel.create_bucket(name, **policy)
    cartwheel_cluster.create_bucket(name, *(f"--{key}={value}" for key, value in policy.items()))
    with pytest.raises(cw.BucketExists):
        cartwheel.create_bucket(name, ordered=True)


def test_bucket_exists_names_the_settings_that_differ(
    connect: Connect, cartwheel_cluster: LocalCluster
) -> None:
    cartwheel_cluster.create_bucket("differing", "--ttl=30m", "--keyspace=own", "-w", "3")
    client = connect(cartwheel_cluster.endpoints)
    with pytest.raises(cw.BucketExists) as exists:
        client.create_bucket("differing", type="set", keyspace="own", w="all", partitioned=True)
    assert set(re.findall(r"(\w+) is (\w+), requested (\w+)", str(exists.value))) == {
        ("type", "bytes", "set"),
        ("siblings_max", "100", "1000"),
        ("ttl", "1800s", "never"),
        ("partitioned", "False", "True"),
    }


@pytest.mark.parametrize(
    "listing",
    [hang_up, reply([]), reply([7]), refuse("NotAllowed", "Forbidden")],
    ids=["lost", "without the bucket", "malformed", "refused"],
)
def test_bucket_exists_is_raised_even_without_the_list_of_buckets(
    connect: Connect, fake: Fake, listing: Action
) -> None:
    node = fake(refuse("Conflict", "BucketExists", "b"), listing)
    with pytest.raises(cw.BucketExists):
        connect(node.endpoint).create_bucket("b")
    assert node.requests[-1].kind == BUCKET_LIST


def test_a_new_set_holds_1000_elements(cartwheel: cw.Client) -> None:
    numbers = cartwheel.create_bucket("thousand", cw.JSON, type="set", w="all").set("numbers")
    assert sum(numbers.add(*range(n, n + 250)) for n in range(0, 1000, 250)) == 1000
    with pytest.raises(cw.SetFull):
        numbers.add(1000)
    for count in (0, 257):
        with pytest.raises(cw.InvalidRequest):
            numbers.add(*range(count))
        with pytest.raises(cw.InvalidRequest):
            numbers.remove(*range(count))
    assert numbers.remove(*range(256)) == 256
    assert len(numbers.elements()) == 744


def test_the_asyncio_methods(cartwheel_cluster: LocalCluster) -> None:
    async def main() -> None:
        url = f"cartwheel://{','.join(cartwheel_cluster.endpoints)}"
        async with cw.AsyncClient.from_url(url, **PATIENT) as client:
            bucket = await client.create_bucket("async", cw.JSON)
            await bucket.replace("k", 1)
            updates = [bucket.update("k", lambda n: (n or 0) + 1, conditional=True) for _ in "abc"]
            await asyncio.gather(*updates)
            assert (await bucket.expire("k", "1h"), await bucket.persist("k")) == (True, True)
            assert (await bucket.get("k")).values == [4]
            assert await bucket.delete("k")
            cart = (await client.create_bucket("async-sets", type="set")).set("k")
            assert (await cart.add(b"a", b"b"), await cart.remove(b"b", b"c")) == (2, 1)
            assert (await cart.contains(b"a"), await cart.contains(b"b")) == (True, False)
            hits = await client.create_bucket("async-counters", type="counter")
            assert await hits.counter("k").add(3) == 3

    asyncio.run(main())
