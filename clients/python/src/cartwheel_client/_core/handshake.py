"""The first exchange of a connection."""

from typing import Any, NamedTuple

from ..errors import ProtocolError, Unauthenticated
from . import frames, messages, refusals
from .settings import Settings
from .steps import Failure, Frame

CALL_ID = 1


class Welcome(NamedTuple):
    credits: int
    frame_limit: int
    time_ms: int


def hello_body(settings: Settings) -> bytes:
    hello = {
        "versions": {"min": 1, "max": 1},
        "cluster": settings.cluster,
        "peer_kind": {"Client": settings.name},
        "login": _login(settings),
    }
    return messages.pack(hello)


def _login(settings: Settings) -> dict[str, str | None] | None:
    user, password = settings.user, settings.password
    if settings.credentials is not None:
        try:
            user, password = settings.credentials()
        except Exception as cause:
            # As a failed attempt, so that an earlier attempt in doubt is still reported.
            raise Failure(Unauthenticated, f"`credentials` raised {cause!r}") from cause
    return None if user is None else {"user": user, "password": password}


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
