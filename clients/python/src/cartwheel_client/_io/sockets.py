"""What both transports do with sockets."""

import os
import socket
import struct
from typing import Protocol

from .._core.steps import Failure
from ..errors import TimedOut, Unreachable

_NO_LINGER = struct.pack("HH" if os.name == "nt" else "ii", 1, 0)


class _Socket(Protocol):
    def setsockopt(self, level: int, option: int, value: int | bytes, /) -> None: ...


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
