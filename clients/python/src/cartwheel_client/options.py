"""The keyword options of requests. An option that is left out takes the bucket's setting."""

from datetime import datetime, timedelta
from typing import Literal, TypeAlias, TypedDict

Quorum: TypeAlias = int | Literal["one", "quorum", "all", "local", "each"]
"""A consistency level: a number of replicas, or its name."""

Ttl: TypeAlias = float | timedelta | Literal["never"]
"""A time to live: seconds, a `timedelta`, or "never" despite the bucket's time to live."""


class _Options(TypedDict, total=False):
    strict: bool
    """Only owners count for the quorum, not fallbacks."""
    timeout: float | None
    """Seconds for the whole call with its retries; by default the client's timeout."""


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


class DeleteOptions(WriteOptions, total=False):
    """Options of `delete`."""

    if_unchanged: bool
    """Raise `ConditionFailed` unless the key has a value, and the context covers all its values."""


class PutOptions(ExpiringOptions, DeleteOptions, total=False):
    """Options of `put`. Across a network partition, two conditional puts may both succeed."""

    if_absent: bool
    """Raise `ConditionFailed` if the key has a value."""


class ScanOptions(TypedDict, total=False):
    """The keys of a scan, which must meet `prefix`, `start` and `end` together."""

    prefix: str | bytes
    start: str | bytes
    """The least key."""
    end: str | bytes
    """The key before which the range ends."""
    reverse: bool
    """Begin with the greatest key."""
    timeout: float | None
    """Seconds for each page."""


class UpdateOptions(ReadOptions, ExpiringOptions, total=False):
    """Options of `update`, which reads and writes."""
