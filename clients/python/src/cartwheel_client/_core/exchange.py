"""Sends one request, and retries it until a reply, its last retry or its deadline."""

import json
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

from ..codec import JSON
from ..errors import (
    Attempt,
    ProtocolError,
    Refusal,
    RequestTooLong,
    TimedOut,
    Unauthenticated,
    WrongCluster,
)
from ..options import Duration
from . import durations, frames, messages, refusals
from .attempts import Attempts, error_of
from .clock import WriteClock
from .handshake import OwnCluster
from .health import Health
from .hedger import Hedger
from .names import Names
from .settings import Settings
from .steps import Call, Failure, Frame, Lost, Retire, Sleep, Stage, Steps

T = TypeVar("T")

_RECONNECT_PAUSE = 0.1
# Only requests for one key are alike enough to compare their latencies.
_COMPARABLE = frozenset({messages.GET, messages.PUT, messages.DELETE})


@dataclass(slots=True)
class Request(Generic[T]):
    kind: int
    encode: Callable[[], bytes]
    decode: Callable[[Any], T]
    owners: Collection[str] = ()
    restamp: Callable[[Refusal, list[Attempt]], bool] | None = None
    """Changes a write as a refusal demands, and says whether it did."""
    turn: int | None = None
    """Chooses the endpoint of the first attempt, in place of health and ownership."""
    wait: float = 0.0
    """The seconds for which the node may hold a long poll."""


class Exchange:
    """The state that all requests of a client share."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.cluster = OwnCluster(settings.cluster)
        self.clock = WriteClock()
        self.health = Health(settings.endpoints)
        self.hedger = Hedger(settings, self.health)
        self.names = Names(settings, self.health)
        self.near: Collection[str] = ()
        self.epoch = 0
        """The layout epoch of the latest reply."""

    def deadline(self, timeout: Duration | None) -> float:
        left = self.settings.timeout if timeout is None else durations.seconds("timeout", timeout)
        return time.monotonic() + left

    def attempts(self, kind: int, deadline: float) -> Attempts:
        return Attempts(deadline, self.settings.retries, is_write=kind in messages.WRITES)

    def ask(self, request: Request[T], attempts: Attempts) -> Steps[T]:
        while True:
            yield from self.names.refresh(attempts.deadline)
            call = self._next_call(request, attempts)
            if call is None:
                pause = self._pause_for_connection(attempts)
            else:
                call, reply = yield from self.hedger.send(call, attempts, self.near, request.owners)
                if isinstance(reply, Lost):
                    pause = self._lost(call, reply, attempts)
                else:
                    try:
                        return self._decode(request, call, reply)
                    except Failure as failure:
                        pause = self._refused(request, call, failure, attempts)
                    yield from self.hedger.refused(call, attempts.failed[-1].refusal)
                    if attempts.failed[-1].error is Unauthenticated:
                        # The login of this connection is revoked; a new one may succeed.
                        yield Retire(call.endpoint)
            if pause is None:
                raise error_of(attempts.failed)
            yield Sleep(pause)

    def ask_extension(self, extension: str, name: str, body: object, deadline: float) -> Steps[Any]:
        text = "" if body is None else JSON.encode(body).decode()
        packed = messages.pack({"extension": extension, "request": name, "json": text})
        request = Request(messages.ASK_EXTENSION, lambda: packed, json.loads)
        return self.ask(request, self.attempts(request.kind, deadline))

    def _next_call(self, request: Request[T], attempts: Attempts) -> Call | None:
        now = time.monotonic()
        tried, skipped = attempts.tried, attempts.unconnected
        if request.turn is not None and not tried:
            endpoint = self.health.nth(request.turn)
        else:
            avoided = self.hedger.policy.avoided(now)
            endpoint = self.health.pick(now, tried, skipped, self.near, request.owners, avoided)
        if endpoint is None:
            return None
        tried.append(endpoint)
        # The last attempt may use all of the remaining time.
        patience = self.settings.attempt_timeout if attempts.retries else attempts.deadline - now
        flags, deadline, wait = attempts.flags(), attempts.deadline, request.wait
        return Call(endpoint, request.kind, flags, request.encode, deadline, patience, now, wait)

    def _decode(self, request: Request[T], call: Call, frame: Frame) -> T:
        if frame.kind != call.kind:
            raise Failure(ProtocolError, f"a reply of kind {frame.kind} to kind {call.kind}")
        reply = messages.unpack(frame.body)
        if frame.flags == frames.ERROR:
            raise refusals.failure(messages.decode_refusal(reply))
        result = messages.decode(request.decode, reply)
        kind = call.kind if call.kind in _COMPARABLE else None
        self.health.replied(call.endpoint, kind, call.began, time.monotonic())
        self.epoch = frame.epoch
        return result

    def _lost(self, call: Call, lost: Lost, attempts: Attempts) -> float | None:
        attempts.fail(call.endpoint, lost.failure, may_be_applied=lost.stage is Stage.SENT)
        if lost.failure.error is RequestTooLong:
            return None
        if lost.failure.error is WrongCluster:
            self.cluster.report(call.endpoint, lost.failure)
        # A request that had no time to begin with says nothing about the endpoint.
        if call.began < call.deadline:
            now = time.monotonic()
            self.health.failed(call.endpoint, call.began, now, now - call.began)
        if lost.stage is not Stage.CONNECTING:
            return attempts.retry()
        # This uses up no retry, or a few dead endpoints would hide the live ones.
        attempts.unconnected[call.endpoint] = lost.failure
        return 0.0 if attempts.allows(0.0) else None

    def _refused(
        self, request: Request[T], call: Call, failure: Failure, attempts: Attempts
    ) -> float | None:
        refusal = failure.refusal
        is_open = refusal is None or refusals.leaves_outcome_open(refusal)
        attempts.fail(call.endpoint, failure, may_be_applied=is_open)
        if refusal is None:
            return None
        # Other refusals are cheap, and mostly caused by the request or the cluster.
        if failure.error is TimedOut or refusal.name == "Overloaded":
            now = time.monotonic()
            cost = refusals.retry_after(refusal) or now - call.began
            self.health.failed(call.endpoint, call.began, now, cost)
        if request.restamp is not None and request.restamp(refusal, attempts.failed):
            return 0.0 if attempts.allows(0.0) else None
        return attempts.retry(refusal)

    def _pause_for_connection(self, attempts: Attempts) -> float | None:
        """Decides whether to go round again after no endpoint has accepted a connection."""
        # An endpoint of another cluster counts as down.
        own = [one for one in attempts.unconnected.values() if one.error is not WrongCluster]
        refused = [failure.refusal for failure in own if failure.refusal]
        if refused:
            return attempts.retry(max(refused, key=refusals.is_retryable))
        attempts.unconnected.clear()
        may_return = self.names.look() or self.health.may_be_restarting(time.monotonic())
        return _RECONNECT_PAUSE if may_return and attempts.allows(_RECONNECT_PAUSE) else None
