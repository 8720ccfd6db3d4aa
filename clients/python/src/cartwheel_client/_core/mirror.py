"""The state of a mirror, as in `clients/rust/mirror.rs`."""

import math
import os
import threading
import time
from collections.abc import Callable, ItemsView, Iterator, Mapping, ValuesView
from typing import Any, TypeVar, overload

from ..errors import Error, StaleCursor, Unavailable
from ..options import MirrorOptions
from ..values import Changes, Event, Fields, Key
from .feed import RETRY_PAUSE, Feed
from .items import key_bytes
from .operations import Operations, Options
from .steps import Sleep, Steps

T = TypeVar("T")
D = TypeVar("D")

_ERROR_PAUSE = 1.0
# The reloads in a row that may end in `StaleCursor` before the mirror reports that error.
_RELOADS_MAX = 3


class Mirror(Mapping[Any, T]):
    """A read-only dictionary that follows a change feed; see `Bucket.mirror`.

    A lookup takes `bytes` or `str`, and an iteration yields the keys as `bytes`.
    """

    def __init__(
        self, bucket: Operations[T], resolve: Callable[[list[T]], T] | None, options: Options
    ) -> None:
        if unknown := options.keys() - MirrorOptions.__optional_keys__:
            raise TypeError(f"unexpected options {sorted(unknown)}")
        self._feed = Feed(bucket, options)
        if self._feed.heartbeat <= 0:
            raise ValueError("the heartbeat of a mirror must be positive")
        self._resolve = resolve
        self._process = os.getpid()
        self._lock = threading.Lock()
        # Readers decode and resolve the values, so that one bad value can't stop the mirror.
        self._events: dict[bytes, Event[T]] = {}
        # The next copy, which readers don't see before it has caught up.
        self._loading: dict[bytes, Event[T]] | None = {}
        # The reloads since the mirror last caught up.
        self._reloads = 0
        self._outage_deadline = math.inf
        self._error: Exception | None = None
        self._is_closed = False

    def __getitem__(self, key: Key) -> T:
        event = self._event(key)
        if event is None:
            raise KeyError(key)
        return self._value(event)

    def __contains__(self, key: object) -> bool:
        return isinstance(key, str | bytes) and self._event(key) is not None

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._snapshot())

    def __len__(self) -> int:
        self._check()
        with self._lock:
            return len(self._events)

    @overload
    def get(self, key: Key) -> T | None: ...

    @overload
    def get(self, key: Key, default: D) -> T | D: ...

    def get(self, key: Key, default: object = None) -> object:
        """The value of a key, or `default` for a missing key."""
        # `Mapping.get` would take a `KeyError` of `resolve` for a missing key.
        event = self._event(key)
        return default if event is None else self._value(event)

    def copy(self) -> dict[bytes, T]:
        """A snapshot. `dict(mirror)` looks up each key again, so it races with deletes."""
        return {key: self._value(event) for key, event in self._snapshot().items()}

    def items(self) -> ItemsView[bytes, T]:
        """The items of a snapshot."""
        return self.copy().items()

    def values(self) -> ValuesView[T]:
        """The values of a snapshot."""
        return self.copy().values()

    def get_all(self, key: Key) -> list[T]:
        """All siblings of a key, or the elements of a set; empty for a missing key."""
        event = self._event(key)
        return [] if event is None else list(event.object.values)

    def get_fields(self, key: Key) -> Fields[T]:
        """The fields of a map; empty for a missing key."""
        event = self._event(key)
        return Fields({}, {}, b"") if event is None else event.object.fields()

    def _value(self, event: Event[T]) -> T:
        values = event.object.values
        if len(values) > 1 and self._resolve is not None:
            return self._resolve(list(values))
        # This raises `Conflict` for siblings.
        event.object.value()
        return values[0]

    def _event(self, key: Key) -> Event[T] | None:
        self._check()
        with self._lock:
            return self._events.get(key_bytes(key))

    def _snapshot(self) -> dict[bytes, Event[T]]:
        self._check()
        with self._lock:
            return self._events.copy()

    def _check(self) -> None:
        """Refuses to read a copy that no longer follows its bucket."""
        if self._is_closed:
            raise RuntimeError("the mirror is closed: read it inside its `with` block")
        if self._process != os.getpid():
            raise RuntimeError("the mirror belongs to the parent process: open it after the fork")
        if (error := self._error) is not None:
            # Otherwise each read would lengthen the traceback.
            raise error.with_traceback(None)

    def _load(self) -> Steps[None]:
        while self._loading is not None:
            yield from self._poll()

    def _follow(self) -> Steps[None]:
        """One poll in the background, whose error goes to the readers."""
        try:
            yield from self._poll()
        except Error as error:
            self._error = error
            yield Sleep(_ERROR_PAUSE)

    def _poll(self) -> Steps[None]:
        # Without a wait, a batch that is caught up covers all acknowledged writes.
        is_current = self._loading is None and self._error is None
        try:
            batch = yield from self._feed.poll(self._feed.heartbeat if is_current else 0)
        except StaleCursor:
            self._feed.start_over()
            self._loading = {}
            if self._reloads == _RELOADS_MAX:
                raise
            self._reloads += 1
            yield Sleep(RETRY_PAUSE)
        except Unavailable:
            now = time.monotonic()
            self._outage_deadline = min(self._outage_deadline, now + self._feed.outage_max)
            if now >= self._outage_deadline:
                raise
            yield Sleep(RETRY_PAUSE)
        else:
            self._outage_deadline = math.inf
            self._apply(batch)

    def _apply(self, batch: Changes[T]) -> None:
        with self._lock:
            events = self._events if self._loading is None else self._loading
            for event in batch.events:
                if event.kind == "put":
                    events[event.key] = event
                else:
                    events.pop(event.key, None)
            if batch.is_caught_up:
                self._events = events
                self._loading = None
                self._reloads = 0
                self._error = None
