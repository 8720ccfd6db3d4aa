"""Helpers that several tests share."""

import asyncio
import os
import threading
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, TypeAlias, TypeVar, cast

from cartwheel_client import Client
from cartwheel_client._core.exchange import Exchange
from cartwheel_client._core.steps import Steps
from cartwheel_client._io import asynchronous, blocking

T = TypeVar("T")

Connect: TypeAlias = Callable[..., Client]

PACKAGE = Path(__file__).resolve().parents[1]
ROOT = PACKAGE.parents[1]
PASSWORD = "correct horse"
PATIENCE = 60.0
PATIENT: dict[str, Any] = {"timeout": PATIENCE, "attempt_timeout": 20, "connect_timeout": 20}


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.02)


def in_child(work: Callable[[], None]) -> int:
    """Runs `work` in a forked process, whose exit code says whether it raised."""
    if (child := os.fork()) == 0:
        try:
            work()
            os._exit(0)
        finally:
            os._exit(1)
    return child


def succeeded(child: int) -> bool:
    return os.waitpid(child, 0)[1] == 0


class _LoopThread:
    def __init__(self, exchange: Exchange) -> None:
        self._transport = asynchronous.Transport(exchange)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def run(self, steps: Steps[T]) -> T:
        return self._wait(self._transport.run(steps))

    def close(self) -> None:
        self._wait(self._transport.close())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _wait(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(2 * PATIENCE)


class OverAsyncio(Client):
    """The asyncio transport behind the blocking interface, so that one test covers both."""

    def _create_transport(self) -> None:
        self._transport = cast(blocking.Transport, _LoopThread(self._exchange))
