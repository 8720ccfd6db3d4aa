"""The asyncio transport. All tasks of an event loop share one connection to each endpoint."""

import asyncio
import contextlib
import functools
import socket
import time
from typing import Any, TypeVar

from .. import _fork
from .._core import names
from .._core.exchange import Exchange
from .._core.steps import (
    Answer,
    Call,
    Failure,
    Frame,
    Lost,
    Pending,
    Retire,
    Sleep,
    Stage,
    Start,
    Step,
    Steps,
    Wait,
)
from . import sockets
from .pipeline import Pipeline

T = TypeVar("T")


async def _attempt(target: sockets.Target) -> socket.socket:
    family, kind, protocol, _, address = target
    sock = socket.socket(family, kind, protocol)
    try:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, address)
    except BaseException:
        sock.close()
        raise
    return sock


def _discard(attempt: "asyncio.Task[socket.socket]") -> None:
    if not attempt.cancelled() and attempt.exception() is None:
        attempt.result().close()


async def _open(targets: list[sockets.Target]) -> socket.socket:
    """Connects by Happy Eyeballs (RFC 8305): the attempts overlap, and the first success wins.

    asyncio's `happy_eyeballs_delay` takes only a name, which it would resolve again.
    """
    attempts: set[asyncio.Task[socket.socket]] = set()
    try:
        while True:
            if targets:
                attempts.add(asyncio.create_task(_attempt(targets.pop(0))))
            done, _ = await asyncio.wait(
                attempts, timeout=sockets.ATTEMPT_DELAY, return_when=asyncio.FIRST_COMPLETED
            )
            for attempt in done:
                attempts.remove(attempt)
                if attempt.exception() is None or not (targets or attempts):
                    return attempt.result()
    finally:
        for attempt in attempts:
            attempt.cancel()
            attempt.add_done_callback(_discard)


class _Pool:
    """The connections of one event loop."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._open: dict[str, Pipeline] = {}
        self._opening: dict[str, asyncio.Task[Pipeline | Failure]] = {}
        self._started: set[asyncio.Task[Frame | Lost]] = set()
        self._is_closed = False

    async def perform(self, step: Step) -> Answer:
        match step:
            case Call():
                return await self._call(step)
            case Start(call):
                return self._start(call)
            case Wait(calls, seconds):
                futures: list[Any] = [pending.future for pending in calls]
                await asyncio.wait(futures, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
            case Sleep(seconds):
                await asyncio.sleep(seconds)
            case Retire(endpoint):
                self._retire(endpoint)
        return None

    def _start(self, call: Call) -> Pending:
        async def finish() -> Frame | Lost:
            answer = await self._call(call)
            assert not isinstance(answer, Pending)
            return answer

        call.pending_after = None
        task = asyncio.create_task(finish())
        self._started.add(task)
        task.add_done_callback(self._started.discard)
        return Pending(call, task)

    async def _call(self, call: Call) -> Frame | Lost | Pending:
        if call.deadline <= time.monotonic():
            return Lost(sockets.no_time(), Stage.UNSENT)
        pipeline = self._open.get(call.endpoint)
        if pipeline is None or pipeline.ended is not None:
            if call.pending_after is not None:
                return self._start(call)
            opened = await self._wait_for_connection(call)
            if isinstance(opened, Failure):
                return Lost(opened, Stage.CONNECTING)
            pipeline = opened
        return await pipeline.call(call)

    def _retire(self, endpoint: str) -> None:
        if (pipeline := self._open.pop(endpoint, None)) is not None:
            pipeline.retire()

    def close(self) -> list["asyncio.Task[Any]"]:
        """Closes all connections, and returns the tasks that are still to end."""
        self._is_closed = True
        for pipeline in self._open.values():
            pipeline.close()
        for task in self._opening.values():
            task.cancel()
        return [*self._opening.values(), *self._started]

    async def _wait_for_connection(self, call: Call) -> Pipeline | Failure:
        if self._is_closed:
            return sockets.closed()
        # In a task of its own, since other callers wait for it too and this one may be cancelled.
        task = self._opening.get(call.endpoint)
        if task is None or task.done():
            task = self._opening[call.endpoint] = asyncio.create_task(self._connect(call.endpoint))
        await asyncio.wait([task], timeout=call.deadline - time.monotonic())
        if not task.done() or task.cancelled():
            return sockets.not_welcomed()
        opened = task.result()
        return opened if isinstance(opened, Failure) else opened.ended or opened

    async def _connect(self, endpoint: str) -> Pipeline | Failure:
        settings, began = self._exchange.settings, time.monotonic()
        on_silence = functools.partial(self._failed, endpoint)
        pipeline = Pipeline(settings, self._exchange.cluster, on_silence)
        try:
            await asyncio.wait_for(self._greet(pipeline, endpoint), settings.connect_timeout)
            self._open[endpoint] = pipeline
            return pipeline
        except Failure as refused:
            failure = refused
        except asyncio.TimeoutError:
            failure = sockets.not_welcomed()
        except (OSError, UnicodeError) as cause:
            failure = sockets.unconnected(cause)
        finally:
            if self._is_closed or self._open.get(endpoint) is not pipeline:
                pipeline.close()
        self._failed(endpoint, began)
        return failure

    async def _greet(self, pipeline: Pipeline, endpoint: str) -> None:
        await self._dial(pipeline, endpoint)
        welcome = await pipeline.welcome
        if isinstance(welcome, Failure):
            raise welcome
        self._exchange.clock.observe(welcome.time_ms)

    async def _dial(self, pipeline: Pipeline, endpoint: str) -> None:
        (name, addresses), tls = names.targets(endpoint), self._exchange.settings.tls
        if names.is_name(addresses[0][0]):
            targets = await asyncio.to_thread(sockets.resolve, addresses)
        else:
            targets = sockets.resolve(addresses)
        await asyncio.get_running_loop().create_connection(
            lambda: pipeline,
            sock=await _open(targets),
            ssl=tls,
            server_hostname=None if tls is None else name,
        )

    def _failed(self, endpoint: str, began: float) -> None:
        # Callers that cancel sooner than the client times out would never report a dead node.
        now = time.monotonic()
        self._exchange.health.failed(endpoint, began, now, now - began)


class Transport(_fork.ForkAware):
    """Runs requests in the calling task. Each event loop gets connections of its own."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._pools: dict[asyncio.AbstractEventLoop, _Pool] = {}
        self._is_closed = False
        super().__init__()

    def after_fork(self) -> None:
        self._pools = {}

    async def run(self, steps: Steps[T]) -> T:
        pool = self._pool()
        answer: Answer = None
        while True:
            try:
                step = steps.send(answer)
            except StopIteration as end:
                result: T = end.value
                return result
            try:
                answer = await pool.perform(step)
            except BaseException:
                # Abandons the pending calls now, and not when the traceback is collected.
                steps.close()
                raise

    async def close(self) -> None:
        _fork.check()
        self._is_closed = True
        pools, self._pools = self._pools, {}
        own = pools.pop(asyncio.get_running_loop(), None)
        for loop, pool in pools.items():
            # The error of a loop that is closed; its sockets close when they are collected.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(pool.close)
        if own is not None:
            await asyncio.gather(*own.close(), return_exceptions=True)
            # An aborted transport closes its socket in the next turn of the loop.
            await asyncio.sleep(0)

    def _pool(self) -> _Pool:
        _fork.check()
        if self._is_closed:
            raise RuntimeError("the client is closed")
        loop = asyncio.get_running_loop()
        if loop not in self._pools:
            for other in list(self._pools):
                if other.is_closed():
                    self._pools.pop(other, None)
            self._pools[loop] = _Pool(self._exchange)
        return self._pools[loop]
