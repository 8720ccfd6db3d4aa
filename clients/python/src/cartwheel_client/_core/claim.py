"""The protocol of a lock, which is that of `clients/rust/lock.rs`."""

import itertools
import math
import secrets
import time
from typing import Any

from ..codec import BYTES
from ..errors import ConditionFailed, Error, LeaseLost, LockHeld, OutcomeUnknown, Unavailable
from ..options import Duration
from ..values import Key, LockHolder, PutItem
from . import durations
from .feed import Feed
from .health import jitter
from .items import WRITE_OPTIONS, key_bytes, quorums
from .operations import Operations
from .steps import Sleep, Steps
from .terms import terms
from .transaction_item import Item
from .transactions import Action

# A shorter lease would not survive a failover, and a longer one would block successors for days.
_LEASE_MIN, _LEASE_MAX = 0.5, 24 * 3600
_PAUSE_MIN, _PAUSE_MAX = 0.005, 0.2
# The longest wait for an event. A try finds an expired lease sooner than the feed does.
_WATCHED_PAUSE = 1.0


class Claim:
    """One acquisition of a lock. Threads share it without a mutex, since no flag is ever reset."""

    def __init__(
        self,
        bucket: Operations[Any],
        name: Key,
        lease: Duration,
        wait: Duration | None,
        value: Key | None = None,
    ) -> None:
        self._lease = durations.seconds("lease", lease)
        if not _LEASE_MIN <= self._lease <= _LEASE_MAX:
            raise ValueError(f"a lease of {lease!r} is outside the limits of 500 ms to one day")
        self._wait = math.inf if wait is None else durations.seconds("wait", wait)
        self._bucket, self._name = bucket.with_codec(BYTES), name
        self._feed: Feed[bytes] | None = Feed(self._bucket, {"key": name})
        self._holder = secrets.token_hex(16).encode()
        if value is not None:
            self._holder += b" " + key_bytes(value)
        self._turns = itertools.count(secrets.randbits(16))
        self._until = -math.inf
        self._is_released = self.is_lost = False

    def acquire(self) -> Steps[int]:
        """Returns the fencing token."""
        end, pause = time.monotonic() + self._wait, _PAUSE_MIN
        while True:
            try:
                return (yield from self._try_acquisition())
            except Error as error:
                if not _is_transient(error) or time.monotonic() >= end:
                    raise
                if isinstance(error, LockHeld) and (yield from self._await_release(end)):
                    continue
            yield Sleep(min(max(end - time.monotonic(), 0), pause * (1 + jitter()) / 2))
            pause = min(2 * pause, _PAUSE_MAX)

    def is_held(self) -> bool:
        if time.monotonic() >= self._until:
            self.lose()
        return not (self.is_lost or self._is_released)

    def still_held(self) -> Action:
        return Item(self._bucket, self._name).check(if_value=self._holder)

    def lose(self) -> None:
        if not self._is_released:
            self.is_lost = True

    def schedule(self) -> tuple[bool, float]:
        """Whether to start a renewal now, and the pause before asking again.

        Renewals overlap: one at a frozen node must not use up the lease, and one at a slow disk
        must not be cut short.
        """
        left = self._until - time.monotonic()
        early = left - self._lease * 2 / 3
        return (False, early) if early > 0 else (True, min(self._lease / 10, 1.0, left))

    def renew(self) -> Steps[None]:
        until = self._held_until()
        try:
            # A frozen node looks healthy until an attempt times out, so the nodes take turns.
            yield from self._put(next(self._turns), if_value=self._holder)
        except Error as error:
            if not _is_transient(error):
                self.lose()
        else:
            if self.is_held():
                self._until = max(self._until, until)

    def end(self) -> None:
        """Marks the end of the guarded work: from now on, an expiry is no loss."""
        self._is_released = self.is_held()

    def release(self) -> Steps[None]:
        """Frees the lock after `end`, and never the lock of another holder."""
        try:
            yield from self._bucket.delete(self._name, b"", None, {"if_value": self._holder})
        except ConditionFailed:
            # A slow release may outlast a lease that has covered all of the work.
            self.is_lost |= time.monotonic() < self._until
        except Error:
            if not self.is_lost:
                raise
        if self.is_lost:
            raise self.loss()

    def loss(self) -> LeaseLost:
        return LeaseLost(
            f"the lease of the lock {self._name!r} has ended: another client may hold it"
        )

    def _held_until(self) -> float:
        """The end of a lease that is requested now, less a tenth for stopping and clock drift."""
        return time.monotonic() + self._lease * 0.9

    def _await_release(self, end: float) -> Steps[bool]:
        """Waits for a batch without a holder; false if the waiter has to poll instead."""
        # A request with less time could time out, which would count against a healthy node.
        until = min(time.monotonic() + _WATCHED_PAUSE, end - _PAUSE_MAX)
        if self._feed is None or until <= time.monotonic():
            return False
        try:
            while (wait := until - time.monotonic()) > 0:
                changes = yield from self._feed.poll(wait, end)
                if all(event.kind != "put" for event in changes.events):
                    break
        except Error as error:
            self._feed = self._feed if _is_transient(error) else None
            return False
        return True

    def _try_acquisition(self) -> Steps[int]:
        self._until = self._held_until()
        try:
            token = yield from self._take()
        except ConditionFailed:
            raise LockHeld(
                f"the lock {self._name!r} is held by another client, also after {self._wait:g} s: "
                "wait longer, or try again later"
            ) from None
        # The holder needs time for its first renewal.
        if time.monotonic() + self._lease / 3 >= self._until:
            raise self.loss()
        return token

    def _take(self) -> Steps[int]:
        try:
            # Unlike `if_absent`, this is refused by a bucket that could grant the lock twice.
            return (yield from self._put(if_version=0))
        except ConditionFailed as error:
            if error.value != self._holder:
                raise
        # An earlier try has succeeded, and its reply was lost or late.
        return (yield from self._put(if_value=self._holder))

    def _put(self, turn: int | None = None, **condition: object) -> Steps[int]:
        item, own = PutItem(self._name, self._holder), terms({"ttl": self._lease, **condition})
        levels, deadline = quorums({}, WRITE_OPTIONS), self._bucket.deadline({})
        return (yield from self._bucket.write(item, levels, own, deadline, turn)).version or 0


def holder(
    bucket: Operations[Any], name: Key, timeout: Duration | None
) -> Steps[LockHolder | None]:
    stored = (yield from bucket.with_codec(BYTES).get(name, b"", {"timeout": timeout})).value()
    return None if stored is None else LockHolder.of(stored)


def next_holder(
    bucket: Operations[Any], name: Key, known: LockHolder | None, wait: Duration | None
) -> Steps[LockHolder | None]:
    end = math.inf if wait is None else time.monotonic() + durations.seconds("wait", wait)
    while True:
        try:
            found = yield from holder(bucket, name, None)
            if found != known or time.monotonic() >= end:
                return found
        except Error as error:
            if not _is_transient(error) or time.monotonic() >= end:
                raise
        yield Sleep(min(max(end - time.monotonic(), 0), _PAUSE_MAX))


def _is_transient(error: Error) -> bool:
    is_wrong_stamp = error.refusal is not None and error.refusal.name == "WrongStamp"
    return is_wrong_stamp or isinstance(error, Unavailable | OutcomeUnknown | LockHeld | LeaseLost)


class BaseLock:
    """The members that `Lock` and `AsyncLock` share."""

    def __init__(self, claim: Claim, token: int) -> None:
        self._claim = claim
        self.token = token
        """The fencing token: above the token of every earlier holder. Renewals keep it.

        A paused process outlives any lease, so the guarded resource must refuse a token below the
        highest one that it has seen.
        """

    @property
    def is_held(self) -> bool:
        """False for ever once a renewal was refused, or none has succeeded for 90% of the lease."""
        return self._claim.is_held()

    def still_held(self) -> Action:
        """The action that makes a transaction fail unless this lock is still held at its commit."""
        return self._claim.still_held()

    def check(self) -> None:
        """Raises `LeaseLost` unless the lock is held."""
        if not self.is_held:
            raise self._claim.loss()
