"""The change feed: in both clients, over HTTP, and on the command line."""

import asyncio
import contextlib
import http.client
import json
import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any

import pytest
from fake_node import FakeNode, ignore, refuse, reply
from support import PASSWORD, PATIENCE, PATIENT, Connect, eventually

from cartwheel_client import (
    JSON,
    AsyncClient,
    BadValue,
    Bucket,
    Changes,
    Client,
    Forbidden,
    NoFeed,
    PutItem,
    StaleCursor,
    TimedOut,
    Tls,
    Unavailable,
)
from cartwheel_client._core.messages import DELETE, PUT, WATCH
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]

HEARTBEAT = reply([[], b"cursor", True])


@pytest.fixture
def name() -> str:
    return f"feed-{secrets.token_hex(4)}"


@pytest.fixture
def bucket(cartwheel_cluster: LocalCluster, name: str) -> Iterator[Bucket[bytes]]:
    with Client(cartwheel_cluster.endpoints, **PATIENT) as client:
        yield client.create_bucket(name, feed=True)


def catch_up(watch: Iterator[Changes[bytes]]) -> dict[bytes, bytes | None]:
    states: dict[bytes, bytes | None] = {}
    for batch in watch:
        states |= {event.key: event.object.value() for event in batch.events}
        if batch.is_caught_up:
            break
    return states


def test_a_prefix_misses_no_write_between_polls(bucket: Bucket[bytes]) -> None:
    watch = bucket.watch(prefix="m/", heartbeat=0, limit=1)
    for value in (b"1", b"2", b"3"):
        for key in ("a", "m", "m/", "m/1", "m0", "z"):
            bucket.replace(key, value)
        assert catch_up(watch) == {b"m/": value, b"m/1": value}
    bucket.delete("m/1")
    assert catch_up(watch)[b"m/1"] is None


def test_shares_divide_the_keys(bucket: Bucket[bytes]) -> None:
    keys = [b"%02d" % number for number in range(40)]
    bucket.put_many(PutItem(key, b"") for key in keys)
    shares = [catch_up(bucket.watch(share=(index, 3), heartbeat=0)) for index in range(3)]
    assert sorted(key for share in shares for key in share) == keys


def test_refusals_have_their_own_errors(cartwheel: Client, bucket: Bucket[bytes]) -> None:
    with pytest.raises(NoFeed):
        next(cartwheel.bucket("default").watch())
    with pytest.raises(StaleCursor):
        next(bucket.watch(prefix="b", cursor=next(bucket.watch(prefix="a")).cursor))


def test_an_async_watch_survives_a_cancellation_and_a_bad_value(
    cartwheel_cluster: LocalCluster, bucket: Bucket[bytes], name: str
) -> None:
    async def follow() -> None:
        async with AsyncClient(cartwheel_cluster.endpoints, **PATIENT) as client:
            watch = client.bucket(name, JSON).watch(key="k", from_now=True)
            await anext(watch)
            with contextlib.suppress(asyncio.TimeoutError):
                await asyncio.wait_for(anext(watch), 0.05)
            bucket.put("k", b"no JSON")
            events = (event async for batch in watch for event in batch.events)
            event = await anext(events)
            with pytest.raises(BadValue):
                event.object.value()

    asyncio.run(asyncio.wait_for(follow(), PATIENCE))


def test_a_missing_heartbeat_moves_the_cursor_to_another_node(fake: Fake, connect: Connect) -> None:
    silent, other = fake(ignore), fake(HEARTBEAT)
    client = connect([silent.endpoint, other.endpoint], attempt_timeout=0.2)
    watch = client.bucket("b").watch(heartbeat=0.05, cursor=b"cursor")
    eventually(lambda: next(watch) and silent.requests)
    assert {request.body[1] for request in other.requests} == {b"cursor"}


def test_a_watch_retries_for_its_outage_max(fake: Fake) -> None:
    down = refuse("RetryElsewhere", "NotServing", 1, "it stops")
    with Client(fake(down, HEARTBEAT, down, HEARTBEAT).endpoint, retries=0, **PATIENT) as client:
        assert next(client.bucket("b").watch()).is_caught_up
        impatient = client.bucket("b").watch(outage_max=0)
        with pytest.raises(Unavailable):
            next(impatient)
        assert next(impatient).is_caught_up


def test_a_long_poll_and_other_requests_do_not_disturb_each_other(
    fake: Fake, connect: Connect
) -> None:
    node = fake(ignore)
    bucket = connect(node.endpoint, attempt_timeout=0.5).bucket("b")
    with ThreadPoolExecutor() as threads:
        poll = threads.submit(next, bucket.watch(heartbeat=10, outage_max=0))
        eventually(lambda: node.requests)
        assert not wait([poll], 0.6).done
        with pytest.raises(TimedOut):
            bucket.get("k", timeout=0.02)
        node.script = [reply([[], b""])]
        assert not bucket.get("k")
        HEARTBEAT(node.requests[0])
        assert poll.result().is_caught_up


def test_a_waiter_for_a_lock_tries_again_at_the_event_of_the_release(
    fake: Fake, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cartwheel_client._core.claim._WATCHED_PAUSE", PATIENCE)
    taken = refuse("Conflict", "ConditionFailed", True, 8, b"another holder")
    events = [reply([[[b"k", kind, [[], b""]]], b"c", True]) for kind in ("put", "put", "delete")]
    node = fake(taken, *events, reply([b"", None, 0, None, 9]))
    with Client(node.endpoint, **PATIENT) as client, client.bucket("b").lock("k", lease=PATIENCE):
        pass
    assert [request.kind for request in node.requests] == [PUT, WATCH, WATCH, WATCH, PUT, DELETE]


def test_a_revoked_role_ends_a_watch(secure_node: LocalCluster) -> None:
    secure_node.create_bucket("news", "--feed")
    secure_node.run("user", "add", "reader", "--role=read", "--bucket=news", stdin=PASSWORD)
    tls = Tls.from_directory(secure_node.directory / "ca-only")
    client = Client(secure_node.endpoints, tls=tls, user="reader", password=PASSWORD, **PATIENT)
    with ThreadPoolExecutor() as threads, client:
        watch = client.bucket("news").watch(heartbeat=50)
        catch_up(watch)
        ended = threads.submit(lambda: any(batch.events for batch in watch))
        secure_node.run("user", "revoke", "reader", "--bucket=news")
        secure_node.run("put", "news", "secret", "value")
        assert isinstance(ended.exception(PATIENCE), Forbidden)


@contextlib.contextmanager
def http_get(url: str, path: str, last_id: str = "") -> Iterator[http.client.HTTPResponse]:
    connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=PATIENCE)
    with contextlib.closing(connection):
        connection.request("GET", path, headers={"Last-Event-ID": last_id} if last_id else {})
        yield connection.getresponse()


def messages(stream: http.client.HTTPResponse) -> Iterator[dict[str, Any]]:
    """The fields of each server-sent event, together with the fields of its data."""
    fields: dict[str, str] = {}
    for line in stream:
        name, _, text = line.decode().strip().partition(": ")
        fields[name] = text
        if not name:
            yield fields | json.loads(fields["data"])
            fields = {}


def test_a_stream_resumes_at_another_node_and_ends_at_a_truncation(
    cartwheel_cluster: LocalCluster, bucket: Bucket[bytes], name: str
) -> None:
    (first, second, _), path = cartwheel_cluster.http_urls, f"/v1/buckets/{name}"
    bucket.put("old", b"", w="all")
    with http_get(first, f"{path}/events") as stream:
        last_id = next(batch["id"] for batch in messages(stream) if batch["is_caught_up"])
    bucket.put("new", b"", w="all")
    with http_get(second, f"{path}/events", last_id) as stream:
        assert [event["key"] for event in next(messages(stream))["events"]] == ["new"]
        cartwheel_cluster.run("bucket", "truncate", name, "--yes")
        *_, last = messages(stream)
        assert (last["event"], last["status"]) == ("problem", 410)
    for route in ("events", "changes"):
        with http_get(second, f"{path}/{route}?cursor={last_id}") as response:
            assert response.status == 410


def test_the_command_resumes_from_its_cursor_file(
    cartwheel_cluster: LocalCluster, bucket: Bucket[bytes], name: str, tmp_path: Path
) -> None:
    def lines() -> set[str]:
        flags = "--once", f"--cursor-file={tmp_path / 'cursor'}", "--timeout=30000"
        return set(cartwheel_cluster.run("watch", name, *flags).splitlines())

    bucket.put_many([PutItem("a", b"1"), PutItem("b", b"2")], w="all")
    assert lines() == {"put\ta\t1", "put\tb\t2"}
    bucket.delete("a", w="all")
    assert lines() == {"delete\ta"}
    assert lines() == set()
