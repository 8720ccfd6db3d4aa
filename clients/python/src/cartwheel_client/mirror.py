"""The thread, or the asyncio task, that keeps a mirror current."""

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Iterator
from typing import TypeVar

from ._core.mirror import Mirror
from ._io import asynchronous, blocking

T = TypeVar("T")


@contextlib.contextmanager
def in_thread(transport: blocking.Transport, mirror: Mirror[T]) -> Iterator[Mirror[T]]:
    def follow() -> None:
        try:
            while not mirror._is_closed:
                transport.run(mirror._follow())
        except Exception as error:
            mirror._error = error

    transport.run(mirror._load())
    threading.Thread(target=follow, name="cartwheel-mirror", daemon=True).start()
    try:
        yield mirror
    finally:
        # The thread ends after its long poll, which is not worth waiting for.
        mirror._is_closed = True


@contextlib.asynccontextmanager
async def in_task(transport: asynchronous.Transport, mirror: Mirror[T]) -> AsyncIterator[Mirror[T]]:
    async def follow() -> None:
        try:
            while not mirror._is_closed:
                await transport.run(mirror._follow())
        except Exception as error:
            mirror._error = error

    await transport.run(mirror._load())
    task = asyncio.create_task(follow())
    try:
        yield mirror
    finally:
        mirror._is_closed = True
        task.cancel()
        await asyncio.wait([task])
