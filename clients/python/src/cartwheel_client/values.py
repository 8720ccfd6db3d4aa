"""Arguments and results of requests."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from functools import cached_property
from typing import Any, Generic, Literal, TypeAlias, TypeVar

from .errors import Conflict, WrongType

T = TypeVar("T")

Key: TypeAlias = str | bytes
"""A key is bytes; a `str` stands for its UTF-8 encoding."""

EventKind: TypeAlias = Literal["put", "delete", "expire"]
"""Whether a key has a value, and if not, why. An expiry may also be reported as a delete."""

ChangeCause: TypeAlias = Literal["write", "transaction", "expiry"]
"""What has changed a key: a write of this key alone, a transaction, or the key's expiry."""

UNIX_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


@dataclass(frozen=True)
class Sibling(Generic[T]):
    """One value of a key, with the attributes that were stored with it."""

    value: T
    content_type: str = ""
    metadata: Sequence[tuple[str, str]] = ()
    expires_at: datetime | None = None
    """When the value expires, by the cluster time and in UTC; `None` if it never does."""


class Fields(dict[str, Any], Generic[T]):
    """The fields of a map by their names: a value as the codec decodes it, a counter as an `int`.

    Concurrent updates can give one name both types. That name then has the pair `(value, total)`.
    """

    def __init__(self, values: dict[str, T], counters: dict[str, int], context: bytes) -> None:
        pairs = {name: (values[name], counters[name]) for name in values.keys() & counters.keys()}
        super().__init__(sorted({**values, **counters, **pairs}.items()))
        self.value_fields = values
        """Only the values."""
        self.counter_fields = counters
        """Only the totals of the counters."""
        self.context = context
        """A delete with this context removes exactly these values and increments."""


def field_of(stored: Sequence[Any]) -> tuple[str, str]:
    """The type and the name in the attributes of a map's field; empty for any other value."""
    match stored[1]:
        case [_, [["value" | "counter" as field_type, str(name)]]]:
            return field_type, name
    return "", ""


@dataclass(slots=True)
class Object(Generic[T]):
    """The result of a read; false if the key does not exist."""

    values: list[T]
    """No value: the key does not exist. Several values: concurrent writes, to be merged."""
    context: bytes
    """Covers all `values`: a write with this context replaces them."""
    from_fallbacks: bool = False
    """No owner replied, so `values` has only what was written while the owners were down."""
    _stored: Sequence[Any] = field(default=(), repr=False, compare=False)
    version: int | None = None
    """In a linearizable bucket, the version of the value; 0 if the key has none."""

    def __bool__(self) -> bool:
        return bool(self.values)

    def value(self) -> T | None:
        """The only value, or `None` for a missing key. Raises `Conflict` for siblings."""
        if len(self.values) > 1:
            conflict = Conflict(
                f"the key has {len(self.values)} siblings: merge `values`, or use `update` with "
                "`resolve`; in a bucket of sets, use `set(key).elements()`, and of maps, `fields()`"
            )
            conflict.values, conflict.context = self.values, self.context
            raise conflict
        return self.values[0] if self.values else None

    def fields(self) -> Fields[T]:
        """The fields, in a bucket of maps. Raises `WrongType` for any other value."""
        values, counters = {}, {}
        for value, stored in zip(self.values, self._stored, strict=True):
            field_type, name = field_of(stored)
            if field_type == "value":
                values[name] = value
            elif field_type == "counter":
                counters[name] = int(stored[0])
            else:
                raise WrongType('the key holds no map: create its bucket with type="map"')
        return Fields(values, counters, self.context)

    @property
    def siblings(self) -> list[Sibling[T]]:
        """The values with their content types, metadata and expiries."""
        pairs = zip(self.values, self._stored, strict=True)
        return [_sibling(value, *stored[1:3]) for value, stored in pairs]


def _sibling(value: T, attributes: Any, expires_ms: int | None = None) -> Sibling[T]:
    content_type, metadata = attributes or ("", ())
    expires_at = None if expires_ms is None else time_of(expires_ms)
    return Sibling(value, content_type, [(name, text) for name, text in metadata], expires_at)


def time_of(ms: int) -> datetime:
    try:
        return UNIX_EPOCH + timedelta(milliseconds=ms)
    except OverflowError:
        # A time to live can reach beyond the year 9999.
        return datetime.max.replace(tzinfo=timezone.utc)


@dataclass(frozen=True)
class Written:
    """The result of a put or a replace."""

    context: bytes
    """A write with this context replaces this write; a read with it is at least as new."""
    version: int | None = field(default=None, kw_only=True)
    """In a linearizable bucket, the new version; 0 after a delete that has found no value."""


@dataclass(frozen=True)
class Deleted(Written):
    """The result of a delete; false if the delete found no value."""

    found: int
    """The number of values, elements or fields. A retried delete may count none."""

    def __bool__(self) -> bool:
        return self.found > 0


@dataclass(frozen=True)
class MapUpdated(Written):
    """The result of an update of a map."""

    found: int
    """The number of fields that the update has read in order to remove them."""
    total: int | None = None
    """If exactly one counter was incremented, its total as a read quorum saw it."""


@dataclass(frozen=True)
class Updated(Generic[T]):
    """The result of an update: the value that was written, and the context that covers it."""

    value: T
    context: bytes
    version: int | None = None


@dataclass(frozen=True)
class ScanPage:
    """One page of a scan. A page may be short or empty although further pages follow."""

    keys: list[bytes]
    prefixes: list[bytes]
    """The common prefixes, if the scan has a delimiter."""
    next: bytes
    """The cursor of the next page; empty on the last page."""


@dataclass(frozen=True)
class QueryItem(Generic[T]):
    """A key of a partitioned bucket that has a value."""

    key: bytes
    """The whole key, as gets and puts take it."""
    _decode: Callable[[], Object[T]] = field(repr=False)

    @property
    def sort_key(self) -> bytes:
        """The part of the key after its first "/"."""
        return self.key.partition(b"/")[2]

    @cached_property
    def object(self) -> Object[T]:
        """The result of a get. `BadValue` is raised here, so one value can't block a query."""
        return self._decode()


@dataclass(frozen=True)
class QueryPage(Generic[T]):
    """One page of a query. It has as many items as the limit, or 1 MiB, or it is the last."""

    items: list[QueryItem[T]]
    next: bytes
    """The cursor of the next page, which may have no items; empty on the last page."""


@dataclass(frozen=True)
class ItemResult:
    """The result of one item of a committed transaction."""

    version: int
    """The version of the key after the transaction; 0 without a value."""
    total: int | None = None
    """The total after an increment."""


@dataclass(frozen=True)
class LockHolder:
    """Who holds a lock."""

    id: bytes
    """A random text, which differs for each acquisition."""
    value: bytes
    """The `value` that the holder has passed to `lock`."""

    @classmethod
    def of(cls, stored: bytes) -> "LockHolder":
        """The holder in the value of a lock's key, as a get or the event of a watch has it."""
        id_, _, value = stored.partition(b" ")
        return cls(id_, value)


@dataclass(frozen=True)
class Event(Generic[T]):
    """The latest state of a key."""

    key: bytes
    kind: EventKind
    _decode: Callable[[], Object[T]] = field(repr=False)

    @cached_property
    def object(self) -> Object[T]:
        """The result of a get. `BadValue` is raised here, so one value can't block a watch."""
        return self._decode()


@dataclass(frozen=True)
class Changes(Generic[T]):
    """One batch of a watch. A batch without events is a heartbeat."""

    events: list[Event[T]]
    """At most one event for each key."""
    cursor: bytes
    """Store the cursor once the events are handled, also from a heartbeat: a cursor ages."""
    is_caught_up: bool
    """Whether the watch has no backlog."""


@dataclass(frozen=True)
class KeyChange(Generic[T]):
    """One change of one key in a history."""

    position: tuple[int, int]
    """Rises from change to change within a history."""
    time: datetime
    """The cluster time of the change, in UTC. All changes of a transaction have the same time."""
    key: bytes
    cause: ChangeCause
    _decode_old: Callable[[], Object[T]] = field(repr=False)
    _decode_new: Callable[[], Object[T]] = field(repr=False)

    @cached_property
    def old(self) -> Object[T]:
        """The key before the change, with its `version` but no context. May raise `BadValue`."""
        return self._decode_old()

    @cached_property
    def new(self) -> Object[T]:
        """Like `old`, after the change."""
        return self._decode_new()


@dataclass(frozen=True)
class HistoryBatch(Generic[T]):
    """One batch of a history, which may be empty."""

    changes: list[KeyChange[T]]
    """In the order of their positions."""
    cursor: bytes
    """Store the cursor once the changes are handled, also from an empty batch."""
    is_caught_up: bool
    """Whether this is the end of the history, which a change joins shortly after its write."""


@dataclass(frozen=True)
class PutItem(Generic[T]):
    """One write of `put_many`; the fields are the arguments of `put`."""

    key: Key
    value: T
    context: bytes = b""
    content_type: str | None = None
    metadata: Mapping[str, str] | None = None
    request_id: str | bytes | None = None


@dataclass(frozen=True)
class RequestCounts:
    """The messages that a client has sent."""

    requests: int
    """First attempts and retries, without hedges and pings."""
    hedges: int
    """Attempts that were sent while another attempt of their request was in flight."""
    pings: int
