"""A stopping node leaves no request in doubt."""

import asyncio
import contextlib
import select
import socket
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgpack
import pytest
from fake_node import (
    HEADER,
    Action,
    FakeNode,
    Received,
    ignore,
    last_frame,
    refuse,
    reply,
    stored,
)
from support import PATIENCE, PATIENT, Connect, eventually

import cartwheel_client as cw
from cartwheel_client._io import blocking
from cartwheel_client.testing import LocalCluster

Fake = Callable[..., FakeNode]

# More than a socket buffers, so that a send to a closed connection fails.
LARGE = bytes(8 << 20)


def end_with(data: bytes) -> Action:
    def end(request: Received) -> None:
        # The client resets the connection as soon as it has read a last frame.
        with contextlib.suppress(OSError):
            request.connection.sendall(data)
            request.connection.shutdown(socket.SHUT_WR)

    return end


def test_an_unanswered_increment_goes_to_another_node_as_a_new_request(
    connect: Connect, fake: Fake
) -> None:
    stopping, other = fake(end_with(last_frame())), fake(stored)
    counter = connect([stopping.endpoint, other.endpoint], retries=0).bucket("b").counter("k")
    for _ in range(4):
        counter.add(1)
    assert stopping.requests
    assert [request.flags for request in other.requests] == [0] * 4


def test_an_unanswered_batch_is_not_a_repeat(connect: Connect, fake: Fake) -> None:
    done = reply([[{"Ok": [b"written", None]}]])
    node = fake(done, end_with(last_frame()), done)
    bucket = connect(node.endpoint).bucket("b")
    for _ in range(2):
        bucket.put_many([cw.PutItem("k", b"v")])
    assert [request.flags for request in node.requests] == [0, 0, 0]


def test_another_last_frame_leaves_a_write_in_doubt(connect: Connect, fake: Fake) -> None:
    node = fake(end_with(last_frame("TooManyConnections")))
    with pytest.raises(cw.OutcomeUnknown):
        connect(node.endpoint, retries=0).bucket("b").put("k", b"v")


def test_a_refused_hello_uses_up_no_retry(connect: Connect, fake: Fake) -> None:
    stopping = fake(hello=refuse("RetryElsewhere", "NotServing", 1, "it is stopping"))
    bucket = connect([stopping.endpoint, fake(stored).endpoint], retries=0).bucket("b")
    for _ in range(4):
        bucket.put("k", b"v")
    assert stopping.connections


def test_a_last_frame_that_was_read_with_a_reply_is_not_lost(connect: Connect, fake: Fake) -> None:
    def answer_and_drain(request: Received) -> None:
        body = msgpack.packb([b"written", None])
        header = HEADER.pack(16 + len(body), 1, request.kind, 1, request.call_id, 1)
        request.connection.sendall(header + body + last_frame())

    def serve_new_connections(request: Received) -> None:
        is_drained = request.connection is node.requests[0].connection
        (end_with(b"") if is_drained else stored)(request)

    node = fake(answer_and_drain, serve_new_connections)
    bucket = connect(node.endpoint).bucket("b")
    for _ in range(2):
        bucket.put("k", b"v")
    assert node.requests[-1].flags == 0


def test_a_write_whose_send_fails_is_not_in_doubt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # As if the node stopped between the check of the idle connection and the send.
    monkeypatch.setattr(blocking.Connection, "is_alive", lambda _: True)
    with contextlib.ExitStack() as clients:
        with (
            LocalCluster(tmp_path / "plain", nodes=1) as plain,
            LocalCluster(tmp_path, nodes=1, tls=True) as secure,
        ):
            tls = cw.Tls.from_directory(tmp_path / "admin")
            both = [
                cw.Client(plain.endpoints, **PATIENT),
                cw.Client(secure.endpoints, tls=tls, **PATIENT),
            ]
            buckets = [clients.enter_context(client).bucket("default") for client in both]
            for bucket in buckets:
                bucket.get("connects")
        for bucket in buckets:
            with pytest.raises(cw.Unreachable, match="the connection failed"):
                bucket.put("k", LARGE, timeout=1)


def test_a_blocked_event_loop_reads_the_last_frame_before_it_writes(fake: Fake) -> None:
    node = fake(stored, ignore)

    async def main() -> None:
        async with cw.AsyncClient(node.endpoint, **PATIENT) as client:
            await client.bucket("b").put("k", b"v")
            [pool] = client._transport._pools.values()
            descriptor = pool._open[node.endpoint]._descriptor
            assert descriptor is not None
            end_with(last_frame())(node.requests[0])
            select.select([descriptor], [], [], PATIENCE)
            # The next write fails, as after the reset of a node that has exited.
            with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as own:
                own.shutdown(socket.SHUT_WR)
            node.script = [stored]
            await client.bucket("b").put("k", b"v")

    asyncio.run(main())
    assert [request.flags for request in node.requests] == [0, 0]


class Increments:
    """Four threads and eight tasks, which each add to a counter of their own."""

    def __init__(self, endpoints: list[str]) -> None:
        self.endpoints, self.stop = endpoints, threading.Event()
        self.threads = {f"thread {n}": 0 for n in range(4)}
        self.tasks = {f"task {n}": 0 for n in range(8)}
        self.errors: list[cw.Error] = []

    def in_thread(self, client: cw.Client, key: str) -> None:
        while not self.stop.is_set():
            try:
                client.bucket("hits").counter(key).add(1)
                self.threads[key] += 1
            except cw.Error as error:
                self.errors.append(error)

    async def in_tasks(self) -> None:
        async with cw.AsyncClient(self.endpoints, **PATIENT) as client:
            await asyncio.gather(*(self._in_task(client, key) for key in self.tasks))

    async def _in_task(self, client: cw.AsyncClient, key: str) -> None:
        while not self.stop.is_set():
            try:
                await client.bucket("hits").counter(key).add(1)
                self.tasks[key] += 1
            except cw.Error as error:
                self.errors.append(error)

    def advance(self) -> None:
        before = self.threads | self.tasks
        eventually(
            lambda: all(n >= before[key] + 50 for key, n in (self.threads | self.tasks).items())
        )


def test_a_rolling_restart_fails_no_increment_and_keeps_the_total_exact(tmp_path: Path) -> None:
    # The peers must not sit out their backoff after a node's start.
    backoff = {"links.reconnect_min_ms": 6000, "links.reconnect_max_ms": 6000}
    with (
        LocalCluster(tmp_path, settings=backoff) as cluster,
        cw.Client(cluster.endpoints, **PATIENT) as client,
    ):
        cluster.create_bucket("hits", "--type=counter")
        load = Increments(cluster.endpoints)
        with ThreadPoolExecutor(5) as pool:
            workers = [pool.submit(load.in_thread, client, key) for key in load.threads]
            workers.append(pool.submit(asyncio.run, load.in_tasks()))
            try:
                for node in (1, 2, 3):
                    load.advance()
                    cluster.stop(node)
                    load.advance()
                    cluster.restart(node)
                load.advance()
            finally:
                load.stop.set()
        for worker in workers:
            worker.result()
        print(f"threads: {sum(load.threads.values())}, tasks: {sum(load.tasks.values())}")
        assert load.errors == []
        added = load.threads | load.tasks
        assert {key: client.bucket("hits").counter(key).get(r="all") for key in added} == added
