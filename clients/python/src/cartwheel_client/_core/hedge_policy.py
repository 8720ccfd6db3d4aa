"""Decides when to ping, when to hedge, and which endpoints to avoid.

`clients/rust/hedging/policy.rs` has the same rules, and gives the reasons for the numbers.
"""

import enum
import math
import threading
from collections.abc import Container
from dataclasses import dataclass

from .._fork import ForkAware

STALL = 0.05
_LATE_MIN = 0.01
_SILENCE_MIN = 0.03
_SICK_HOLD_DOWN = 1.0
_HOLD_DOWN_MIN, _HOLD_DOWN_MAX = 2.0, 16.0
_STEADY_AFTER = 30.0
# A request earns one token, and a hedge or a ping costs this many.
_PRICE = 25
_TOKENS_MAX = 100 * _PRICE
_RESERVE_AFTER_GUESS, _RESERVE_AFTER_STALL = _TOKENS_MAX // 2, _TOKENS_MAX // 4
_WINDOW = 64


class Class(enum.IntEnum):
    """Requests whose latencies are comparable."""

    GET = enum.auto()
    WRITE = enum.auto()
    WATCH = enum.auto()
    BULK = enum.auto()
    """A batch, a page of keys, or a large request."""


class Verdict(enum.Enum):
    WELL = enum.auto()
    SICK = enum.auto()
    UNKNOWN = enum.auto()
    """An error reply: the node runs."""
    LOST = enum.auto()


@dataclass
class _Ping:
    deadline: float
    due: float = math.inf
    """Set when another endpoint has replied to its ping."""
    is_overdue: bool = False


class _Percentile:
    """The 95th percentile of the last full window, or of the first latencies until then."""

    def __init__(self) -> None:
        self._window: list[float] = []
        self._was_full = False
        self.p95: float | None = None

    def observe(self, latency: float) -> None:
        self._window.append(latency)
        count = len(self._window)
        if count >= _WINDOW or not self._was_full:
            self.p95 = sorted(self._window)[count * 95 // 100]
        if count >= _WINDOW:
            self._window, self._was_full = [], True


class Policy(ForkAware):
    def __init__(self, endpoints: Container[str]) -> None:
        self._lock = threading.Lock()
        self._endpoints = endpoints
        self._latencies = {class_: _Percentile() for class_ in Class}
        self._tokens = _TOKENS_MAX
        self._pings: dict[str, _Ping] = {}
        self._pinged: dict[str, float] = {}
        self._probe_at: dict[str, float] = {}
        """The avoided endpoints, each with the end of its hold-down."""
        self._silences: dict[str, tuple[float, float]] = {}
        """The time and the hold-down of each endpoint's last silence."""
        super().__init__()

    def after_fork(self) -> None:
        self._lock, self._pings = threading.Lock(), {}

    def avoided(self, now: float) -> tuple[str, ...]:
        if not self._pings and not self._probe_at:
            return ()
        with self._lock:
            self._check_silence(now)
            for gone in [name for name in self._pinged if name not in self._endpoints]:
                for table in (self._pings, self._pinged, self._probe_at, self._silences):
                    table.pop(gone, None)
            return tuple(self._probe_at)

    def replied(self, endpoint: str, class_: Class, latency: float) -> None:
        with self._lock:
            self._tokens = min(self._tokens + 1, _TOKENS_MAX)
            if endpoint not in self._probe_at:
                self._latencies[class_].observe(latency)

    def late_after(self, class_: Class) -> float:
        p95 = self._latencies[class_].p95
        return STALL if p95 is None else max(_LATE_MIN, 2 * p95)

    def take_pings(self, endpoint: str, class_: Class, age: float, now: float) -> bool:
        """Whether a late or refused request may ping its endpoint and a witness. Pays for both."""
        with self._lock:
            ping = self._pings.get(endpoint)
            if endpoint in self._probe_at or (ping is not None and ping.due < math.inf):
                return False
            if now - self._pinged.get(endpoint, -math.inf) < max(_LATE_MIN, age / 4):
                return False
            is_stalled = age >= STALL and class_ in (Class.GET, Class.WRITE)
            reserve = _RESERVE_AFTER_STALL if is_stalled else _RESERVE_AFTER_GUESS
            return self._spend(2 * _PRICE, reserve)

    def take_probe(self, endpoint: str, now: float) -> bool:
        """Whether the hold-down of an avoided endpoint is over. If so, postpones the next probe."""
        with self._lock:
            if endpoint in self._pings or now < self._probe_at.get(endpoint, math.inf):
                return False
            self._probe_at[endpoint] = now + _SICK_HOLD_DOWN
            return True

    def take_hedge(self, endpoint: str, class_: Class, age: float) -> bool:
        """Whether a request that waits at this endpoint may be hedged. Pays for the hedge."""
        if class_ is Class.WRITE and age < STALL:
            return False
        with self._lock:
            if endpoint in self._probe_at:
                return self._spend(_PRICE, 0)
            is_late_get = class_ is Class.GET and age >= self.late_after(class_)
            return is_late_get and self._spend(_PRICE, _RESERVE_AFTER_GUESS)

    def start_ping(self, endpoint: str, now: float, deadline: float) -> bool:
        """Records a new ping, unless the endpoint has a ping in flight."""
        with self._lock:
            self._pinged[endpoint] = now
            if endpoint in self._pings:
                return False
            self._pings[endpoint] = _Ping(deadline)
            return True

    def end_ping(self, endpoint: str, verdict: Verdict, round_trip: float, now: float) -> None:
        with self._lock:
            self._check_silence(now)
            ping = self._pings.pop(endpoint, None)
            if ping is None or ping.is_overdue:
                return
            if verdict is Verdict.LOST:
                self._hold_down(endpoint, now)
            elif verdict is Verdict.SICK:
                self._probe_at[endpoint] = now + _SICK_HOLD_DOWN
            else:
                self._probe_at.pop(endpoint, None)
                self._expect_pongs(round_trip, now)

    def _spend(self, price: int, reserve: int) -> bool:
        if self._tokens < price + reserve:
            return False
        self._tokens -= price
        return True

    def _expect_pongs(self, round_trip: float, now: float) -> None:
        usual = self._latencies[Class.GET].p95 or self._latencies[Class.WRITE].p95 or 0.0
        for ping in self._pings.values():
            if ping.due == math.inf:
                ping.due = now + max(_SILENCE_MIN, 4 * round_trip, 2 * usual)

    def _check_silence(self, now: float) -> None:
        for endpoint, ping in list(self._pings.items()):
            if ping.due <= now and not ping.is_overdue:
                ping.is_overdue = True
                self._hold_down(endpoint, now)
            # A ping never ends if its event loop has stopped.
            if ping.deadline <= now:
                del self._pings[endpoint]

    def _hold_down(self, endpoint: str, now: float) -> None:
        last, hold_down = self._silences.get(endpoint, (-math.inf, 0.0))
        is_steady = now - last >= _STEADY_AFTER
        hold_down = _HOLD_DOWN_MIN if is_steady else min(2 * hold_down, _HOLD_DOWN_MAX)
        self._silences[endpoint] = (now, hold_down)
        self._probe_at[endpoint] = now + hold_down
