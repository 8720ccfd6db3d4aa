"""Frames: the header around every message."""

import struct
from collections.abc import Iterator

from ..errors import ProtocolError, RequestTooLong, Unreachable
from .messages import decode_refusal, unpack
from .steps import Drained, Failure, Frame

REQUEST, REPLY, ERROR, REPEATED = 0, 1, 3, 16

_VERSION = 1
_HEADER = struct.Struct(">IBHBQI")
_START = struct.Struct(">IB")
_LENGTH_MIN = _HEADER.size - 4
_LENGTH_MAX = 64 * 1024 * 1024


def encode(kind: int, flags: int, call_id: int, remaining_ms: int, body: bytes) -> bytes:
    return (
        _HEADER.pack(_LENGTH_MIN + len(body), _VERSION, kind, flags, call_id, remaining_ms) + body
    )


def remaining_ms(seconds: float) -> int:
    """A little less than the time left, so that the node's own timeout error arrives in time."""
    seconds -= min(seconds / 10, 0.1)
    return max(1, int(min(seconds * 1000, 0xFFFF_FFFF)))


def check_length(body: bytes, limit: int) -> None:
    if (length := _LENGTH_MIN + len(body)) > limit:
        raise Failure(
            RequestTooLong, f"a request of {length} bytes is over the nodes' limit of {limit}"
        )


class Reader:
    """Splits a node's bytes into replies. After a `Failure` the connection must be closed."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[Frame]:
        self._buffer += data
        while (frame := self._next()) is not None:
            if frame.call_id == 0 and frame.flags == ERROR:
                cause = decode_refusal(unpack(frame.body))
                failure = Drained if cause.name == "NotServing" else Failure
                raise failure(Unreachable, f"the node closed the connection: {cause.message}")
            yield frame

    def _next(self) -> Frame | None:
        buffer = self._buffer
        if len(buffer) < _START.size:
            return None
        length, version = _START.unpack_from(buffer)
        if version != _VERSION or not _LENGTH_MIN <= length <= _LENGTH_MAX:
            start = bytes(buffer[: _START.size])
            raise Failure(ProtocolError, f"not a frame of protocol version 1: {start!r}")
        if len(buffer) < 4 + length:
            return None
        _, _, kind, flags, call_id, epoch = _HEADER.unpack_from(buffer)
        if flags not in (REPLY, ERROR):
            raise Failure(ProtocolError, f"a frame with flags {flags} is not a reply")
        body = bytes(buffer[_HEADER.size : 4 + length])
        del buffer[: 4 + length]
        return Frame(kind, flags, call_id, epoch, body)
