"""No request gets another request's reply: under timeouts, cancellation, threads and forks."""

import asyncio
import os
import random
import signal
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from fake_node import FakeNode, Received, echo, ignore
from support import PATIENT, Connect, eventually, in_child, succeeded

from cartwheel_client import AsyncClient, Client, PutItem, TimedOut
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")


def late_reply_first(node: FakeNode) -> Callable[[Received], None]:
    def answer(request: Received) -> None:
        for earlier in node.requests[:-1]:
            echo(earlier)
        echo(request)

    return answer


def test_the_reply_to_a_timed_out_request_reaches_nobody(connect: Connect, fake: Fake) -> None:
    node = fake(echo, ignore)
    bucket = connect(node.endpoint, retries=0).bucket("b")
    bucket.get("connects")
    with pytest.raises(TimedOut):
        bucket.get("late", timeout=0.1)
    node.script = [late_reply_first(node)]
    assert bucket.get("next").value() == b"next"


def test_the_reply_to_an_interrupted_request_reaches_nobody(fake: Fake) -> None:
    node = fake(lambda _: os.kill(os.getpid(), signal.SIGINT))
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    with Client(node.endpoint, retries=0, **PATIENT) as client:
        with pytest.raises(KeyboardInterrupt):
            client.bucket("b").get("interrupted")
        signal.signal(signal.SIGINT, handler)
        node.script = [late_reply_first(node)]
        assert client.bucket("b").get("next").value() == b"next"


def test_the_reply_to_a_cancelled_task_reaches_nobody(fake: Fake) -> None:
    node = fake(ignore)

    async def main() -> None:
        async with AsyncClient(node.endpoint, retries=0, **PATIENT) as client:
            task = asyncio.create_task(client.bucket("b").get("cancelled"))
            await asyncio.to_thread(eventually, lambda: node.requests)
            task.cancel()
            await asyncio.wait([task])
            node.script = [late_reply_first(node)]
            assert (await client.bucket("b").get("next")).value() == b"next"

    asyncio.run(main())
    assert node.connections == 1


def test_requests_are_pipelined_within_the_credits_and_answered_in_any_order(fake: Fake) -> None:
    node = fake(ignore, credits=3)

    async def main() -> None:
        async with AsyncClient(node.endpoint, **PATIENT) as client:
            tasks = [asyncio.create_task(client.bucket("b").get(key)) for key in "abcde"]
            await asyncio.to_thread(eventually, lambda: len(node.requests) >= 3)
            node.script = [echo]
            tasks.pop(3).cancel()
            for request in reversed(node.requests[:]):
                echo(request)
            values = [found.value() for found in await asyncio.gather(*tasks)]
            assert values == [b"a", b"b", b"c", b"e"]

    asyncio.run(main())
    assert [request.body[1] for request in node.requests] == [b"a", b"b", b"c", b"e"]


def test_random_cancellations_against_real_nodes(cartwheel_cluster: LocalCluster, key: str) -> None:
    keys, chance = [f"{key}/{n}".encode() for n in range(50)], random.Random(1)

    async def main() -> None:
        async with AsyncClient(cartwheel_cluster.endpoints, **PATIENT) as client:
            bucket = client.bucket("default")
            await bucket.put_many(PutItem(name, name) for name in keys)
            for _ in range(10):
                tasks = {name: asyncio.create_task(bucket.get(name)) for name in keys}
                for name in chance.sample(keys, 25):
                    await asyncio.sleep(0)
                    tasks.pop(name).cancel()
                assert [(await task).value() for task in tasks.values()] == list(tasks)

    asyncio.run(main())


def test_threads_share_a_client(
    connect: Connect, cartwheel_cluster: LocalCluster, key: str
) -> None:
    bucket = connect(cartwheel_cluster.endpoints).bucket("default")

    def work(number: int) -> None:
        name = f"{key}/{number}".encode()
        written = bucket.put(name, name)
        assert bucket.get(name, context=written.context).values == [name]

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(work, range(100)))


def test_forks_share_a_client_but_no_connection(cartwheel: Client, key: str) -> None:
    bucket = cartwheel.bucket("default")

    def work() -> None:
        own = f"{key}/{os.getpid()}".encode()
        bucket.put(own, own)
        assert [bucket.get(own).value() for _ in range(30)] == [own] * 30
        bucket.put(key, b"the same write from each process")

    for _ in range(6):
        bucket.get(key)
    # As if another thread were in the middle of a request.
    with cartwheel._exchange.health._lock, cartwheel._transport._lock:
        children = [in_child(work) for _ in range(3)]
    work()
    assert all(map(succeeded, children))
    assert len(bucket.get(key).values) == 4, "each process draws request ids of its own"


def test_a_child_leaves_the_connection_of_its_parent_alone(fake: Fake) -> None:
    node = fake(echo)
    blocking, client = Client(node.endpoint, **PATIENT), AsyncClient(node.endpoint, **PATIENT)
    loop = asyncio.new_event_loop()

    def ask(loop: asyncio.AbstractEventLoop) -> None:
        assert blocking.bucket("b").get("k").value() == b"k"
        assert loop.run_until_complete(client.bucket("b").get("k")).value() == b"k"

    def work(loop: asyncio.AbstractEventLoop) -> None:
        ask(loop)
        blocking.close()
        loop.run_until_complete(client.close())
        loop.close()

    ask(loop)
    assert succeeded(in_child(lambda: work(asyncio.new_event_loop())))
    work(loop)
    assert node.connections == 4
