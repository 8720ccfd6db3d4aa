"""The first exchange of a connection."""

from typing import Any, NamedTuple

from ..errors import ProtocolError
from . import frames, messages, refusals
from .settings import Settings
from .steps import Failure, Frame

CALL_ID = 1


class Welcome(NamedTuple):
    credits: int
    frame_limit: int
    time_ms: int


def hello_body(settings: Settings) -> bytes:
    login = {"user": settings.user, "password": settings.password}
    hello = {
        "versions": {"min": 1, "max": 1},
        "cluster": settings.cluster,
        "peer_kind": {"Client": settings.name},
        "login": None if settings.user is None else login,
    }
    return messages.pack(hello)


def hello(settings: Settings) -> bytes:
    remaining = frames.remaining_ms(settings.connect_timeout)
    return frames.encode(messages.HELLO, frames.REQUEST, CALL_ID, remaining, hello_body(settings))


def welcome(frame: Frame) -> Welcome:
    """Decodes the reply to `hello`, or raises the node's refusal."""
    reply = messages.unpack(frame.body)
    if frame.flags == frames.ERROR:
        raise refusals.failure(messages.decode_refusal(reply))
    if frame.kind != messages.HELLO:
        raise Failure(ProtocolError, f"a reply of kind {frame.kind} to the handshake")
    return messages.decode(_welcome, reply)


def _welcome(reply: Any) -> Welcome:
    if reply["version"] != 1 or reply["credits"] < 1:
        raise ValueError(f"version {reply['version']} with {reply['credits']} credits")
    return Welcome(*(messages.expect(int, reply[name]) for name in Welcome._fields))
