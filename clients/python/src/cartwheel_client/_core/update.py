"""Read, resolve, change, write."""

from collections.abc import Callable, Sequence
from typing import Generic, TypeVar

from ..errors import ContextRequired, RecordTooLarge, TooManySiblings
from ..values import Key, Object, PutItem, Updated
from .items import READ_OPTIONS, key_bytes, quorums
from .operations import Operations, Options
from .steps import Steps
from .terms import EXPIRING_OPTIONS, terms

T = TypeVar("T")

_ROUNDS_MAX = 8


class Update(Generic[T]):
    """One update. It starts over only after a `Conflict`, which guarantees that nothing was
    written: a write in doubt raises `OutcomeUnknown`, so `change` is never applied twice."""

    def __init__(
        self,
        bucket: Operations[T],
        key: Key,
        resolve: Callable[[list[T]], T],
        change: Callable[[T | None], T],
        options: Options,
    ) -> None:
        self._bucket, self._key, self._resolve, self._change = (
            bucket,
            key_bytes(key),
            resolve,
            change,
        )
        self._levels = quorums(options, READ_OPTIONS | EXPIRING_OPTIONS)
        self._terms = terms(options)
        self._deadline = bucket.deadline(options)
        self._rounds = 0

    def run(self) -> Steps[Updated[T]]:
        found = yield from self._read()
        while True:
            value = self._change(self._merged(found.values) if found.values else None)
            try:
                context = yield from self._write(value, found.context)
            except TooManySiblings as error:
                self._start_over(error)
                found = Object(list(error.values), error.context)
            except ContextRequired as error:
                # Another client has created the key since the read.
                self._start_over(error)
                found = yield from self._read()
            else:
                return Updated(value, context)

    def _read(self) -> Steps[Object[T]]:
        """Reads the whole record, after merging parts of it if it is too large for one reply."""
        while True:
            try:
                return (yield from self._bucket.read(self._key, b"", self._levels, self._deadline))
            except RecordTooLarge as error:
                self._start_over(error)
                if not error.values:
                    raise
                yield from self._write(self._merged(error.values), error.context)

    def _write(self, value: T, context: bytes) -> Steps[bytes]:
        item = PutItem(self._key, value, context)
        write = self._bucket.write(item, self._levels, self._terms, self._deadline)
        return (yield from write).context

    def _merged(self, values: Sequence[T]) -> T:
        return values[0] if len(values) == 1 else self._resolve(list(values))

    def _start_over(self, error: Exception) -> None:
        self._rounds += 1
        if self._rounds == _ROUNDS_MAX:
            raise error
