"""The long polls of a watch, as in `clients/rust/watch.rs`."""

import functools
import math
import time
from collections.abc import Callable
from typing import Generic, TypeVar

from ..errors import Unavailable
from ..options import WatchOptions
from ..values import Changes, Event
from . import durations
from .items import as_bytes, key_bytes
from .operations import Operations, Options
from .steps import Sleep, Steps

T = TypeVar("T")

_HEARTBEAT, _HEARTBEAT_MAX = 5.0, 50.0
OUTAGE_MAX = 60.0
RETRY_PAUSE = 0.25


class Feed(Generic[T]):
    """A position in a change feed, which moves only when a batch is returned."""

    def __init__(self, bucket: Operations[T], options: Options) -> None:
        if unknown := options.keys() - WatchOptions.__optional_keys__:
            raise TypeError(f"unexpected options {sorted(unknown)}")
        self._bucket = bucket
        self._cursor = as_bytes("a cursor", options.get("cursor", b""))
        self._fields = (_keys(options), bool(options.get("from_now")), options.get("limit", 0))
        heartbeat = durations.seconds("heartbeat", options.get("heartbeat", _HEARTBEAT))
        self.heartbeat = min(heartbeat, _HEARTBEAT_MAX)
        self.outage_max = durations.seconds("outage_max", options.get("outage_max", OUTAGE_MAX))

    def start_over(self) -> None:
        self._cursor = b""

    def next(self) -> Steps[Changes[T]]:
        return through_outage(lambda: self.poll(self.heartbeat), self.outage_max)

    def poll(self, wait: float, deadline: float = math.inf) -> Steps[Changes[T]]:
        steps = self._bucket.watch((self._cursor, *self._fields), wait, deadline)
        states, self._cursor, is_caught_up = yield from steps
        decode = self._bucket.decoded
        events = [Event(key, kind, functools.partial(decode, got)) for key, kind, got in states]
        return Changes(events, self._cursor, is_caught_up)


def through_outage(read: Callable[[], Steps[T]], outage_max: float) -> Steps[T]:
    """Repeats a read while no node can serve it, for up to `outage_max` seconds."""
    end = math.inf
    while True:
        try:
            return (yield from read())
        except Unavailable:
            end = min(end, time.monotonic() + outage_max)
            if time.monotonic() >= end:
                raise
        yield Sleep(RETRY_PAUSE)


def _keys(options: Options) -> tuple[bytes, bool, tuple[int, int] | None]:
    if "key" in options and "prefix" in options:
        raise ValueError("`key` and `prefix` exclude each other")
    share = options.get("share")
    if share is not None and not (len(share) == 2 and 0 <= share[0] < share[1] < 2**16):
        raise ValueError(f"a share is (index, count), with an index from 0, not {share!r}")
    return key_bytes(options.get("key", options.get("prefix", b""))), "key" in options, share
