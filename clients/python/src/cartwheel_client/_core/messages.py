"""Bodies of messages in MessagePack. Decoders ignore the fields that newer nodes append."""

from collections.abc import Callable
from typing import Any, NamedTuple, TypeAlias, TypeVar

import msgpack

from ..errors import ProtocolError, Refusal
from ..values import ChangeCause, Deleted, EventKind, ItemResult, MapUpdated, Written
from .steps import Failure

T = TypeVar("T")

HELLO, HISTORY_READ, ASK_EXTENSION = 1, 11, 12
GET, PUT, DELETE, LIST = 16, 17, 18, 19
GET_BATCH, PUT_BATCH, DELETE_BATCH = 20, 21, 22
SCAN, WATCH, PING = 23, 24, 26
QUERY, TRANSACT, GET_SNAPSHOT = 27, 28, 29
BUCKET_CREATE, BUCKET_LIST, RING = 32, 33, 35

WRITES = frozenset({PUT, DELETE, PUT_BATCH, DELETE_BATCH, TRANSACT, BUCKET_CREATE, ASK_EXTENSION})

Stored: TypeAlias = list[list[Any]]
"""Siblings as on the wire: each is a value, its attributes and its expiry."""

Got: TypeAlias = tuple[Stored, bytes, bool, int | None]
"""Siblings, their context, whether only fallbacks replied, and a linearizable key's version."""

Watched: TypeAlias = tuple[list[tuple[bytes, EventKind, Got]], bytes, bool]
"""Events, their cursor, and whether the watch is caught up."""

Queried: TypeAlias = tuple[list[tuple[bytes, Got]], bytes, bool]
"""Keys with their values, and the cursor of the next page."""


class Changed(NamedTuple):
    position: tuple[int, int]
    time_ms: int
    key: bytes
    cause: ChangeCause
    old: Got
    new: Got


HistoryPage: TypeAlias = tuple[list[Changed], bytes, bool]
"""Changes, their cursor, and whether the read has reached the end of the history."""


class Page(NamedTuple):
    keys: list[bytes]
    next: bytes
    incomplete: list[int]
    prefixes: tuple[bytes, ...] = ()


def pack(message: object) -> bytes:
    body: bytes = msgpack.packb(message)
    return body


def unpack(body: bytes) -> Any:
    try:
        return msgpack.unpackb(body)
    except (ValueError, msgpack.UnpackException) as cause:
        raise Failure(
            ProtocolError, f"a reply is not MessagePack: {type(cause).__name__}"
        ) from None


def decode(decoder: Callable[[Any], T], message: Any) -> T:
    """Applies a decoder, which may assume the right shape, to a reply that may have any."""
    try:
        return decoder(message)
    except (AttributeError, LookupError, TypeError, ValueError) as cause:
        raise Failure(ProtocolError, f"a reply has the wrong shape: {cause!r}") from None


def expect(kind: type[T], value: object) -> T:
    if not isinstance(value, kind):
        raise TypeError(f"expected {kind.__name__}, not {type(value).__name__}")
    return value


def stored(siblings: Any) -> Stored:
    for sibling in expect(list, siblings):
        if type(sibling[0]) is not bytes or len(sibling) < 2:
            raise TypeError("expected a value and its attributes")
        if len(sibling) > 2 and sibling[2] is not None:
            expect(int, sibling[2])
    checked: Stored = siblings
    return checked


def appended(kind: type[T], fields: Any, position: int) -> T | None:
    """An optional field."""
    is_missing = len(fields) <= position or fields[position] is None
    return None if is_missing else expect(kind, fields[position])


def got(reply: Any) -> Got:
    from_fallbacks = len(reply) > 3 and reply[3] is True
    return stored(reply[0]), expect(bytes, reply[1]), from_fallbacks, appended(int, reply, 4)


def written(reply: Any) -> Written:
    return Written(expect(bytes, reply[0]), version=appended(int, reply, 4))


def deleted(reply: Any) -> Deleted:
    return Deleted(expect(bytes, reply[0]), found(reply), version=appended(int, reply, 3))


def map_updated(removed: int, reply: Any) -> MapUpdated:
    return MapUpdated(expect(bytes, reply[0]), removed, appended(int, reply, 3))


def found(reply: Any) -> int:
    return expect(int, reply[2])


def total(reply: Any) -> int:
    return expect(int, reply[3])


def page(reply: Any) -> Page:
    keys = [expect(bytes, key) for key in reply[0]]
    return Page(keys, expect(bytes, reply[1]), expect(list, reply[2]))


def scanned(reply: Any) -> Page:
    keys, prefixes = ([expect(bytes, name) for name in names] for names in reply[:2])
    return Page(keys, expect(bytes, reply[2]), expect(list, reply[3]), tuple(prefixes))


def watched(reply: Any) -> Watched:
    events = [(expect(bytes, event[0]), event[1], got(event[2])) for event in reply[0]]
    return events, expect(bytes, reply[1]), expect(bool, reply[2])


def history_page(reply: Any) -> HistoryPage:
    return list(map(_changed, reply[0])), expect(bytes, reply[1]), expect(bool, reply[2])


def _changed(change: Any) -> Changed:
    def state(sibling: Any, version: Any) -> Got:
        return stored([] if sibling is None else [sibling]), b"", False, expect(int, version)

    position = expect(int, change[0][0]), expect(int, change[0][1])
    old, new = state(change[4], change[5]), state(change[6], change[7])
    return Changed(position, expect(int, change[1]), expect(bytes, change[2]), change[3], old, new)


def queried(reply: Any) -> Queried:
    items = [(expect(bytes, item[0]), got(item[1])) for item in reply[0]]
    return items, expect(bytes, reply[1]), bool(appended(bool, reply, 2))


def transacted(count: int, reply: Any) -> list[ItemResult]:
    items = _items(count, reply)
    return [ItemResult(expect(int, item[0]), appended(int, item, 1)) for item in items]


def snapshot(count: int, reply: Any) -> tuple[list[Got], bool]:
    """The reply for each key, and whether the keys are reserved."""
    return [got(item) for item in _items(count, reply)], len(reply) > 1 and bool(reply[1])


def _items(count: int, reply: Any) -> Any:
    if len(reply[0]) != count:
        raise ValueError(f"{len(reply[0])} outcomes for {count} items")
    return reply[0]


def outcomes(decoder: Callable[[Any], T], count: int, reply: Any) -> list[T | Refusal]:
    items = _items(count, reply)
    return [decoder(item["Ok"]) if "Ok" in item else _refusal(item["Err"]) for item in items]


def decode_refusal(reply: Any) -> Refusal:
    return decode(_refusal, reply)


def _refusal(reply: Any) -> Refusal:
    kind, message, detail = expect(str, reply[0]), expect(str, reply[1]), reply[2]
    try:
        return Refusal(kind, message, *_variant(detail))
    except (AttributeError, LookupError, TypeError, ValueError):
        # The detail comes from a newer node; the kind still says what to do.
        return Refusal(kind, message, "Other", None)


def item_failure(failure: Any) -> tuple[str, int]:
    """The name of the reason why an item has failed, and the version or the total in it."""
    [(name, fields)] = [(failure, None)] if isinstance(failure, str) else failure.items()
    has_number = name in ("ConditionFailed", "BoundExceeded")
    return name, expect(int, expect(list, fields)[0]) if has_number else 0


# The fields that the client acts on, by their position.
_FIELDS: dict[str, dict[int, Callable[[Any], object]]] = {
    "BoundExceeded": {0: lambda field: expect(int, field)},
    "Overloaded": {0: lambda field: expect(int, field)},
    "OwnersDown": {0: lambda field: expect(int, field)},
    "QuorumUnreachable": {0: lambda field: expect(int, field)},
    "RateLimited": {2: lambda field: expect(int, field)},
    "WrongStamp": {0: lambda field: expect(int, field), 1: lambda field: expect(int, field)},
    "Outranked": {0: lambda field: expect(bytes, field), 1: lambda field: expect(int, field)},
    "TooManySiblings": {4: stored, 5: lambda field: expect(bytes, field)},
    "RecordTooLarge": {3: stored, 4: lambda field: expect(bytes, field)},
    "TransactionFailed": {0: lambda field: expect(int, field), 1: item_failure},
}


def _variant(detail: Any) -> tuple[str, Any]:
    [(name, fields)] = [(detail, None)] if isinstance(detail, str) else detail.items()
    for position, check in _FIELDS.get(name, {}).items():
        check(expect(list, fields)[position])
    if name == "ConditionFailed":
        fields = [expect(list, fields)[0], appended(int, fields, 1), appended(bytes, fields, 2)]
    return name, fields
