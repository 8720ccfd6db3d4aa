"""Hedged requests (Dean and Barroso, "The Tail at Scale", 2013), and pings of endpoints.

A late request pings its endpoint, and another endpoint as a witness. An endpoint is avoided if it
says that it is sick, or stays silent although the witness has replied. A get is hedged when it is
late; other requests only when their endpoint is avoided.
"""

import dataclasses
import functools
import time
from collections.abc import Collection

from ..errors import Refusal, TimedOut
from . import frames, hedge_safety, messages, refusals
from .attempts import Attempts
from .health import Health
from .hedge_policy import STALL, Class, Policy, Verdict
from .settings import Settings
from .steps import Call, Failure, Frame, Lost, Pending, Start, Steps, Wait

_CHECK_MIN, _CHECK_MAX = 0.005, 0.1
# Bounds the memory of a client that uses ever new buckets.
_BUCKETS_MAX = 4096


class Hedger:
    def __init__(self, settings: Settings, health: Health) -> None:
        self._settings, self._health = settings, health
        self.policy = Policy(health)
        self._linearizable: set[str] = set()
        self._has_connected = False
        self.requests = self.hedges = self.pings = 0

    def observe_version(self, bucket: str, version: int | None) -> None:
        """Learns from the reply to a write whether its bucket is linearizable."""
        if len(self._linearizable) >= _BUCKETS_MAX:
            self._linearizable.clear()
        if version is None:
            self._linearizable.discard(bucket)
        else:
            self._linearizable.add(bucket)

    def send(
        self, call: Call, attempts: Attempts, near: Collection[str], owners: Collection[str]
    ) -> Steps[tuple[Call, Frame | Lost]]:
        """Makes one attempt, and perhaps its hedge. Returns the call whose reply counts."""
        self.requests += 1
        if not self._applies_to(call):
            answer = yield call
            assert isinstance(answer, Frame | Lost)
            self._has_connected |= isinstance(answer, Frame)
            return call, answer
        for endpoint in self.policy.avoided(call.began):
            if self.policy.take_probe(endpoint, call.began):
                yield from self._ping_both(endpoint, self._alternative(endpoint, near))
        # Encoded here, since two threads that connect at once could each stamp the write.
        body = call.encode()
        call.encode = lambda: body
        class_ = hedge_safety.class_of(call.kind, body)
        if attempts.retries:
            call.pending_after = min(self.policy.late_after(class_), STALL)
        answer = yield call
        assert answer is not None
        if not isinstance(answer, (Frame, Lost)):
            first = answer
            try:
                other = yield from self._until_due(first, class_, near, owners)
                counting = (
                    first if other is None else (yield from self._hedge(first, other, attempts))
                )
            finally:
                first.abandon()
            call, answer = counting.call, counting.future.result()
        if _is_good(answer):
            self.policy.replied(call.endpoint, class_, time.monotonic() - call.began)
        return call, answer

    def refused(self, call: Call, refusal: Refusal | None) -> Steps[None]:
        """A node that is cut off from its peers refuses at once, so its requests are never late."""
        if refusal is None or refusal.kind == "Retry" or not refusals.is_retryable(refusal):
            return
        if self._applies_to(call) and (witness := self._alternative(call.endpoint)):
            now, class_ = time.monotonic(), hedge_safety.CLASSES[call.kind]
            if self.policy.take_pings(call.endpoint, class_, now - call.began, now):
                yield from self._ping_both(call.endpoint, witness)

    def _applies_to(self, call: Call) -> bool:
        # A write can't be stamped before the first handshake.
        is_on = self._settings.hedging and self._has_connected
        return is_on and call.kind in hedge_safety.CLASSES and self._health.has_several()

    def _until_due(
        self, first: Pending, class_: Class, near: Collection[str], owners: Collection[str]
    ) -> Steps[str | None]:
        """Returns the endpoint for a hedge, or `None` once the first attempt has ended."""
        call, policy = first.call, self.policy
        is_safe = hedge_safety.may_hedge(call.kind, call.encode(), self._linearizable)
        while not first.future.done():
            now = time.monotonic()
            age = now - call.began
            is_suspect = call.endpoint in policy.avoided(now) or age >= policy.late_after(class_)
            if is_suspect and (other := self._alternative(call.endpoint, near, owners)):
                if policy.take_pings(call.endpoint, class_, age, now):
                    yield from self._ping_both(call.endpoint, other)
                if is_safe and policy.take_hedge(call.endpoint, class_, age):
                    return other
            yield Wait([first], min(max(age / 8, _CHECK_MIN), _CHECK_MAX))
        return None

    def _hedge(self, first: Pending, endpoint: str, attempts: Attempts) -> Steps[Pending]:
        """Returns the attempt that counts, once it has ended."""
        self.hedges += 1
        flags = frames.REPEATED if attempts.is_write else frames.REQUEST
        hedge = yield Start(
            dataclasses.replace(first.call, endpoint=endpoint, flags=flags, began=time.monotonic())
        )
        assert isinstance(hedge, Pending)
        try:
            if attempts.is_write:
                # The context in a reply to the first attempt may not cover the hedge.
                yield Wait([hedge])
                counting = first if hedge_safety.has_had_no_effect(hedge.future.result()) else hedge
            else:
                yield Wait([first, hedge])
                ended, other = (first, hedge) if first.future.done() else (hedge, first)
                counting = ended if _is_good(ended.future.result()) else other
            yield Wait([counting])
        finally:
            hedge.abandon()
        if counting is hedge:
            attempts.tried.append(endpoint)
            superseded = Failure(TimedOut, "no reply before the hedge")
            attempts.fail(first.call.endpoint, superseded, may_be_applied=True)
        return counting

    def _alternative(
        self, endpoint: str, near: Collection[str] = (), owners: Collection[str] = ()
    ) -> str | None:
        skipped = {endpoint, *self.policy.avoided(time.monotonic())}
        other = self._health.alternative(skipped, near, owners)
        # A local quorum would count in another zone.
        return None if endpoint in near and other not in near else other

    def _ping_both(self, endpoint: str, witness: str | None) -> Steps[None]:
        patience = self._settings.attempt_timeout
        for name in (endpoint, witness):
            now = time.monotonic()
            if name is None or not self.policy.start_ping(name, now, now + patience):
                continue
            self.pings += 1
            encode = functools.partial(messages.pack, {})
            ping = yield Start(
                Call(name, messages.PING, frames.REQUEST, encode, now + patience, patience, now)
            )
            assert isinstance(ping, Pending)
            ping.future.add_done_callback(functools.partial(self._end_ping, ping))

    def _end_ping(self, ping: Pending, _future: object) -> None:
        if not ping.future.cancelled():
            now, verdict = time.monotonic(), _verdict(ping.future.result())
            self.policy.end_ping(ping.call.endpoint, verdict, now - ping.call.began, now)


def _is_good(answer: Frame | Lost) -> bool:
    return isinstance(answer, Frame) and answer.flags == frames.REPLY


def _verdict(answer: Frame | Lost) -> Verdict:
    if isinstance(answer, Lost):
        return Verdict.LOST
    if answer.flags == frames.ERROR:
        return Verdict.UNKNOWN
    try:
        is_sick = messages.decode(lambda pong: pong["is_sick"], messages.unpack(answer.body))
    except Failure:
        return Verdict.UNKNOWN
    return Verdict.SICK if is_sick else Verdict.WELL
