"""The mirrored dictionary of both clients."""

import asyncio
import contextlib
import queue
import secrets
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from fake_node import Action, FakeNode, Received, refuse, reply
from support import PATIENCE, PATIENT, eventually, in_child, succeeded

from cartwheel_client import (
    JSON,
    AsyncClient,
    BadValue,
    Client,
    Conflict,
    Forbidden,
    Mirror,
    NoFeed,
    StaleCursor,
    Unavailable,
)
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]
Open = Callable[..., contextlib.AbstractContextManager[Mirror[Any]]]

STALE = refuse("FixRequest", "StaleCursor", "is too old")
DOWN = refuse("RetryElsewhere", "NotServing", 1, "it stops")


@contextlib.contextmanager
def blocking(endpoints: Any, name: str = "b", **options: Any) -> Iterator[Mirror[Any]]:
    client = Client(endpoints, retries=0, **PATIENT)
    with client, client.bucket(name, JSON).mirror(**options) as mirror:
        yield mirror


@contextlib.contextmanager
def over_asyncio(endpoints: Any, name: str = "b", **options: Any) -> Iterator[Mirror[Any]]:
    loop, stack = asyncio.new_event_loop(), contextlib.AsyncExitStack()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()

    async def enter() -> Mirror[Any]:
        client = await stack.enter_async_context(AsyncClient(endpoints, retries=0, **PATIENT))
        return await stack.enter_async_context(client.bucket(name, JSON).mirror(**options))

    try:
        yield asyncio.run_coroutine_threadsafe(enter(), loop).result(PATIENCE)
    finally:
        asyncio.run_coroutine_threadsafe(stack.aclose(), loop).result(PATIENCE)
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


@pytest.fixture(params=[blocking, over_asyncio])
def mirror_of(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Any:
    for pause in ("RETRY_PAUSE", "_ERROR_PAUSE"):
        monkeypatch.setattr(f"cartwheel_client._core.mirror.{pause}", 0.01)
    return request.param


def batch(*, is_caught_up: bool = True, **keys: list[bytes]) -> Action:
    events = []
    for key, values in keys.items():
        siblings = [[value, None] for value in values]
        events.append([key.encode(), "put" if values else "delete", [siblings, b""]])
    return reply([events, b"cursor", is_caught_up])


class Polls:
    """A node that follows a script, and then leaves each poll to the test."""

    def __init__(self, fake: Fake, *script: Action) -> None:
        self._polls: queue.Queue[Received] = queue.Queue()
        self._open: Received | None = None
        self.endpoint = fake(*script, self._polls.put).endpoint

    def answer(self, action: Action) -> Any:
        """Returns the cursor of the next poll, which proves that the reply is applied."""
        action(self._open or self._polls.get(timeout=PATIENCE))
        self._open = self._polls.get(timeout=PATIENCE)
        return self._open.body[1]


def test_a_mirror_follows_siblings_deletes_expiry_and_a_truncation(
    mirror_of: Open, cartwheel_cluster: LocalCluster
) -> None:
    name = f"mirror-{secrets.token_hex(4)}"
    with Client(cartwheel_cluster.endpoints, **PATIENT) as client:
        bucket = client.create_bucket(name, JSON, feed=True)
        for key in ("m/a", "m/b", "m/c", "other"):
            bucket.put(key, 1)
        with mirror_of(cartwheel_cluster.endpoints, name, prefix="m/", resolve=sum) as mirror:
            assert mirror == {b"m/a": 1, b"m/b": 1, b"m/c": 1}
            bucket.expire("m/c", "300ms")
            bucket.put("m/a", 2)
            bucket.delete("m/b")
            eventually(lambda: mirror == {b"m/a": 3})
            cartwheel_cluster.run("bucket", "truncate", name, "--yes")
            bucket.put("m/d", 4)
            eventually(lambda: mirror == {b"m/d": 4})


def test_readers_keep_the_old_copy_until_the_new_copy_is_whole(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, batch(a=[b"1"], is_caught_up=False), batch(b=[b"2"]))
    with mirror_of(node.endpoint) as mirror:
        for page in (batch(c=[b"3"], is_caught_up=False), batch(a=[b"4"], is_caught_up=False)):
            assert node.answer(STALE) == b""
            assert node.answer(page) == b"cursor"
            assert mirror == {b"a": 1, b"b": 2}
        node.answer(batch(d=[b"5"]))
        assert mirror == {b"a": 4, b"d": 5}


def test_siblings_and_bad_values_fail_only_their_own_keys(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, batch(two=[b"1", b"2"], bad=[b"{"], null=[b"null"]))
    with mirror_of(node.endpoint) as mirror:
        with pytest.raises(Conflict):
            mirror.get("two")
        with pytest.raises(BadValue):
            mirror.get("bad")
        assert "bad" in mirror
        assert (mirror.get_all("two"), mirror["null"], mirror.get("none", 7)) == ([1, 2], None, 7)
        node.answer(batch(two=[b"3"], bad=[]))
        assert mirror == {b"two": 3, b"null": None}


def test_a_key_error_of_resolve_is_not_a_missing_key(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, batch(a=[b"{}", b'{"b": 1}']))
    opened = mirror_of(node.endpoint, resolve=lambda values: values[0]["price"])
    with opened as mirror, pytest.raises(KeyError, match="price"):
        mirror.get("a")


def test_reads_fail_after_three_stale_reloads_in_a_row(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, batch(a=[b"1"]))
    with mirror_of(node.endpoint) as mirror:
        for _ in range(2):
            for _ in range(4):
                assert mirror == {b"a": 1}
                assert node.answer(STALE) == b""
                node.answer(batch(a=[b"1"], is_caught_up=False))
            with pytest.raises(StaleCursor):
                mirror.get("a")
            node.answer(batch())


def test_a_mirror_does_not_open_after_three_stale_reloads(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, *[batch(is_caught_up=False), STALE] * 4, batch())
    with pytest.raises(StaleCursor), mirror_of(node.endpoint):
        pass


def test_a_delete_does_not_disturb_an_iteration(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, batch(a=[b"1"], b=[b"2"]))
    with mirror_of(node.endpoint) as mirror:
        rows = zip(mirror, mirror.values(), mirror.items(), strict=True)
        next(rows)
        node.answer(batch(b=[]))
        assert list(rows) == [(b"b", 2, (b"b", 2))]
        assert len(mirror) == 1


def test_reads_fail_after_outage_max_until_the_mirror_has_caught_up(
    mirror_of: Open, fake: Fake
) -> None:
    node = Polls(fake, batch(a=[b"1"]))
    with mirror_of(node.endpoint, outage_max=0) as mirror:
        for action in (DOWN, batch(a=[b"2"], is_caught_up=False)):
            node.answer(action)
            with pytest.raises(Unavailable):
                mirror.get("a")
        node.answer(batch())
        assert mirror["a"] == 2


def test_reads_outlast_a_short_outage_but_not_a_revoked_role(mirror_of: Open, fake: Fake) -> None:
    node = Polls(fake, batch(a=[b"1"]))
    with mirror_of(node.endpoint) as mirror:
        node.answer(DOWN)
        assert mirror["a"] == 1
        node.answer(refuse("NotAllowed", "Forbidden"))
        with pytest.raises(Forbidden):
            mirror.get("a")


def test_a_mirror_that_cannot_load_does_not_open(mirror_of: Open, fake: Fake) -> None:
    node = fake(refuse("FixRequest", "NoFeed", "b"))
    with pytest.raises(NoFeed), mirror_of(node.endpoint):
        pass
    with pytest.raises(TypeError), mirror_of(node.endpoint, from_now=True):
        pass


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_or_closed_mirror_refuses_reads(mirror_of: Open, fake: Fake) -> None:
    def is_refused() -> None:
        with pytest.raises(RuntimeError):
            mirror.get("a")

    with mirror_of(Polls(fake, batch()).endpoint) as mirror:
        assert succeeded(in_child(is_refused))
    is_refused()
