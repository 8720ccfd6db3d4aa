"""What the core asks of a transport, and what the transport answers."""

import asyncio
import concurrent.futures
import enum
import math
from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias, TypeVar

from ..errors import Error, Refusal

T = TypeVar("T")


class Frame(NamedTuple):
    """A reply."""

    kind: int
    flags: int
    call_id: int
    epoch: int
    body: bytes


class Failure(Exception):
    """Why an attempt failed; `error` is the class that the caller would see."""

    def __init__(self, error: type[Error], message: str, refusal: Refusal | None = None) -> None:
        super().__init__(message)
        self.error = error
        self.refusal = refusal


class Drained(Failure):
    """The last frame of a stopping node, which has started no request that it has not answered."""


class Stage(enum.Enum):
    """How far a call got."""

    CONNECTING = enum.auto()
    """The endpoint accepted no connection, or drained the connection before it read the call."""
    UNSENT = enum.auto()
    SENT = enum.auto()


@dataclass(frozen=True)
class Lost:
    """A call without a reply."""

    failure: Failure
    stage: Stage


@dataclass(slots=True)
class Call:
    """Send one request, and answer with its `Frame` or with `Lost`."""

    endpoint: str
    kind: int
    flags: int
    encode: Callable[[], bytes]
    """Makes the body. Called once connected, since a stamp needs the time of a handshake."""
    deadline: float
    """The end of the whole request, by `time.monotonic`."""
    patience: float
    """Seconds to wait for the reply, once connected."""
    began: float
    """When the wait for the reply began; the transport moves this past its handshake."""
    wait: float = 0.0
    """The seconds for which the node may hold a long poll."""
    pending_after: float | None = None
    """Answer with `Pending` after this many seconds, or at once if a connection must be opened."""

    def begin(self, now: float) -> float:
        """Starts the wait for the reply, and returns its end."""
        self.began = now
        return self.end()

    def end(self) -> float:
        return min(self.deadline, self.began + self.wait + self.patience)


@dataclass(frozen=True)
class Pending:
    """A call that goes on in the background, until its reply or its timeout."""

    call: Call
    future: "asyncio.Future[Frame | Lost] | concurrent.futures.Future[Frame | Lost]"

    def abandon(self) -> None:
        """Keeps the call from being sent, if it has not been sent yet."""
        if not self.future.done():
            # A thread can't be cancelled, but checks the deadline once it has connected.
            self.call.deadline = -math.inf
            self.future.cancel()


@dataclass(frozen=True)
class Start:
    """Answer with `Pending` at once."""

    call: Call


@dataclass(frozen=True)
class Wait:
    """Wait until any of the calls has ended, or for at most `seconds`."""

    calls: Sequence[Pending]
    seconds: float | None = None


@dataclass(frozen=True)
class Sleep:
    """Wait before the next attempt."""

    seconds: float


@dataclass(frozen=True)
class Retire:
    """Use this endpoint's open connections for no further call."""

    endpoint: str


Step: TypeAlias = Call | Start | Wait | Sleep | Retire
Answer: TypeAlias = Frame | Lost | Pending | None
Steps: TypeAlias = Generator[Step, Answer, T]
