"""Work in other threads and processes."""

import multiprocessing
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from multiprocessing.pool import AsyncResult, ThreadPool
from threading import Event
from typing import Any

FORK = multiprocessing.get_context("fork")


def in_threads(work: Callable[[Any], Any], items: list[Any]) -> list[Any]:
    with ThreadPoolExecutor(len(items)) as threads:
        return list(threads.map(work, items))


@contextmanager
def in_background(*works: Callable[[Event], None]) -> Iterator[None]:
    """Stops the works after the block. A failure of the block does not wait: a watch without nodes never ends."""
    stop = Event()
    with ThreadPool(len(works)) as pool:
        results = [pool.apply_async(work, [stop]) for work in works]
        try:
            yield
        finally:
            stop.set()
        for result in results:
            result.get()


@contextmanager
def beside(work: Callable[..., Any], *arguments: Any) -> Iterator[AsyncResult]:
    """Runs work in a thread, and waits for it after the block. A failure of the block does not wait."""
    with ThreadPool(1) as pool:
        result = pool.apply_async(work, arguments)
        yield result
        result.get()


def in_processes(count: int) -> Any:
    """A pool of forked processes, which end without a traceback when the pool ends."""
    return FORK.Pool(count, signal.signal, (signal.SIGTERM, signal.SIG_DFL))
