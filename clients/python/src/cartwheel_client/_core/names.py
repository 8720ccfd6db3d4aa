"""The addresses of the names among the given endpoints, which threads look up in the background.

Each machine of a name is an endpoint `name:port (address:port)` with a health of its own.
"""

import contextlib
import ipaddress
import itertools
import math
import socket
import threading
import time
from collections.abc import Sequence

from .._fork import ForkAware
from .health import Health
from .settings import Settings, address
from .steps import Retire, Sleep, Steps

_LOOK_EVERY = 5.0
# The interval while no endpoint accepts a connection.
_LOOK_PAUSE = 1.0
_POLL = 0.002


def targets(endpoint: str) -> tuple[str, list[tuple[str, int]]]:
    """The host that the node's certificate must name, and the addresses to try, best first."""
    name, _, found = endpoint.removesuffix(")").partition(" (")
    return address(name)[0], [address(one) for one in (found or name).split(", ")]


def is_name(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return True
    return False


def _look_up(name: str) -> list[str]:
    families = {}
    for family, *_, found in socket.getaddrinfo(*address(name), 0, socket.SOCK_STREAM):
        # Unlike `found`, this text includes the scope of a link-local address.
        host, port = socket.getnameinfo(found, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)
        families[f"[{host}]:{port}" if family == socket.AF_INET6 else f"{host}:{port}"] = family
    # One IPv4 and one IPv6 address are one machine, which often listens on only one of them.
    if len(set(families.values())) == len(families):
        return [f"{name} ({', '.join(families)})"]
    v4 = sorted(one for one in families if families[one] == socket.AF_INET)
    v6 = sorted(families.keys() - v4)
    if not v4 or not v6:
        return [f"{name} ({one})" for one in v4 + v6]
    # Each address has a fallback, so that no request waits for a family that drops packets.
    pairs = [*zip(v4, itertools.cycle(v6)), *zip(v6, itertools.cycle(v4))]
    return [f"{name} ({one}, {fallback})" for one, fallback in pairs]


class _Lookup(threading.Thread):
    """A daemon thread, since nothing can interrupt `getaddrinfo`."""

    def __init__(self, endpoint: str) -> None:
        super().__init__(name=f"cartwheel lookup of {endpoint}", daemon=True)
        self._endpoint = endpoint
        self.found: list[str] = []

    def run(self) -> None:
        with contextlib.suppress(OSError, UnicodeError):
            self.found = _look_up(self._endpoint)


class Names(ForkAware):
    """The source of the endpoints of `Health`. Requests start the lookups and collect them."""

    def __init__(self, settings: Settings, health: Health) -> None:
        self._health, self._patience = health, settings.connect_timeout
        self._names = [one for one in settings.endpoints if is_name(address(one)[0])]
        # A name stands for itself until a lookup succeeds, so that a request reports the error.
        self._known = {endpoint: [endpoint] for endpoint in settings.endpoints}
        self._has_address = len(self._names) < len(self._known)
        self._members: Sequence[str] = ()
        self._lock = threading.Lock()
        self._lookups: dict[str, _Lookup] = {}
        self._looked = -math.inf
        super().__init__()

    def after_fork(self) -> None:
        self._lock, self._lookups, self._looked = threading.Lock(), {}, -math.inf

    def refresh(self, deadline: float) -> Steps[None]:
        """Collects and starts lookups, and waits for them only while no address is known."""
        while self._names:
            for endpoint in self._collect():
                yield Retire(endpoint)
            is_pending = self.look(_LOOK_EVERY)
            if self._has_address or not is_pending or time.monotonic() >= deadline:
                return
            yield Sleep(_POLL)

    def look(self, interval: float = _LOOK_PAUSE) -> bool:
        """Starts lookups at most once in `interval`, and says whether a result is expected."""
        with self._lock:
            now = time.monotonic()
            if now - self._looked >= interval:
                for name in self._names:
                    self._start(name, now)
            return bool(self._lookups) and now - self._looked < self._patience

    def set_members(self, members: Sequence[str]) -> set[str]:
        """Sets the endpoints of the discovered members, and returns the endpoints that are gone."""
        with self._lock:
            self._members = members
            return self._publish()

    def _start(self, name: str, now: float) -> None:
        if name not in self._lookups:
            # Python refuses new threads while it exits, when a handler may still send requests.
            with contextlib.suppress(RuntimeError):
                (lookup := _Lookup(name)).start()
                self._lookups[name], self._looked = lookup, now

    def _collect(self) -> set[str]:
        with self._lock:
            ended = [name for name, lookup in self._lookups.items() if not lookup.is_alive()]
            for name in ended:
                # After a failed lookup the name keeps its addresses.
                if found := self._lookups.pop(name).found:
                    self._known[name], self._has_address = found, True
            return self._publish() if ended else set()

    def _publish(self) -> set[str]:
        # The given endpoints stay, since the members' own addresses may be unreachable from here.
        given = [endpoint for found in self._known.values() for endpoint in found]
        return self._health.replace([*given, *self._members])
