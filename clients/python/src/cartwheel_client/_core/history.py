"""The reads of a bucket's history, as in `clients/rust/history.rs`."""

import functools
import time
from datetime import datetime, timedelta, timezone
from typing import Generic, TypeVar

from ..options import HistoryOptions
from ..values import UNIX_EPOCH, HistoryBatch, KeyChange, time_of
from . import durations, messages
from .feed import OUTAGE_MAX, through_outage
from .items import as_bytes, key_bytes
from .operations import Operations, Options
from .steps import Sleep, Steps

T = TypeVar("T")

_POLL_PAUSE = 0.1


class History(Generic[T]):
    """A position in a history, which moves only when a batch is returned."""

    def __init__(self, bucket: Operations[T], options: Options) -> None:
        if unknown := options.keys() - HistoryOptions.__optional_keys__:
            raise TypeError(f"unexpected options {sorted(unknown)}")
        self._bucket, self._is_idle = bucket, False
        self._cursor = as_bytes("a cursor", options.get("cursor", b""))
        key = None if options.get("key") is None else key_bytes(options["key"])
        from_ms = _from_ms(options.get("since"), has_cursor=bool(self._cursor))
        self._fields = (from_ms, key, options.get("limit", 0))
        self._outage_max = durations.seconds("outage_max", options.get("outage_max", OUTAGE_MAX))

    def next(self) -> Steps[HistoryBatch[T]]:
        if self._is_idle:
            yield Sleep(_POLL_PAUSE)
        read = functools.partial(self._read, time.monotonic())
        changes, self._cursor, is_caught_up = yield from through_outage(read, self._outage_max)
        self._is_idle = is_caught_up and not changes
        return HistoryBatch(list(map(self._change, changes)), self._cursor, is_caught_up)

    def _read(self, began: float) -> Steps[messages.HistoryPage]:
        # A read from a time searches the segments in series, which is slow between distant nodes.
        wait = min(time.monotonic() - began, self._outage_max / 4)
        return self._bucket.history((self._cursor, *self._fields), wait)

    def _change(self, change: messages.Changed) -> KeyChange[T]:
        old = functools.partial(self._bucket.decoded, change.old)
        new = functools.partial(self._bucket.decoded, change.new)
        changed = time_of(change.time_ms)
        return KeyChange(change.position, changed, change.key, change.cause, old, new)


def _from_ms(since: object, has_cursor: bool) -> int:
    if since is None:
        return 0
    if not isinstance(since, datetime):
        age = timedelta(seconds=durations.seconds("since", since))
        # Beside a cursor, an age would skip the changes since the last run.
        if has_cursor:
            return 0
        since = datetime.now(timezone.utc) - age
    if since.utcoffset() is None:
        raise ValueError(f"since must be a duration, or a datetime with a time zone, not {since!r}")
    return max((since - UNIX_EPOCH) // timedelta(milliseconds=1), 1)
