"""The requests of one bucket, with values in the type of its codec."""

import functools
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Generic, TypeVar

from ..codec import BYTES, JSON, JSON_STRING, Codec
from ..errors import (
    BadValue,
    BatchError,
    BoundExceeded,
    ConditionFailed,
    Conflict,
    Error,
    IncompleteListing,
    TransactionFailed,
)
from ..options import Duration
from ..values import Deleted, Key, MapUpdated, Object, PutItem, Written, field_of
from . import batch, messages, refusals
from .exchange import Exchange, Request
from .follower import Follower
from .items import (
    READ_OPTIONS,
    WRITE_OPTIONS,
    Attributes,
    Quorums,
    Read,
    Write,
    as_bytes,
    key_bytes,
    quorums,
    read_level,
)
from .steps import Steps
from .terms import DELETE_OPTIONS, EXPIRING_OPTIONS, PLAIN, PUT_OPTIONS, Operation, Terms, terms
from .transactions import Action, Transactions

T = TypeVar("T")
R = TypeVar("R")
D = TypeVar("D")

Options = Mapping[str, Any]
Part = str | dict[str, list[bytes]] | None
"""What a get reads: "Head", some elements of a set or fields of a map, or everything."""

_PAGE_KEYS = 1000
_DECIMAL: Codec[int] = Codec(lambda total: b"%d" % total, int)


class Operations(Generic[T]):
    def __init__(self, exchange: Exchange, follower: Follower, name: str, codec: Codec[T]) -> None:
        self._exchange, self._follower, self._name, self._codec = exchange, follower, name, codec

    @property
    def name(self) -> str:
        return self._name

    def with_codec(self, codec: Codec[R]) -> "Operations[R]":
        return Operations(self._exchange, self._follower, self._name, codec)

    def deadline(self, options: Options) -> float:
        return self._exchange.deadline(options.get("timeout"))

    def get(self, key: Key, context: bytes, options: Options) -> Steps[Object[T]]:
        levels = quorums(options, READ_OPTIONS)
        got = yield from self.fetch(key_bytes(key), levels, self.deadline(options), None, context)
        return self.decoded(got)

    def put(self, item: PutItem[T], options: Options) -> Steps[Written]:
        levels = quorums(options, PUT_OPTIONS)
        return self.write(item, levels, self.terms(options), self.deadline(options))

    def add(self, key: Key, elements: Iterable[T], options: Options) -> Steps[int]:
        encoded = self._elements(elements)
        found = yield from self._apply(key, {"Add": encoded}, messages.found, options)
        return len(encoded) - found

    def remove(self, key: Key, elements: Iterable[T], options: Options) -> Steps[int]:
        """Reads the elements' adds once, so that no retry of the delete takes a later add."""
        levels, deadline = quorums(options, WRITE_OPTIONS), self.deadline(options)
        key, part = key_bytes(key), {"Elements": self._elements(elements)}
        stored, context, *_ = yield from self.fetch(key, levels, deadline, part)
        if stored:
            yield from self.erase(key, context, levels, PLAIN, deadline)
        return len(stored)

    def contains(self, key: Key, element: T, options: Options) -> Steps[bool]:
        levels, part = quorums(options, READ_OPTIONS), {"Elements": [self.encoded(element)]}
        stored, *_ = yield from self.fetch(key_bytes(key), levels, self.deadline(options), part)
        return bool(stored)

    def increment(
        self, key: Key, delta: int, options: Options, bound: int | None = None
    ) -> Steps[int]:
        operation: Operation = {"Increment": signed("an increment", delta)}
        if bound is not None:
            operation = {"IncrementWithin": (delta, signed("a bound", bound))}
        return self._apply(key, operation, messages.total, options)

    def increment_once(
        self, key: Key, delta: int, options: Options, bound: int | None, request_id: str | bytes
    ) -> Steps[int]:
        """A transaction of one item, whose record keeps the total for repeats."""
        quorums(options, EXPIRING_OPTIONS)
        limit = None if bound is None else signed("a bound", bound)
        increment = {"Increment": (signed("an increment", delta), limit)}
        action = Action(self._name, key_bytes(key), None, increment, terms(options).expiry)
        transactions = Transactions(self._exchange, self._follower)
        try:
            [done] = yield from transactions.transact([action], request_id, self.deadline(options))
        except TransactionFailed as error:
            raise error.failure from None
        return done.total or 0

    def total(self, key: Key, options: Options) -> Steps[int]:
        return (yield from self.with_codec(_DECIMAL).get(key, b"", options)).value() or 0

    def update_map(
        self,
        key: Key,
        values: Mapping[str, T],
        increments: Mapping[str, int],
        removed: Iterable[str],
        request_id: str | bytes | None,
        options: Options,
    ) -> Steps[MapUpdated]:
        """Reads the fields to remove once, so that no retry of the write takes a later update."""
        if isinstance(removed, str | bytes):
            raise TypeError("expected several names to remove, not one")
        # Sorted, so that the request id does not depend on the order of a `set` or a `dict`.
        names = sorted({_field_name(name).encode() for name in removed})
        encoded = sorted((_field_name(name), self.encoded(one)) for name, one in values.items())
        deltas = [(_field_name(name), signed("an increment", n)) for name, n in increments.items()]
        if not (names or encoded or deltas):
            raise ValueError("give at least one field to set, increment or remove")
        if deltas and request_id is not None:
            raise ValueError("an increment can't have a request id: a retry could count twice")
        levels, own = quorums(options, EXPIRING_OPTIONS), terms(options)
        key, deadline = key_bytes(key), self.deadline(options)
        found, context = 0, b""
        if names:
            stored, context, *_ = yield from self.fetch(key, levels, deadline, {"Elements": names})
            found = len(stored)
        content = None if request_id is None else messages.pack((names, encoded))
        write = functools.partial(Write, self._exchange.clock, self._name, key)
        if encoded or deltas:
            update: tuple[object, ...] = (encoded, deltas, context)
            # Without its type, a reader could not tell a JSON string from a text with quotes.
            strings = [name for name, value in encoded if value.startswith(b'"')]
            if strings and self._codec.content_type == JSON.content_type:
                update += (dict.fromkeys(strings, JSON.content_type),)
            own = own._replace(operation={"UpdateMap": update})
            put = write(b"", b"", None, levels, request_id, own, content)
            decode = functools.partial(messages.map_updated, found)
            return (yield from self._send(messages.PUT, put, decode, deadline))
        # With a request id, delete even if nothing was found, or a retry could take a later update.
        if found or request_id is not None:
            # A full disk takes a delete, but no put.
            delete = write(None, context, None, levels, request_id, PLAIN, content)
            deleted = yield from self._send(messages.DELETE, delete, messages.deleted, deadline)
            context = deleted.context
        return MapUpdated(context, found)

    def delete(
        self, key: Key, context: bytes, request_id: str | bytes | None, options: Options
    ) -> Steps[Deleted]:
        levels, deadline = quorums(options, DELETE_OPTIONS), self.deadline(options)
        return self.erase(key, context, levels, self.terms(options), deadline, request_id)

    def fetch(
        self, key: bytes, levels: Quorums, deadline: float, part: Part = None, context: bytes = b""
    ) -> Steps[messages.Got]:
        body = messages.pack((self._name, key, as_bytes("a context", context), levels, part))
        request = Request(messages.GET, lambda: body, messages.got)
        return self._ask(request, key, deadline, level=read_level(levels))

    def write(
        self,
        item: PutItem[T],
        levels: Quorums,
        own: Terms,
        deadline: float,
        turn: int | None = None,
    ) -> Steps[Written]:
        write = self._put(item, levels, own)
        return self._send(messages.PUT, write, messages.written, deadline, turn)

    def rewrite(
        self, key: bytes, got: messages.Got, levels: Quorums, own: Terms, deadline: float
    ) -> Steps[Written]:
        """Writes the only sibling of a read again, without decoding its value."""
        [[value, attributes, *_]], context, *_ = got
        clock = self._exchange.clock
        write = Write(clock, self._name, key, value, context, attributes, levels, None, own)
        return self._send(messages.PUT, write, messages.written, deadline)

    def erase(
        self,
        key: Key,
        context: bytes,
        levels: Quorums,
        own: Terms,
        deadline: float,
        request_id: str | bytes | None = None,
    ) -> Steps[Deleted]:
        write = self._delete(key, context, levels, request_id, own)
        return self._send(messages.DELETE, write, messages.deleted, deadline)

    def get_many(self, keys: Iterable[Key], options: Options) -> Steps[list[Object[T]]]:
        if isinstance(keys, str | bytes):
            raise TypeError("expected several keys, not one")
        levels = quorums(options, READ_OPTIONS)
        reads = [Read(self._name, key_bytes(key), levels) for key in keys]
        return self._batch(messages.GET_BATCH, reads, messages.got, self.decoded, options)

    def put_many(self, items: Iterable[PutItem[T]], options: Options) -> Steps[list[Written]]:
        levels, expiry = quorums(options, EXPIRING_OPTIONS), terms(options)
        writes = [self._put(item, levels, expiry) for item in items]
        return self._batch(messages.PUT_BATCH, writes, messages.written, lambda done: done, options)

    def delete_many(
        self, items: Iterable[tuple[Key, bytes]], options: Options
    ) -> Steps[list[Deleted]]:
        levels = quorums(options, WRITE_OPTIONS)
        writes = [self._delete(key, context, levels, None) for key, context in items]
        return self._batch(
            messages.DELETE_BATCH, writes, messages.deleted, lambda done: done, options
        )

    def page(self, cursor: bytes, timeout: Duration | None) -> Steps[messages.Page]:
        return self.listing(messages.LIST, (cursor, _PAGE_KEYS), messages.page, timeout)

    def listing(
        self,
        kind: int,
        fields: Sequence[object],
        decode: Callable[[Any], messages.Page],
        timeout: Duration | None,
    ) -> Steps[messages.Page]:
        """Requests one page of a list or a scan; `fields` follow the name of the bucket."""
        body = messages.pack((self._name, *fields))
        request = Request(kind, lambda: body, decode)
        page = yield from self._ask(request, None, self._exchange.deadline(timeout))
        if page.incomplete:
            error = IncompleteListing(
                f"keys may be missing: too few owners of {len(page.incomplete)} partitions replied"
            )
            error.partitions = page.incomplete
            raise error
        return page

    def query(
        self, partition_key: bytes, fields: Sequence[object], timeout: Duration | None
    ) -> Steps[messages.Queried]:
        """Requests one page of a query; `fields` follow the partition key. It accepts progress."""
        body = messages.pack((self._name, partition_key, *fields, True))
        request = Request(messages.QUERY, lambda: body, messages.queried)
        return self._ask(request, partition_key, self._exchange.deadline(timeout))

    def watch(self, fields: Sequence[object], wait: float, end: float) -> Steps[messages.Watched]:
        """One long poll. The client's timeout counts from the end of `wait`, up to `end`."""
        body = messages.pack((self._name, *fields, math.ceil(wait * 1000)))
        request = Request(messages.WATCH, lambda: body, messages.watched, wait=wait)
        return self._ask(request, None, min(end, self._exchange.deadline(None) + wait))

    def history(self, fields: Sequence[object], wait: float) -> Steps[messages.HistoryPage]:
        """Requests one page of the history. The client's timeout counts from the end of `wait`."""
        body = messages.pack((self._name, *fields))
        request = Request(messages.HISTORY_READ, lambda: body, messages.history_page, wait=wait)
        return self._ask(request, None, self._exchange.deadline(None) + wait)

    def encoded(self, value: T) -> bytes:
        return as_bytes("an encoded value (see `codec`)", self._codec.encode(value))

    def attributes(self, item: PutItem[T]) -> Attributes | None:
        content_type = self._codec.content_type if item.content_type is None else item.content_type
        metadata = list((item.metadata or {}).items())
        return (content_type, metadata) if content_type or metadata else None

    def terms(self, options: Options) -> Terms:
        if "if_value" in options:
            options = {**options, "if_value": self.encoded(options["if_value"])}
        return terms(options)

    def _elements(self, elements: Iterable[T]) -> list[bytes]:
        return list(dict.fromkeys(map(self.encoded, elements)))

    def _apply(
        self, key: Key, operation: Operation, decode: Callable[[Any], R], options: Options
    ) -> Steps[R]:
        levels = quorums(options, EXPIRING_OPTIONS)
        clock, own = self._exchange.clock, terms(options, operation)
        write = Write(clock, self._name, key_bytes(key), b"", b"", None, levels, None, own)
        return self._send(messages.PUT, write, decode, self.deadline(options))

    def _put(self, item: PutItem[T], levels: Quorums, own: Terms = PLAIN) -> Write:
        value, attributes = self.encoded(item.value), self.attributes(item)
        key, clock = key_bytes(item.key), self._exchange.clock
        return Write(
            clock, self._name, key, value, item.context, attributes, levels, item.request_id, own
        )

    def _delete(
        self,
        key: Key,
        context: bytes,
        levels: Quorums,
        request_id: str | bytes | None,
        own: Terms = PLAIN,
    ) -> Write:
        clock = self._exchange.clock
        return Write(
            clock, self._name, key_bytes(key), None, context, None, levels, request_id, own
        )

    def _send(
        self,
        kind: int,
        write: Write,
        decode: Callable[[Any], R],
        deadline: float,
        turn: int | None = None,
    ) -> Steps[R]:
        def observe_and_decode(reply: Any) -> R:
            version = messages.appended(int, reply, 4 if kind == messages.PUT else 3)
            self._exchange.hedger.observe_version(self._name, version)
            return decode(reply)

        request = Request(kind, lambda: messages.pack(write.fields()), observe_and_decode)
        request.restamp, request.turn = write.restamp, turn
        return self._ask(request, write.key, deadline, write.is_repeat, write.level)

    def _ask(
        self,
        request: Request[R],
        key: bytes | None,
        deadline: float,
        is_repeat: bool = False,
        level: int | str | None = None,
    ) -> Steps[R]:
        """`level` is the caller's r or w, if the request has such an option."""
        yield from self._follower.refresh(deadline)
        if key is not None:
            request.owners = self._follower.owners(self._name, key)
        attempts = self._exchange.attempts(request.kind, deadline)
        attempts.is_repeat = is_repeat
        try:
            return (yield from self._exchange.ask(request, attempts))
        except Conflict as conflict:
            self._add_details(conflict)
            raise
        except Error as error:
            if level is not None:
                refusals.advise_lower_level(error, level)
            raise

    def _batch(
        self,
        kind: int,
        items: Sequence[Read | Write],
        decode: Callable[[Any], D],
        result: Callable[[D], R],
        options: Options,
    ) -> Steps[list[R]]:
        deadline = self.deadline(options)
        yield from self._follower.refresh(deadline)
        replies = yield from batch.ask(self._exchange, kind, items, decode, deadline)
        for item, reply in zip(items, replies, strict=True):
            if isinstance(reply, Error):
                refusals.advise_lower_level(reply, item.level)
        outcomes = [self._outcome(reply, result) for reply in replies]
        results = [outcome for outcome in outcomes if not isinstance(outcome, Error)]
        if len(results) < len(outcomes):
            raise _batch_error(outcomes)
        return results

    def _outcome(self, reply: D | Error, result: Callable[[D], R]) -> R | Error:
        try:
            if not isinstance(reply, Error):
                return result(reply)
            if isinstance(reply, Conflict):
                self._add_details(reply)
            return reply
        except BadValue as error:
            return error

    def _add_details(self, conflict: Conflict) -> None:
        if (refusal := conflict.refusal) is None:
            return
        if isinstance(conflict, ConditionFailed):
            _, conflict.version, value = refusal.details
            if value is not None:
                [conflict.value] = self._values([[value, None]], b"")
        elif isinstance(conflict, BoundExceeded):
            conflict.total = refusal.details[0]
        elif carried := refusals.siblings(refusal):
            stored, context = carried
            conflict.values, conflict.context = self._values(stored, context), context

    def decoded(self, got: messages.Got) -> Object[T]:
        stored, context, from_fallbacks, version = got
        return Object(self._values(stored, context), context, from_fallbacks, stored, version)

    def _values(self, stored: messages.Stored, context: bytes) -> list[T]:
        values = [sibling[0] for sibling in stored]
        if self._codec is BYTES:
            return values
        try:
            return [self._value(sibling) for sibling in stored]
        except Exception as cause:
            error = BadValue(f"can't decode a value in {self._name}: {type(cause).__name__}")
            error.values, error.context = values, context
            raise error from cause

    def _value(self, sibling: list[Any]) -> Any:
        try:
            is_string = sibling[1] is not None and sibling[1][0] == JSON_STRING
            if is_string and self._codec.content_type == JSON.content_type:
                return self._codec.decode(JSON.encode(sibling[0].decode()))
            return self._codec.decode(sibling[0])
        except Exception:
            # The counter of a map is decimal text, whatever the codec of the map's values.
            if field_of(sibling)[0] == "counter":
                return int(sibling[0])
            raise


def _field_name(name: object) -> str:
    if not isinstance(name, str):
        raise TypeError(f"the name of a field must be a str, not {type(name).__name__}")
    return name


def signed(what: str, number: int) -> int:
    if type(number) is not int or not -(2**63) <= number < 2**63:
        raise ValueError(f"{what} is a signed 64-bit integer, not {number!r}")
    return number


def _batch_error(outcomes: Sequence[object]) -> BatchError:
    failed = [outcome for outcome in outcomes if isinstance(outcome, Error)]
    error = BatchError(f"{len(failed)} of {len(outcomes)} items failed; the first: {failed[0]}")
    error.outcomes, error.__cause__ = outcomes, failed[0]
    error.outcome_is_unknown = any(item.outcome_is_unknown for item in failed)
    return error
