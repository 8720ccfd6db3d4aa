"""Health of the endpoints as this client sees it, which picks the endpoint of each attempt.

An endpoint that fails, or is much slower than another, is avoided for a pause. Then one request
probes it: a good reply ends the setback, and a bad one doubles the pause.
"""

import math
import random
import threading
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from .._fork import ForkAware

_PAUSE_MIN, _PAUSE_MAX = 0.02, 8.0
# Long, because each probe of a slow endpoint delays a real request.
_SLOW_PAUSE = 1.0
# After this long without a setback, an endpoint's backoff starts from the minimum again.
_STEADY_AFTER = 30.0
# A node restarts in a second or two, so requests wait this long after losing the last one.
_RESTART_TIME = 2.0
# The margin is wide because a client's own threads and tasks delay replies too.
_SLOW_FACTOR, _SLOW_MARGIN = 4.0, 0.05

# Keeps no state that a fork would copy, and leaves the application's seeded generator alone.
jitter = random.SystemRandom().random


@dataclass
class _Endpoint:
    is_up: bool = True
    has_replied: bool = False
    set_back: float = -math.inf
    pause: float = 0.0
    next_try: float = 0.0
    latencies: dict[int, float] = field(default_factory=dict)

    def put_back(self, least: float, now: float) -> None:
        is_steady = self.is_up and now - self.set_back >= _STEADY_AFTER
        self.pause = min(max(0.0 if is_steady else self.pause * 2, least, _PAUSE_MIN), _PAUSE_MAX)
        self.next_try = now + self.pause * (1 + jitter() / 2)
        self.is_up, self.set_back = False, now


class Health(ForkAware):
    def __init__(self, endpoints: Sequence[str]) -> None:
        self._lock = threading.Lock()
        self._endpoints = {name: _Endpoint() for name in endpoints}
        self._turn = 0
        self._last_loss = -math.inf
        super().__init__()

    def after_fork(self) -> None:
        self._lock = threading.Lock()

    def __contains__(self, name: object) -> bool:
        return name in self._endpoints

    def replace(self, endpoints: Sequence[str]) -> set[str]:
        """Sets the endpoints, and returns those that are gone."""
        with self._lock:
            old = self._endpoints
            self._endpoints = {name: old.get(name) or _Endpoint() for name in endpoints}
        return old.keys() - set(endpoints)

    def pick(
        self,
        now: float,
        tried: Sequence[str] = (),
        skipped: Collection[str] = (),
        near: Collection[str] = (),
        owners: Collection[str] = (),
        avoided: Collection[str] = (),
    ) -> str | None:
        """The best endpoint that is not `skipped`.

        The criteria, in order: it is not paused, the request has not tried it (or tried it
        longest ago), it is in the client's zone, it is not `avoided`, it is due for a probe, and
        it owns the key. A retry prefers a healthy endpoint to a probe.
        """
        last_try = {name: number for number, name in enumerate(tried)}
        with self._lock:
            ranks = {
                name: (
                    not endpoint.is_up and now < endpoint.next_try,
                    # A request gives an avoided endpoint only one chance.
                    name in avoided and name in last_try,
                    last_try.get(name, -1),
                    name not in near,
                    name in avoided,
                    endpoint.is_up != bool(tried),
                    name not in owners,
                )
                for name, endpoint in self._endpoints.items()
                if name not in skipped
            }
            if not ranks:
                return None
            best = min(ranks.values())
            return self._take_turn([name for name in ranks if ranks[name] == best], now)

    def has_several(self) -> bool:
        return len(self._endpoints) > 1

    def alternative(
        self, skipped: Collection[str], near: Collection[str], owners: Collection[str]
    ) -> str | None:
        """The best endpoint for a hedge, among those that are up and not `skipped`."""
        names = [name for name, own in self._endpoints.items() if own.is_up and name not in skipped]
        return min(
            names, key=lambda name: (name not in near, name not in owners, jitter()), default=None
        )

    def nth(self, turn: int) -> str | None:
        """The endpoints in strict rotation, whatever their health."""
        names = list(self._endpoints)
        return names[turn % len(names)] if names else None

    def _take_turn(self, equal: list[str], now: float) -> str:
        # Each cycle starts one endpoint later. Otherwise a program that alternates reads and
        # writes on two nodes would always read from one node and write to the other.
        self._turn += 1
        name = equal[(self._turn + self._turn // len(equal)) % len(equal)]
        endpoint = self._endpoints[name]
        if not endpoint.is_up and endpoint.next_try <= now:
            endpoint.next_try = now + endpoint.pause
        return name

    def replied(self, name: str, kind: int | None, began: float, now: float) -> None:
        """Records a good reply. Latencies are compared among requests of the same `kind`."""
        with self._lock:
            endpoint = self._endpoints.get(name)
            if endpoint is None or began < endpoint.set_back:
                return
            endpoint.has_replied = True
            if kind is not None and self._is_slow(endpoint, kind, now - began):
                endpoint.put_back(_SLOW_PAUSE, now)
            else:
                endpoint.is_up = True

    def _is_slow(self, endpoint: _Endpoint, kind: int, latency: float) -> bool:
        if endpoint.is_up:
            latency = 0.9 * endpoint.latencies.get(kind, 0.0) + 0.1 * latency
        endpoint.latencies[kind] = latency
        return latency > _SLOW_MARGIN and any(
            other.is_up and latency > other.latencies.get(kind, math.inf) * _SLOW_FACTOR
            for other in self._endpoints.values()
        )

    def failed(self, name: str, began: float, now: float, least: float) -> None:
        """Pauses an endpoint for at least `least` seconds.

        All requests in flight fail together with their endpoint, so only a request that began
        after the last setback counts as a new setback.
        """
        with self._lock:
            endpoint = self._endpoints.get(name)
            if endpoint is None or began < endpoint.set_back:
                return
            if endpoint.has_replied:
                endpoint.has_replied, self._last_loss = False, now
            endpoint.put_back(least, now)

    def may_be_restarting(self, now: float) -> bool:
        """Whether an endpoint that was serving has been lost only a moment ago."""
        return now - self._last_loss < _RESTART_TIME
