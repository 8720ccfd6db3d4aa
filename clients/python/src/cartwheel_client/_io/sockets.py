"""What both transports do with sockets."""

import itertools
import os
import socket
import struct
from typing import Any, Protocol, TypeAlias

from .._core.steps import Failure
from ..errors import TimedOut, Unreachable

# An entry of `getaddrinfo`.
Target: TypeAlias = tuple[socket.AddressFamily, socket.SocketKind, int, str, Any]

# The Connection Attempt Delay of RFC 8305: the head start of each address over the next.
ATTEMPT_DELAY = 0.25

_NO_LINGER = struct.pack("HH" if os.name == "nt" else "ii", 1, 0)


class _Socket(Protocol):
    def setsockopt(self, level: int, option: int, value: int | bytes, /) -> None: ...


def resolve(addresses: list[tuple[str, int]]) -> list[Target]:
    """The targets of the addresses, with their families in turn as in RFC 8305."""
    families: dict[int, list[Target]] = {}
    for address in addresses:
        for target in socket.getaddrinfo(*address, 0, socket.SOCK_STREAM):
            families.setdefault(target[0], []).append(target)
    return [one for turn in itertools.zip_longest(*families.values()) for one in turn if one]


def configure(sock: _Socket) -> None:
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # Close with a reset. Otherwise the kernel keeps sending the requests of an abandoned
    # connection, and a write that was retried elsewhere could arrive a minute later.
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _NO_LINGER)


def no_reply() -> Failure:
    return Failure(TimedOut, "no reply in time")


def no_time() -> Failure:
    return Failure(TimedOut, "no time left to send the request")


def not_welcomed() -> Failure:
    return Failure(Unreachable, "no connection and handshake in time")


def unconnected(cause: BaseException) -> Failure:
    return Failure(Unreachable, f"can't connect: {str(cause) or type(cause).__name__}")


def broken(cause: BaseException | None) -> Failure:
    if cause is None:
        return Failure(Unreachable, "the node closed the connection")
    return Failure(Unreachable, f"the connection failed: {str(cause) or type(cause).__name__}")


def closed() -> Failure:
    return Failure(Unreachable, "the client is closed")
