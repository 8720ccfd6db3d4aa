"""The interface, against real nodes."""

import asyncio
from typing import Any

import pytest
from support import PATIENT, Connect

import cartwheel_client as cw
from cartwheel_client.testing import LocalCluster


@pytest.fixture
def client(connect: Connect, cartwheel_cluster: LocalCluster) -> cw.Client:
    return connect(cartwheel_cluster.endpoints)


def test_a_conflict_is_not_mistaken_for_absence(client: cw.Client, key: str) -> None:
    bucket = client.bucket("default", cw.TEXT)
    assert bucket.get(key).value() is None
    bucket.put(key, "milk")
    assert bucket.get(key).value() == "milk"
    bucket.put(key, "eggs")
    with pytest.raises(cw.Conflict) as conflict:
        bucket.get(key).value()
    assert sorted(conflict.value.values) == ["eggs", "milk"]
    bucket.delete(key, conflict.value.context)
    assert bucket.get(key).value() is None


def test_update_resolves_only_siblings(client: cw.Client, key: str) -> None:
    bucket = client.bucket("default", cw.JSON)
    assert bucket.update(key, lambda n: [n]).value == [None]
    bucket.update(key, lambda _: 3)
    bucket.put(key, 7)
    updated = bucket.update(key, lambda n: (n or 0) + 1, resolve=max)
    assert bucket.get(key, context=updated.context).values == [8]


def test_update_handles_too_many_siblings(
    client: cw.Client, cartwheel: cw.Client, cartwheel_cluster: LocalCluster, key: str
) -> None:
    cartwheel_cluster.create_bucket("few", "--siblings-max=2", "-w", "3")
    bucket, others = client.bucket("few", cw.JSON), [10, 20]

    def change(number: Any) -> Any:
        while others:
            cartwheel.bucket("few", cw.JSON).put(key, others.pop())
        return (number or 0) + 1

    assert bucket.update(key, change, resolve=sum).value == 31
    assert bucket.get(key).values == [31]


def test_attributes_and_binary_keys(client: cw.Client, key: str) -> None:
    bucket, name = client.bucket("default"), b"\xff\x00" + key.encode()
    bucket.put(name, b"", content_type="image/png", metadata={"von": "Jürgen"})
    assert bucket.get(name).siblings == [cw.Sibling(b"", "image/png", [("von", "Jürgen")])]


def test_a_value_that_the_codec_refuses_can_be_replaced(client: cw.Client, key: str) -> None:
    client.bucket("default").put(key, b"{")
    bucket = client.bucket("default", cw.JSON)
    with pytest.raises(cw.BadValue) as bad:
        bucket.get(key)
    bucket.put(key, {}, context=bad.value.context)
    assert bucket.get(key).siblings == [cw.Sibling({}, "application/json", [])]


@pytest.mark.parametrize("level", [1, "one", "quorum", "all", "local", "each"])
def test_quorums_by_name(cartwheel: cw.Client, key: str, level: cw.Quorum) -> None:
    bucket = cartwheel.bucket("default")
    written = bucket.put(key, b"v", w=level)
    assert bucket.get(key, r=level, context=written.context).value() == b"v"


def test_mistakes_have_their_own_errors(client: cw.Client, key: str) -> None:
    bucket = client.bucket("default")
    with pytest.raises(cw.UnknownBucket):
        client.bucket("missing").get(key)
    with pytest.raises(cw.BadContext):
        bucket.put(key, b"v", context=b"invented")
    with pytest.raises(cw.ContextRequired):
        bucket.delete(key, b"")
    with pytest.raises(cw.InvalidRequest):
        bucket.get(key, r=4)
    with pytest.raises(ValueError, match="most"):
        bucket.get(key, r="most")  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="unexpected options"):
        bucket.get(key, w=1)  # type: ignore[call-arg]
    with pytest.raises(TypeError, match="codec"):
        bucket.put(key, "text")  # type: ignore[arg-type]


def test_the_port_for_nodes_names_the_port_for_clients(
    connect: Connect, cartwheel_cluster: LocalCluster
) -> None:
    endpoint = cartwheel_cluster.endpoints[0]
    host, _, port = endpoint.rpartition(":")
    with pytest.raises(cw.Error, match=f"port is for nodes.*{endpoint}"):
        connect(f"{host}:{int(port) + 1}", retries=0).bucket("default").get("k")


def test_a_write_with_a_request_id_is_applied_once(client: cw.Client, key: str) -> None:
    bucket = client.bucket("default")
    for _ in range(4):
        bucket.put(key, b"v", request_id="order 7")
    assert bucket.get(key).values == [b"v"]


def test_the_last_writer_wins(client: cw.Client, cartwheel_cluster: LocalCluster, key: str) -> None:
    cartwheel_cluster.create_bucket("lww", "--conflict=lww")
    bucket = client.bucket("lww")
    bucket.put(key, b"old")
    # A wrong estimate of the time, as after the machine was suspended.
    client._exchange.clock.correct(1)
    bucket.put(key, b"new")
    assert bucket.get(key).values == [b"new"]
    bucket.delete(key, b"")
    assert bucket.get(key).values == []


def test_batches_and_listings_span_frames(cartwheel: cw.Client, cartwheel_bucket: str) -> None:
    bucket, keys = cartwheel.bucket(cartwheel_bucket), [b"%d" % n for n in range(1100)]
    written = bucket.put_many(cw.PutItem(key, key) for key in keys)
    assert [found.value() for found in bucket.get_many(keys)] == keys
    assert sorted(bucket.keys()) == sorted(keys)
    bucket.delete_many([(keys[1050], written[1050].context)])
    assert [found.values for found in bucket.get_many(keys[1049:1051])] == [[b"1049"], []]
    assert bucket.get_many([]) == []


def test_batches_larger_than_a_frame_in_bytes(client: cw.Client, key: str) -> None:
    bucket, value = client.bucket("default"), bytes(1_000_000)
    bucket.put_many(cw.PutItem(f"{key}/{n}", value) for n in range(11))
    found = bucket.get_many(f"{key}/{n}" for n in range(11))
    assert [one.value() == value for one in found] == [True] * 11


def test_following_the_layout_finds_the_owners(
    connect: Connect, cartwheel_cluster: LocalCluster
) -> None:
    cartwheel_cluster.create_bucket("single", "--n=1")
    client = connect(cartwheel_cluster.endpoints[0], follow_layout=True)
    bucket = client.bucket("single")
    bucket.get("connects")
    owners = {client._follower.owners("single", b"%d" % n)[0]: b"%d" % n for n in range(50)}
    assert sorted(owners) == sorted(cartwheel_cluster.endpoints)
    for endpoint, key in owners.items():
        with pytest.raises(cw.BadContext) as refused:
            bucket.get(key, context=b"shows the endpoint in its error")
        assert refused.value.attempts[0].endpoint == endpoint


def test_the_asyncio_interface(cartwheel_cluster: LocalCluster, cartwheel_bucket: str) -> None:
    async def main() -> None:
        async with cw.AsyncClient(cartwheel_cluster.endpoints, **PATIENT) as client:
            bucket = client.bucket(cartwheel_bucket, cw.JSON)
            await bucket.put("a", 1)
            b, c = await bucket.put_many([cw.PutItem("b", 2), cw.PutItem("c", 3)])
            await bucket.update("a", lambda n: (n or 0) + 10)
            assert sorted([key async for key in bucket.keys()]) == [b"a", b"b", b"c"]  # noqa: SIM118
            await bucket.delete("b", b.context)
            await bucket.delete_many([("c", c.context)])
            assert [one.values for one in await bucket.get_many(["a", "b", "c"])] == [[11], [], []]
        with pytest.raises(RuntimeError, match="closed"):
            await bucket.get("a")

    asyncio.run(main())
