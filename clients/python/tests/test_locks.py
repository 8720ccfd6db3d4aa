"""Locks. Short leases that must hold use scripted nodes, which never wait for a disk."""

import asyncio
import contextlib
import time
from collections.abc import Callable

import pytest
from fake_node import FakeNode, Received, ignore, refuse, reply
from support import PATIENCE, PATIENT

from cartwheel_client import AsyncClient, Bucket, Client, LeaseLost, LockHeld
from cartwheel_client._core.claim import Claim

Fake = Callable[..., FakeNode]

GRANT = reply([b"", None, 0, None, 7])
TAKEN = refuse("Conflict", "ConditionFailed", True, 8, b"another holder")


def test_a_lock_excludes_and_its_second_use_expires(exact: Bucket[bytes], key: str) -> None:
    with exact.lock(key, lease=PATIENCE) as first:
        with pytest.raises(LockHeld), exact.lock(key, wait=0.02):
            pass
        first.check()
    assert (first.is_held, first.lost.is_set(), exact.get(key).version) == (False, False, 0)
    # A holder that dies: it neither renews nor releases.
    second = exact._run(Claim(exact._operations, key, 0.5, PATIENCE).acquire())
    with exact.lock(key, wait=PATIENCE) as third:
        assert first.token < second < third.token


def test_a_holder_learns_of_a_loss_and_frees_no_other_lock(exact: Bucket[bytes], key: str) -> None:
    calls, block = [], contextlib.ExitStack()
    lock = block.enter_context(exact.lock(key, lease=1, on_lost=lambda: calls.append("lost")))
    exact.put(key, b"another holder")
    assert lock.lost.wait(PATIENCE)
    for step in (lock.check, block.close):
        with pytest.raises(LeaseLost):
            step()
    assert (calls, exact.get(key).value()) == (["lost"], b"another holder")


def test_a_late_reply_to_an_acquisition_grants_nothing(fake: Fake) -> None:
    def late(request: Received) -> None:
        time.sleep(0.6)
        reply([b"", None, 0, None, 5])(request)

    def own(request: Received) -> None:
        refuse("Conflict", "ConditionFailed", True, 5, request.body[2]["Store"][0])(request)

    node = fake(late, own, GRANT)
    with Client(node.endpoint, **PATIENT) as client, client.bucket("b").lock("k", lease=1) as lock:
        assert lock.token == 7
    holder, _, _, condition = node.requests[2].body[2]["Store"]
    assert condition == {"Value": holder}


def test_renewals_of_both_clients_survive_a_frozen_node(fake: Fake) -> None:
    nodes = [fake(GRANT), fake(GRANT)]
    endpoints = [node.endpoint for node in nodes]

    async def hold(blocking: Client) -> None:
        async with (
            AsyncClient(endpoints, hedging=False, **PATIENT) as client,
            client.bucket("b").lock("a", lease=2),
        ):
            with blocking.bucket("b").lock("b", lease=2):
                nodes[0].script = [ignore]
                await asyncio.sleep(2.5)
                nodes[0].script = [GRANT]

    with Client(endpoints, hedging=False, **PATIENT) as client:
        asyncio.run(hold(client))


@pytest.mark.parametrize("renewal", [TAKEN, ignore], ids=["refused", "unanswered"])
def test_a_loss_cancels_an_async_block(fake: Fake, renewal: object) -> None:
    node, calls = fake(GRANT, renewal), []

    def on_lost() -> None:
        calls.append("lost")
        node.script = [TAKEN]

    async def hold() -> None:
        async with AsyncClient(node.endpoint, **PATIENT) as client:
            with pytest.raises(LeaseLost):
                async with client.bucket("b").lock("k", lease=1, on_lost=on_lost) as lock:
                    calls.append(await asyncio.sleep(PATIENCE, "ran on"))
            assert lock.lost.is_set()

    asyncio.run(hold())
    assert calls == ["lost"]


def test_a_block_that_its_caller_cancels_releases_the_lock(fake: Fake) -> None:
    node = fake(GRANT)

    async def hold() -> None:
        async with AsyncClient(node.endpoint, **PATIENT) as client, client.bucket("b").lock("k"):
            task = asyncio.current_task()
            assert task is not None
            task.cancel()
            await asyncio.sleep(PATIENCE)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(hold())
    assert node.requests[-1].body[-1] == {"Value": node.requests[0].body[2]["Store"][0]}
