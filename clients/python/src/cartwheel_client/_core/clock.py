"""The client's estimate of the cluster time, which supplies the stamps of writes."""

import threading
import time

from .._fork import ForkAware

_TICKS_PER_MS = 1 << 16


class WriteClock(ForkAware):
    """The last time that a node reported, plus the monotonic time since: never ahead."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._reading: tuple[int, int] | None = None
        self._last = 0
        super().__init__()

    def after_fork(self) -> None:
        self._lock = threading.Lock()

    def observe(self, time_ms: int) -> None:
        """Records the cluster time from a node; zero means unknown."""
        if time_ms > 0:
            self._reading = (time_ms, time.monotonic_ns())

    def correct(self, time_ms: int) -> None:
        """Starts over after a node has refused a stamp: the next stamp may be lower."""
        with self._lock:
            self.observe(time_ms)
            self._last = 0

    def issue(self) -> int | None:
        """A stamp above those of this client's earlier writes, if the time is known."""
        with self._lock:
            if self._reading is None:
                return None
            time_ms, at_ns = self._reading
            elapsed = (time.monotonic_ns() - at_ns) * _TICKS_PER_MS // 1_000_000
            self._last = max(time_ms * _TICKS_PER_MS + elapsed, self._last + 1)
            return self._last
