"""Sets, counters, maps, locks, scans and queries of the asyncio client."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from ._core import claim, scan
from ._core.operations import Operations
from ._core.transaction_item import Item
from ._io.asynchronous import Transport
from .async_lock import AsyncLock, holding
from .options import Duration, ExpiringOptions, ReadOptions, ScanOptions, WriteOptions
from .values import Fields, Key, LockHolder, MapUpdated, Object, QueryItem, QueryPage, ScanPage

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")


class AsyncSet(Generic[T]):
    """An observed-remove set: an add wins over a concurrent remove.

    Two elements are the same if the codec encodes them to the same bytes.
    """

    def __init__(self, transport: Transport, operations: Operations[T], key: Key) -> None:
        self._run, self._operations, self._key = transport.run, operations, key

    async def add(self, *elements: T, **options: Unpack[ExpiringOptions]) -> int:
        """Adds 1 to 256 elements in one write, and returns how many of them were new.

        A `ttl` or `expires_at` applies to these elements alone.
        """
        return await self._run(self._operations.add(self._key, elements, options))

    async def remove(self, *elements: T, **options: Unpack[WriteOptions]) -> int:
        """Removes 1 to 256 elements, and returns how many of them the set had.

        This reads the elements' adds and then deletes exactly these, within one `timeout`.
        It raises `Unavailable` while all owners of the key are down.
        """
        return await self._run(self._operations.remove(self._key, elements, options))

    async def contains(self, element: T, **options: Unpack[ReadOptions]) -> bool:
        """Whether the set has an element. The reply carries no other element."""
        return await self._run(self._operations.contains(self._key, element, options))

    async def elements(self, **options: Unpack[ReadOptions]) -> list[T]:
        """The elements, in the order of their bytes."""
        return (await self._run(self._operations.get(self._key, b"", options))).values


class AsyncCounter:
    """A signed 64-bit counter, whose concurrent increments all count.

    The bucket's `delete` takes the increments that it has read: later increments survive.
    """

    def __init__(self, transport: Transport, operations: Operations[Any], key: Key) -> None:
        self._run, self._operations, self._key = transport.run, operations, key

    async def add(
        self,
        delta: int = 1,
        *,
        bound: int | None = None,
        request_id: str | bytes | None = None,
        **options: Unpack[ExpiringOptions],
    ) -> int:
        """Adds a number at most once, and returns the total that its read quorum saw.

        Concurrent calls may get the same total. After `OutcomeUnknown`, a new call may count twice.
        With a `ttl`, the whole counter expires that long after its first increment.
        Like `ttl`, `expires_at` applies only to a new counter.

        In a linearizable bucket the total is exact. A total that would pass `bound` raises
        `BoundExceeded`: the bound is a maximum, or a minimum for a negative `delta`.

        Calls with the same `request_id` count once within ten minutes, and return the same total.
        Such a call is a transaction: it needs a linearizable bucket, and takes three times as long.
        """
        operations, key = self._operations, self._key
        if request_id is None:
            return await self._run(operations.increment(key, delta, options, bound))
        return await self._run(operations.increment_once(key, delta, options, bound, request_id))

    async def get(self, **options: Unpack[ReadOptions]) -> int:
        """The total; zero if the key does not exist."""
        return await self._run(self._operations.total(self._key, options))


class AsyncMap(Generic[T]):
    """Named fields that merge by themselves: values, whose last writer wins, and counters.

    The update of a field survives a concurrent removal. The bucket's `delete` removes all fields.
    """

    def __init__(self, transport: Transport, operations: Operations[T], key: Key) -> None:
        self._run, self._operations, self._key = transport.run, operations, key

    async def get(self, **options: Unpack[ReadOptions]) -> Fields[T]:
        """The fields, as a dictionary; empty if the key does not exist."""
        return (await self._run(self._operations.get(self._key, b"", options))).fields()

    async def update(
        self,
        *,
        set: Mapping[str, T] | None = None,
        increment: Mapping[str, int] | None = None,
        remove: Iterable[str] = (),
        request_id: str | bytes | None = None,
        **options: Unpack[ExpiringOptions],
    ) -> MapUpdated:
        """Removes up to 256 fields, and then sets or increments up to 256, in one write.

        A removal reads its fields, and takes exactly the values and increments that it has read.
        It raises `Unavailable` while all owners of the key are down.
        A `ttl` or `expires_at` applies to the values that are set, and to new counters.

        An update with an increment is applied at most once, and takes no `request_id`: after
        `OutcomeUnknown`, a new call may count twice. Other calls with the same `request_id` and
        the same changes count as one write, if they are made within a minute of the first.
        """
        operations, key = self._operations, self._key
        steps = operations.update_map(key, set or {}, increment or {}, remove, request_id, options)
        return await self._run(steps)

    async def set(self, name: str, value: T, **options: Unpack[ExpiringOptions]) -> None:
        """Sets one value. Raises `WrongType` if the field is a counter."""
        await self.update(set={name: value}, **options)

    async def increment(self, name: str, delta: int = 1, **options: Unpack[ExpiringOptions]) -> int:
        """Adds a number to one counter at most once, and returns the total that its quorum saw."""
        return (await self.update(increment={name: delta}, **options)).total or 0

    async def remove(self, *names: str, **options: Unpack[WriteOptions]) -> int:
        """Removes 1 to 256 fields, and returns how many of them the map had."""
        return (await self.update(remove=names, **options)).found


class AsyncDataTypes(Generic[T]):
    """The methods of a bucket that depend on its policy."""

    def __init__(self, transport: Transport, operations: Operations[T]) -> None:
        self._transport, self._run, self._operations = transport, transport.run, operations

    def set(self, key: Key) -> AsyncSet[T]:
        """The set under a key, in a bucket of sets. This sends no request."""
        return AsyncSet(self._transport, self._operations, key)

    def counter(self, key: Key) -> AsyncCounter:
        """The counter under a key, in a bucket of counters or a linearizable bucket."""
        return AsyncCounter(self._transport, self._operations, key)

    def map(self, key: Key) -> AsyncMap[T]:
        """The map under a key, in a bucket of maps. The codec applies to its values."""
        return AsyncMap(self._transport, self._operations, key)

    def item(self, key: Key) -> Item[T]:
        """A key of a linearizable bucket, for `transact`, `snapshot` and `update_all`."""
        return Item(self._operations, key)

    def lock(
        self,
        name: Key,
        *,
        value: str | bytes | None = None,
        lease: Duration = 10,
        wait: Duration | None = None,
        on_lost: Callable[[], object] | None = None,
    ) -> AbstractAsyncContextManager[AsyncLock]:
        """Holds the lock on a key of a linearizable bucket for one `async with` block.

        If the lease is lost, the block is cancelled, and raises `LeaseLost`.

        Args:
            value: What `lock_holder` tells others, such as this client's address. The bucket's
                codec does not apply.
            lease: The time for which a dead holder blocks the lock: 500 ms to a day.
            wait: The time after which to raise `LockHeld`, or the error of the last try. Zero
                tries once, and `None` waits for ever, also through outages.
            on_lost: Called once, in the event loop, if the lease is lost while the block runs.
        """
        own = claim.Claim(self._operations, name, lease, wait, value)
        return holding(self._transport, own, on_lost)

    async def lock_holder(self, name: Key, *, timeout: Duration | None = None) -> LockHolder | None:
        """Reads who holds a lock; `None` if it is free."""
        return await self._run(claim.holder(self._operations, name, timeout))

    async def next_lock_holder(
        self, name: Key, known: LockHolder | None, *, wait: Duration | None = None
    ) -> LockHolder | None:
        """Waits until the holder of a lock is no longer `known`, and returns the new holder.

        This reads the lock five times a second, also through outages, and may miss a holder.
        After `wait`, it returns `known`, or raises the error of its last read.
        """
        return await self._run(claim.next_holder(self._operations, name, known, wait))

    async def query_page(
        self,
        partition_key: Key,
        *,
        cursor: bytes = b"",
        limit: int = scan.KEYS_MAX,
        **options: Unpack[ScanOptions],
    ) -> QueryPage[T]:
        """Reads one page of a `query`, with up to `limit` items: from 1 to 1000."""
        steps = scan.query_page(self._operations, partition_key, options, cursor, limit)
        return await self._run(steps)

    async def query(
        self, partition_key: Key, *, limit: int | None = None, **options: Unpack[ScanOptions]
    ) -> AsyncIterator[QueryItem[T]]:
        """Yields the items of one partition key in the byte order of their sort keys.

        `limit` is the most items of all pages. Each item is what a get would return, but the items
        are no snapshot.
        """
        cursor, left = b"", sys.maxsize if limit is None else limit
        while left > 0:
            most = min(left, scan.KEYS_MAX)
            page = await self.query_page(partition_key, cursor=cursor, limit=most, **options)
            for item in page.items:
                yield item
            if not (cursor := page.next):
                return
            left -= len(page.items)

    async def scan_page(
        self,
        *,
        delimiter: Key = b"",
        cursor: bytes = b"",
        limit: int = scan.KEYS_MAX,
        **options: Unpack[ScanOptions],
    ) -> ScanPage:
        """Reads one page of an ordered bucket. Raises `IncompleteListing` rather than skip keys.

        Keys that contain `delimiter` after the prefix are listed once, as their common prefix.
        """
        return await self._run(scan.page(self._operations, options, cursor, limit, delimiter))

    async def scan(
        self, *, delimiter: Key = b"", **options: Unpack[ScanOptions]
    ) -> AsyncIterator[bytes]:
        """Yields keys of an ordered bucket in byte order; with `delimiter`, common prefixes too."""
        async for page in self._pages(scan.KEYS_MAX, options, delimiter):
            for key in scan.in_order(page, options):
                yield key

    async def scan_entries(
        self, **options: Unpack[ScanOptions]
    ) -> AsyncIterator[tuple[bytes, Object[T]]]:
        """Like `scan`, with the values of each key. A key that has just vanished is left out."""
        async for page in self._pages(scan.ENTRIES_MAX, options):
            for entry in await self._run(scan.entries(self._operations, page.keys, options)):
                yield entry

    async def _pages(
        self, limit: int, options: ScanOptions, delimiter: Key = b""
    ) -> AsyncIterator[ScanPage]:
        cursor = b""
        while True:
            page = await self.scan_page(cursor=cursor, limit=limit, delimiter=delimiter, **options)
            yield page
            if not (cursor := page.next):
                return
