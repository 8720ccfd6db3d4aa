"""The operations that read a key, and then replace what they have read.

They start over only after a `Conflict`, which guarantees that nothing was written: a write in doubt
raises `OutcomeUnknown`, so no change is applied twice.

The read before an unconditional write carries the write's w, pw and dw, so that the read succeeds
wherever the write would. The read before a conditional write keeps its r, since the result of the
call says what the key holds.
"""

import dataclasses
import time
from collections.abc import Callable
from typing import Generic, TypeVar, cast

from ..errors import ConditionFailed, Conflict, RecordTooLarge, TooManySiblings
from ..options import ReadWriteOptions, Ttl, UpdateOptions
from ..values import Deleted, Key, PutItem, Updated, Written
from . import refusals
from .health import jitter
from .items import Quorums, for_reading, key_bytes, quorums
from .messages import Got
from .operations import Operations, Options
from .steps import Sleep, Steps
from .terms import DELETE_OPTIONS, Terms, latest_expiry, terms

T = TypeVar("T")

_ROUNDS_MAX = 8
_PAUSE_MIN, _PAUSE_MAX = 0.001, 0.05


class Rounds:
    """The rounds of one call, which share one deadline."""

    def __init__(self, deadline: float) -> None:
        self.deadline, self._count, self._pause = deadline, 0, _PAUSE_MIN

    def start_over(self, error: Conflict) -> Steps[None]:
        """Raises the error if it ends the call. A lost race is repeated until the deadline."""
        if isinstance(error, ConditionFailed):
            yield from self.pause(error)
        else:
            self._count += 1
            if self._count == _ROUNDS_MAX:
                raise error

    def pause(self, error: Conflict) -> Steps[None]:
        """Backs off after a lost race, or raises its error if no time is left for another round."""
        pause, self._pause = self._pause * jitter(), min(self._pause * 2, _PAUSE_MAX)
        # A write that begins just before the deadline would end with an unknown outcome.
        if time.monotonic() + pause + _PAUSE_MAX >= self.deadline:
            raise error
        yield Sleep(pause)


def replace(bucket: Operations[T], item: PutItem[T], options: Options) -> Steps[Written]:
    levels = quorums({"notfound_ok": True, **options}, UpdateOptions.__optional_keys__)
    key, own, deadline = key_bytes(item.key), terms(options), bucket.deadline(options)
    _, context, *_ = yield from bucket.fetch(key, levels, deadline, "Head")
    item = dataclasses.replace(item, context=context)
    return (yield from bucket.write(item, levels, own, deadline))


def delete(
    bucket: Operations[T],
    key: Key,
    context: bytes | None,
    request_id: str | bytes | None,
    options: Options,
) -> Steps[Deleted]:
    if context is not None or "if_version" in options or "if_value" in options:
        return (yield from bucket.delete(key, context or b"", request_id, options))
    if request_id is not None:
        raise ValueError("`request_id` needs a context: a repeat would read, and delete, anew")
    key, levels = key_bytes(key), quorums(options, DELETE_OPTIONS)
    own, rounds = terms(options), Rounds(bucket.deadline(options))
    reading = levels if own.condition is None else for_reading(levels)
    while True:
        stored, context, _, version = yield from bucket.fetch(key, reading, rounds.deadline, "Head")
        if not stored:
            return Deleted(context, 0, version=version)
        try:
            done = yield from bucket.erase(key, context, levels, own, rounds.deadline)
            # Of two racing deletes in a linearizable bucket, only one finds the value.
            return Deleted(done.context, len(stored)) if version is None else done
        except ConditionFailed as error:
            yield from rounds.start_over(error)


def expire(bucket: Operations[T], key: Key, ttl: Ttl, options: Options) -> Steps[bool]:
    # With a fallback in its quorum, the read could miss the value.
    strict = {**options, "strict": True}
    key, levels = key_bytes(key), quorums(strict, ReadWriteOptions.__optional_keys__)
    own, rounds = terms({"ttl": ttl, "if_unchanged": True}), Rounds(bucket.deadline(options))
    while True:
        got = yield from bucket.fetch(key, for_reading(levels), rounds.deadline)
        if not got[0]:
            return False
        if len(got[0]) > 1:
            # Raises `Conflict`.
            bucket.decoded(got).value()
        try:
            yield from bucket.rewrite(key, got, levels, own, rounds.deadline)
            return True
        except ConditionFailed as error:
            yield from rounds.start_over(error)


class Update(Generic[T]):
    """Read, resolve, change, write."""

    def __init__(
        self,
        bucket: Operations[T],
        key: Key,
        resolve: Callable[[list[T]], T] | None,
        options: Options,
    ) -> None:
        self._bucket, self._key, self._resolve = bucket, key_bytes(key), resolve
        self._levels = quorums(options, UpdateOptions.__optional_keys__)
        self._expiry = terms(options).expiry
        self._rounds = Rounds(bucket.deadline(options))

    def run(self, change: Callable[[T | None], T], is_conditional: bool) -> Steps[Updated[T]]:
        reading = for_reading(self._levels) if is_conditional else self._levels
        got = yield from self._read(reading)
        while True:
            value = change(self._merged(got) if got[0] else None)
            condition = ("Unchanged" if got[0] else "Absent") if is_conditional else None
            try:
                written = yield from self._write(value, got, condition)
                return Updated(value, written.context, written.version)
            except TooManySiblings as error:
                yield from self._rounds.start_over(error)
                got = _carried(error)
            except ConditionFailed as error:
                # Another client has written the key since the read.
                yield from self._rounds.start_over(error)
                got = yield from self._read(reading)

    def _read(self, levels: Quorums) -> Steps[Got]:
        """Reads the whole record, after merging parts of it if it is too large for one reply."""
        while True:
            try:
                return (yield from self._bucket.fetch(self._key, levels, self._rounds.deadline))
            except RecordTooLarge as error:
                yield from self._rounds.start_over(error)
                if not error.values:
                    raise
                part = _carried(error)
                yield from self._write(self._merged(part), part)

    def _write(self, value: T, got: Got, condition: str | None = None) -> Steps[Written]:
        stored, context, *_ = got
        item, own = (
            PutItem(self._key, value, context),
            Terms(self._expiry or latest_expiry(stored), condition),
        )
        return self._bucket.write(item, self._levels, own, self._rounds.deadline)

    def _merged(self, got: Got) -> T:
        found = self._bucket.decoded(got)
        if len(found.values) > 1 and self._resolve is not None:
            return self._resolve(found.values)
        return cast(T, found.value())


def _carried(error: Conflict) -> Got:
    siblings = error.refusal and refusals.siblings(error.refusal)
    assert siblings
    return *siblings, False, None
