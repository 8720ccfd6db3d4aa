"""An open loop: requests start on schedule, and latency counts from the scheduled time (no coordinated omission)."""

import asyncio
import gc
import random
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from background import in_processes
from traffic.protocols import ERRORS

# Seconds until a request without a reply counts as failed: longer than the timeouts of nodes, clients and etcd.
TIMEOUT = 8


class Sample(NamedTuple):
    operation: str
    key: str
    # The scheduled time, in seconds from the origin.
    at: float
    ms: float
    # The part of `ms` by which the generator was late.
    lag_ms: float
    error: str | None


class Stream(ABC):
    """Requests at a rate per second. The operations take turns, and so do the keys."""

    operations: tuple[str, ...] = ("get", "put")

    def __init__(self, rate: float, keys: list[str]) -> None:
        self.rate, self.keys = rate, keys

    @abstractmethod
    async def open(self) -> None:
        """Runs in the stream's process, before the first request."""

    @abstractmethod
    async def request(self, operation: str, key: str) -> None: ...


@contextmanager
def running(streams: dict[str, Stream], origin: float, span: tuple[float, float]) -> Iterator[dict[str, list[Sample]]]:
    """Runs each stream in its own process, for a span of seconds from the monotonic time `origin`.

    The end of the block waits for all requests, and fills in the samples.
    """
    samples = {}
    with in_processes(len(streams)) as pool:
        results = {name: pool.apply_async(_generate, [stream, origin, *span]) for name, stream in streams.items()}
        yield samples
        for name, result in results.items():
            samples[name] = result.get(origin + span[1] - time.monotonic() + 4 * TIMEOUT)


def sleep_until(moment: float) -> None:
    time.sleep(max(moment - time.monotonic(), 0))


def _generate(stream: Stream, origin: float, start: float, end: float) -> list[Sample]:
    samples, in_flight = [], []

    async def measure(operation: str, key: str, due: float) -> None:
        lag, error = time.monotonic() - due, None
        timer = asyncio.get_running_loop().call_later(TIMEOUT, asyncio.current_task().cancel)
        try:
            await stream.request(operation, key)
        except asyncio.CancelledError:
            error = f"no reply within {TIMEOUT} s"
        except (*ERRORS, EOFError) as failure:
            error = f"{type(failure).__name__}: {failure}"
        timer.cancel()
        samples.append(Sample(operation, key, due - origin, (time.monotonic() - due) * 1000, lag * 1000, error))

    async def schedule() -> None:
        await stream.open()
        for number in range(round((end - start) * stream.rate)):
            # The jitter keeps streams out of step with each other, and with periodic faults.
            due = origin + start + (number + random.random()) / stream.rate
            await asyncio.sleep(due - time.monotonic())
            operation, key = stream.operations[number % len(stream.operations)], stream.keys[number % len(stream.keys)]
            in_flight.append(asyncio.create_task(measure(operation, key, due)))
        await asyncio.gather(*(task for task in in_flight if not task.done() or task.exception()))

    # A collection would show in the tail.
    gc.disable()
    asyncio.run(schedule())
    return sorted(samples, key=lambda sample: sample.at)
