"""The first exchange of a connection."""

import logging
from typing import Any, NamedTuple

from ..errors import ProtocolError, Refusal, Unauthenticated
from . import frames, messages, refusals
from .settings import Settings
from .steps import Failure, Frame

CALL_ID = 1

_log = logging.getLogger("cartwheel_client")


class Welcome(NamedTuple):
    credits: int
    frame_limit: int
    time_ms: int
    cluster: bytes


class OwnCluster:
    """The cluster that the caller has named, or else the cluster of the first `Welcome`."""

    def __init__(self, named: bytes | None) -> None:
        # `setdefault` is atomic, so threads need no lock, which a fork could leave locked.
        self._known = {} if named is None else {"id": named}
        self._reported: str | None = None

    @property
    def id(self) -> bytes | None:
        return self._known.get("id")

    def check(self, welcome: Welcome) -> None:
        """Refuses another cluster. A node can't do so in a first handshake, which names none."""
        wanted, found = self._known.setdefault("id", welcome.cluster).hex(), welcome.cluster.hex()
        if found != wanted:
            message = f"this is cluster {found}, not {wanted}"
            raise refusals.failure(Refusal("NotAllowed", message, "WrongCluster", [wanted, found]))

    def report(self, endpoint: str, failure: Failure) -> None:
        """Warns of an endpoint of another cluster, but not again for the same cluster."""
        if str(failure) != self._reported:
            self._reported = str(failure)
            _log.warning("the endpoint %s counts as down: %s", endpoint, failure)


def hello_body(settings: Settings, cluster: OwnCluster) -> bytes:
    hello = {
        "versions": {"min": 1, "max": 1},
        "cluster": cluster.id,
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


def hello(settings: Settings, cluster: OwnCluster) -> bytes:
    remaining = frames.remaining_ms(settings.connect_timeout)
    body = hello_body(settings, cluster)
    return frames.encode(messages.HELLO, frames.REQUEST, CALL_ID, remaining, body)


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
    return Welcome(
        credits=messages.expect(int, reply["credits"]),
        frame_limit=messages.expect(int, reply["frame_limit"]),
        time_ms=messages.expect(int, reply["time_ms"]),
        cluster=messages.expect(bytes, reply["cluster"]),
    )
