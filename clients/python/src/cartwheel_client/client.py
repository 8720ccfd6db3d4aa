# Generated from async_client.py by `scripts/python generate`. Don't edit this file.
"""The blocking client."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, TypeVar, overload

from ._base import BaseClient
from ._core import buckets, transaction_item, update
from ._core.feed import Feed
from ._core.history import History
from ._core.mirror import Mirror
from ._core.operations import Operations
from ._core.steps import Steps
from ._core.transaction_item import Item
from ._core.transactions import Action
from ._io.blocking import Transport
from .codec import BYTES, Codec
from .data_types import DataTypes
from .mirror import in_thread
from .options import (
    BucketOptions,
    DeleteOptions,
    Duration,
    ExpiringOptions,
    HistoryOptions,
    MirrorOptions,
    PutOptions,
    ReadOptions,
    ReadWriteOptions,
    Ttl,
    UpdateOptions,
    WatchOptions,
    WriteOptions,
)
from .values import (
    Changes,
    Deleted,
    HistoryBatch,
    ItemResult,
    Key,
    Object,
    PutItem,
    Updated,
    Written,
)

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

T = TypeVar("T")


class Client(BaseClient):
    """A blocking client. Create one for the whole process: threads and forks may share it."""

    def _create_transport(self) -> None:
        self._transport = Transport(self._exchange)

    @overload
    def bucket(self, name: str) -> Bucket[bytes]: ...
    @overload
    def bucket(self, name: str, codec: Codec[T]) -> Bucket[T]: ...
    def bucket(self, name: str, codec: Codec[Any] = BYTES) -> Bucket[Any]:
        """The bucket of this name, with values in the type of `codec`. This sends no request."""
        return Bucket(self._transport, Operations(self._exchange, self._follower, name, codec))

    @overload
    def create_bucket(self, name: str, **policy: Unpack[BucketOptions]) -> Bucket[bytes]: ...
    @overload
    def create_bucket(
        self, name: str, codec: Codec[T], **policy: Unpack[BucketOptions]
    ) -> Bucket[T]: ...
    def create_bucket(
        self, name: str, codec: Codec[Any] = BYTES, **policy: Unpack[BucketOptions]
    ) -> Bucket[Any]:
        """Like `bucket`, after creating it. Raises `BucketExists` if it has another policy."""
        self._transport.run(buckets.create(self._exchange, name, policy))
        return self.bucket(name, codec)

    def transact(
        self,
        actions: Iterable[Action],
        *,
        request_id: str | bytes | None = None,
        timeout: Duration | None = None,
    ) -> list[ItemResult]:
        """Applies actions to up to 1000 distinct keys, all or none, and returns a result for each.

        Transactions are strictly serializable with each other, and with the operations on single
        keys. If a condition is false, `TransactionFailed` names the item.

        Within ten minutes, calls of one user with the same `request_id` get the outcome of the
        first that was decided, even a failure. A call with other actions raises `RequestIdReused`.
        """
        deadline = self._exchange.deadline(timeout)
        return self._transport.run(self._transactions.transact(actions, request_id, deadline))

    def snapshot(
        self, items: Iterable[Item[T]], *, timeout: Duration | None = None
    ) -> list[Object[T]]:
        """Reads up to 1000 distinct keys as they all were at one instant."""
        steps = transaction_item.snapshot(
            self._transactions, items, self._exchange.deadline(timeout)
        )
        return self._transport.run(steps)

    def update_all(
        self,
        items: Iterable[Item[T]],
        change: Callable[[list[T | None]], Sequence[T | None]],
        *,
        timeout: Duration | None = None,
    ) -> list[T | None]:
        """Reads a snapshot, commits the values that `change` makes of it, and returns them.

        `None` stands for no value. A changed value keeps its attributes and its expiry.
        The update starts over if a key has changed since the snapshot, but never after a commit
        that may have been applied. It raises `TransactionFailed` once its timeout is used up.
        An exception of `change` ends the update without a write.
        """
        deadline = self._exchange.deadline(timeout)
        steps = transaction_item.update_all(self._transactions, items, change, deadline)
        return self._transport.run(steps)

    def ask(
        self, extension: str, request: str, body: object = None, *, timeout: Duration | None = None
    ) -> Any:
        """Sends a request to an extension at one node, and returns the reply as parsed JSON.

        `request` is the name of the request's type, such as "GetCount", and `body` has its fields.
        After a lost reply the client retries at another node, so the request may be handled twice.
        """
        deadline = self._exchange.deadline(timeout)
        steps = self._exchange.ask_extension(extension, request, body, deadline)
        return self._transport.run(steps)

    def close(self) -> None:
        """Closes the connections; calls in other threads finish first."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Bucket(DataTypes[T]):
    """The keys of one bucket; see `Client.bucket`."""

    def get(self, key: Key, *, context: bytes = b"", **options: Unpack[ReadOptions]) -> Object[T]:
        """Reads a key. With a `context`, the result is at least as new as that context."""
        return self._run(self._operations.get(key, context, options))

    def replace(
        self,
        key: Key,
        value: T,
        *,
        content_type: str | None = None,
        metadata: Mapping[str, str] | None = None,
        **options: Unpack[UpdateOptions],
    ) -> Written:
        """Overwrites all values of a key, and their expiry. A concurrent write survives."""
        item = PutItem(key, value, b"", content_type, metadata)
        return self._run(update.replace(self._operations, item, options))

    def update(
        self,
        key: Key,
        change: Callable[[T | None], T],
        *,
        resolve: Callable[[list[T]], T] | None = None,
        conditional: bool = False,
        **options: Unpack[UpdateOptions],
    ) -> Updated[T]:
        """Reads a key, applies a change, and replaces what was read. The key keeps its expiry.

        `change` gets `None` for a missing key. `resolve` merges two or more siblings; without it,
        siblings raise `Conflict`. Both are called again if the write was refused for a conflict,
        but never after a write that may have been applied.
        A `conditional` update starts over if the key has changed since the read, and raises
        `ConditionFailed` once its timeout is used up. In a linearizable bucket, every update is
        conditional.
        """
        steps = update.Update(self._operations, key, resolve, options).run(change, conditional)
        return self._run(steps)

    def expire(self, key: Key, ttl: Ttl, **options: Unpack[ReadWriteOptions]) -> bool:
        """Gives a key a new time to live; false for a missing key. Siblings raise `Conflict`."""
        return self._run(update.expire(self._operations, key, ttl, options))

    def persist(self, key: Key, **options: Unpack[ReadWriteOptions]) -> bool:
        """Removes the expiry of a key, like `expire` with "never"."""
        return self.expire(key, "never", **options)

    def put(
        self,
        key: Key,
        value: T,
        *,
        context: bytes = b"",
        content_type: str | None = None,
        metadata: Mapping[str, str] | None = None,
        request_id: str | bytes | None = None,
        **options: Unpack[PutOptions],
    ) -> Written:
        """Replaces the values that `context` covers. Without a context, this adds a sibling.

        In a linearizable bucket, a put without a context overwrites, and a put with a context is a
        compare-and-set.

        Calls with the same `request_id` and the same content count as one write, if they are made
        within a minute of the first; in a linearizable bucket, also within 8 writes to the key.
        """
        item = PutItem(key, value, context, content_type, metadata, request_id)
        return self._run(self._operations.put(item, options))

    def delete(
        self,
        key: Key,
        context: bytes | None = None,
        *,
        request_id: str | bytes | None = None,
        **options: Unpack[DeleteOptions],
    ) -> Deleted:
        """Removes the values that `context` covers, or else reads the key and removes its values.

        A concurrent write survives, unless the delete has `if_unchanged` and no context: that
        delete starts over if the key has changed since its read.
        A delete with `if_version` or `if_value` needs no read.
        """
        return self._run(update.delete(self._operations, key, context, request_id, options))

    def get_many(self, keys: Iterable[Key], **options: Unpack[ReadOptions]) -> list[Object[T]]:
        """Reads keys in batches, and returns them in order. Raises `BatchError` if any fails."""
        return self._run(self._operations.get_many(keys, options))

    def put_many(
        self, items: Iterable[PutItem[T]], **options: Unpack[ExpiringOptions]
    ) -> list[Written]:
        """Writes independent items in batches. Raises `BatchError` if any fails."""
        return self._run(self._operations.put_many(items, options))

    def delete_many(
        self, items: Iterable[tuple[Key, bytes]], **options: Unpack[WriteOptions]
    ) -> list[Deleted]:
        """Deletes pairs of key and context in batches. Raises `BatchError` if any fails."""
        return self._run(self._operations.delete_many(items, options))

    def keys(self, *, timeout: Duration | None = None) -> Iterator[bytes]:
        """Yields all keys, in no useful order. The `timeout` applies to each page of keys.

        Raises `IncompleteListing` rather than skip keys whose owners are down.
        """
        cursor = b""
        while True:
            page = self._run(self._operations.page(cursor, timeout))
            yield from page.keys
            if not (cursor := page.next):
                return

    def watch(self, **options: Unpack[WatchOptions]) -> Iterator[Changes[T]]:
        """Yields batches for ever: all keys, and then the latest state of each key that changes.

        The watch resumes by itself at any node, and reports each change at least once.
        After `StaleCursor`, discard what the events have built, and watch again without a cursor.
        """
        return _Batches(self._transport, Feed(self._operations, options).next)

    def history(self, **options: Unpack[HistoryOptions]) -> Iterator[HistoryBatch[T]]:
        """Yields batches for ever: every change once, and the changes of each key in order.

        The reader resumes by itself at any node. Raises `NotInHistory` rather than skip changes.
        """
        return _Batches(self._transport, History(self._operations, options).next)

    def mirror(
        self, *, resolve: Callable[[list[T]], T] | None = None, **options: Unpack[MirrorOptions]
    ) -> AbstractContextManager[Mirror[T]]:
        """A dictionary of the keys, which a thread keeps current for one `with` block.

        The block begins when all keys are loaded. `resolve` merges two or more siblings; without
        it, the read of a key with siblings raises `Conflict`.
        If the watch fails, reads raise its error until the mirror has caught up again.
        """
        return in_thread(self._transport, Mirror(self._operations, resolve, options))


class _Batches(Iterator[T]):
    """An iterator that goes on after an error, unlike a generator."""

    def __init__(self, transport: Transport, read: Callable[[], Steps[T]]) -> None:
        self._run, self._read = transport.run, read

    def __next__(self) -> T:
        return self._run(self._read())
