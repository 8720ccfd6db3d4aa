"""The settings of a client."""

import re
import ssl
from collections.abc import Iterable
from dataclasses import dataclass, field

from ..options import Credentials


@dataclass(frozen=True)
class Settings:
    endpoints: tuple[str, ...]
    tls: ssl.SSLContext | None
    user: str | None
    password: str | None = field(repr=False)
    credentials: Credentials | None = field(repr=False)
    timeout: float
    attempt_timeout: float
    connect_timeout: float
    retries: int
    follow_layout: bool
    zone: str | None
    cluster: bytes | None
    name: str
    hedging: bool

    def __post_init__(self) -> None:
        if not self.endpoints:
            raise ValueError("at least one endpoint is required")
        for endpoint in self.endpoints:
            address(endpoint)
        if (self.user is None) != (self.password is None):
            raise ValueError("`user` and `password` must be given together")
        if self.user is not None and self.credentials is not None:
            raise ValueError("`user` and `credentials` exclude each other")
        # asyncio takes `False` for plain TCP.
        if not isinstance(self.tls, ssl.SSLContext | None):
            raise TypeError("`tls` must be a `Tls`, an `SSLContext` or None")
        if (self.password is not None or self.credentials) and self.tls is None:
            raise ValueError("a password needs `tls`: it would be sent unencrypted")
        self._check_limits()

    def _check_limits(self) -> None:
        if min(self.timeout, self.attempt_timeout, self.connect_timeout) <= 0 or self.retries < 0:
            raise ValueError("timeouts must be positive, and `retries` must not be negative")
        if self.zone is not None and not self.follow_layout:
            raise ValueError("`zone` needs `follow_layout`")


def cluster_id(text: str) -> bytes:
    if not re.fullmatch("[0-9a-fA-F]{32}", text):
        raise ValueError("`cluster` must be 32 hex digits: copy cluster.id from a node's settings")
    return bytes.fromhex(text)


def endpoint_list(endpoints: str | Iterable[str]) -> tuple[str, ...]:
    listed = endpoints.split(",") if isinstance(endpoints, str) else endpoints
    return tuple(dict.fromkeys(endpoint.strip() for endpoint in listed))


def address(endpoint: str) -> tuple[str, int]:
    host, _, port = endpoint.rpartition(":")
    if not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError(f"an endpoint must be HOST:PORT, not {endpoint!r}")
    return host.removeprefix("[").removesuffix("]"), int(port)
