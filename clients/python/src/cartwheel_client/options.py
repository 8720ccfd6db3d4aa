"""The keyword options of requests. An option that is left out takes the bucket's setting."""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any, Literal, TypeAlias, TypedDict

Quorum: TypeAlias = int | Literal["one", "quorum", "all", "local", "each"]
"""A consistency level: a number of replicas, or its name."""

Duration: TypeAlias = float | timedelta | str
"""Seconds, a `timedelta`, or a text such as "500ms", "1h 30m", "1.5h" or "2 weeks"."""

Ttl: TypeAlias = Duration
"""A time to live: a duration, or "never" despite the bucket's time to live."""

Credentials: TypeAlias = Callable[[], tuple[str, str]]
"""A function that returns a user and a password."""


class _Options(TypedDict, total=False):
    strict: bool
    """Only owners count for the quorum, not fallbacks."""
    timeout: Duration | None
    """The time for the whole call with its retries; by default the client's timeout."""


class ReadOptions(_Options, total=False):
    """Options of `get` and `get_many`."""

    r: Quorum
    """Replicas that must reply."""
    pr: int
    """Replies that must come from owners."""
    notfound_ok: bool
    """Accept "not found" from fallbacks alone, while all owners are down."""


class WriteOptions(_Options, total=False):
    """Options of puts and deletes."""

    w: Quorum
    """Replicas that must acknowledge."""
    pw: int
    """Acknowledgements that must come from owners."""
    dw: int
    """Acknowledgements that must be synced to disk."""


class ExpiringOptions(WriteOptions, total=False):
    """Options of the writes that may expire."""

    ttl: Ttl | None
    """The time to live; by default that of the bucket."""
    expires_at: datetime | None
    """The time of expiry, with a time zone. It overrides `ttl`, and may be in the past."""


class _Conditional(WriteOptions, total=False):
    if_unchanged: bool
    """Raise `ConditionFailed` unless the key has a value, and the context covers all its values."""
    if_version: int | None
    """Raise `ConditionFailed` unless the key has this version; 0 stands for no value.

    The bucket must be linearizable: `None`, the version in other buckets, is a `ValueError`.
    """
    if_value: Any
    """Like `if_version`, for the bytes to which the codec encodes this value."""


class ReadWriteOptions(ReadOptions, WriteOptions, total=False):
    """Options of `expire` and `persist`, which read and write."""


class DeleteOptions(ReadOptions, _Conditional, total=False):
    """Options of `delete`, which reads the key first if it has no context."""


class PutOptions(ExpiringOptions, _Conditional, total=False):
    """Options of `put`. Only a linearizable bucket keeps conditions exact under faults."""

    if_absent: bool
    """Raise `ConditionFailed` if the key has a value."""


class ItemCondition(TypedDict, total=False):
    """The condition of an item. If it is false, the transaction raises `TransactionFailed`."""

    if_absent: bool
    if_exists: bool
    if_version: int | None
    """The key has this version; 0 stands for no value, and `None` is a `ValueError`."""
    if_value: Any
    """The key has the bytes to which the codec encodes this value."""


class ItemOptions(ItemCondition, total=False):
    """Options of the puts and increments of a transaction."""

    ttl: Ttl | None
    """The time to live; by default that of the bucket."""
    expires_at: datetime | None
    """The time of expiry, with a time zone. It overrides `ttl`, and may be in the past."""


class ScanOptions(TypedDict, total=False):
    """The keys of a scan, or sort keys of a query: each meets `prefix`, `start` and `end`."""

    prefix: str | bytes
    start: str | bytes
    """The least key."""
    end: str | bytes
    """The key before which the range ends."""
    reverse: bool
    """Begin with the greatest key."""
    timeout: Duration | None
    """The time for each page."""


class WatchOptions(TypedDict, total=False):
    """Options of `watch`. A cursor is valid only with the same `prefix`, `key` and `share`."""

    prefix: str | bytes
    key: str | bytes
    share: tuple[int, int] | None
    """`(index, count)` divides the partitions among `count` readers, numbered from 0."""
    cursor: bytes
    """Resume after the batch with this cursor. An empty cursor starts over."""
    from_now: bool
    """Leave out existing keys: only writes that begin after the first batch are sure to come."""
    limit: int
    """The most events of a batch, up to 1000."""
    heartbeat: Duration
    """The longest wait for a batch: 5 s by default, and at most 50 s.

    A node that stays silent for `attempt_timeout` longer counts as failed.
    With zero, a watch that is caught up has reported all acknowledged writes.
    """
    outage_max: Duration
    """How long the watch retries while no node can serve it: a minute by default."""


class HistoryOptions(TypedDict, total=False):
    """Options of `history`."""

    since: datetime | Duration | None
    """Leave out the changes before a time with a time zone, or before an age such as "10m".

    An age is measured by this machine's clock, and is ignored beside a cursor.
    """
    key: str | bytes | None
    """Leave out the changes of all other keys. The nodes still read them, so add `since`."""
    cursor: bytes
    """Resume after the batch with this cursor. An empty cursor starts over."""
    limit: int
    """The most changes of a batch, up to 1000."""
    outage_max: Duration
    """How long the reader retries while no node can serve it: a minute by default."""


class MirrorOptions(TypedDict, total=False):
    """Options of `mirror`, with the meanings of `WatchOptions`."""

    prefix: str | bytes
    key: str | bytes
    share: tuple[int, int] | None
    limit: int
    heartbeat: Duration
    outage_max: Duration
    """How long reads return the last copy while no node can serve the feed: a minute by default."""


class UpdateOptions(ReadOptions, ExpiringOptions, total=False):
    """Options of `update` and `replace`, which read and write."""


class BucketOptions(TypedDict, total=False):
    """The policy of a new bucket, with the names and defaults of `cartwheel bucket create`."""

    type: Literal["bytes", "set", "counter", "map"]
    conflict: Literal["siblings", "lww"]
    linearizable: bool
    """A majority of a key's owners agrees on each write: for exact conditions, and locks."""
    durability: Literal["synced", "buffered"]
    ttl: Ttl
    ordered: bool
    partitioned: bool
    """Each key is a partition key, "/" and a sort key, for `query`."""
    n: int
    keyspace: int | Literal["own"]
    """The keyspace whose replicas the bucket gets; by default the one with the number n."""
    r: Quorum
    w: Quorum
    pr: int
    pw: int
    dw: int
    strict: bool
    key_len_max: int
    value_len_max: int
    siblings_max: int
    """The most siblings of a key (100 by default), elements of a set or fields of a map (1000)."""
    stamp_on_arrival: bool
    """Take HTTP writes without the header `Cartwheel-Time`."""
    feed: bool
    """Keep a change feed, for `watch`."""
    feed_retention: Duration
    """How long a cursor stays valid: a day by default. This option turns the feed on."""
    history: Duration
    """How long a linearizable bucket keeps every change, or "off". A history turns the feed on."""
    quota_bytes: int
    """The size of one copy above which growth raises `QuotaExceeded`; 0 for no quota."""
    rate_limit: int
    """The most requests per second at each node; 0 for no limit."""
    redis_database: int
    """The number, from 0 to 255, by which Redis clients select a linearizable or `lww` bucket."""
    redis_atomicity: Literal["strict", "batch"]
    """How the Redis port runs `MULTI`, `MSET` and `DEL` on several keys."""
