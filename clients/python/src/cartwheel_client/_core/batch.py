"""Batches: split into frames, and retried until each item has its outcome."""

import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Generic, TypeVar

from ..errors import Attempt, Error, Refusal
from . import messages, refusals
from .attempts import error_of
from .exchange import Exchange, Request
from .items import Read, Write
from .steps import Sleep, Steps

T = TypeVar("T")

_ITEMS_MAX = 1024
# Far below the frame limit, so that one frame does not hold up a connection for long.
_BYTES_MAX = 1024 * 1024


def ask(
    exchange: Exchange,
    kind: int,
    items: Sequence[Read | Write],
    decode: Callable[[Any], T],
    deadline: float,
) -> Steps[list[T | Error]]:
    outcomes: list[T | Error] = []
    for part in _split(items):
        outcomes += yield from _Part(exchange, kind, part, decode, deadline).ask()
    return outcomes


def _split(items: Sequence[Read | Write]) -> Iterator[Sequence[Read | Write]]:
    start = size = 0
    for end, item in enumerate(items):
        if end > start and (end - start == _ITEMS_MAX or size + item.size > _BYTES_MAX):
            yield items[start:end]
            start, size = end, 0
        size += item.size
    if items:
        yield items[start:]


def _did_not_fit(reply: object) -> bool:
    return isinstance(reply, Refusal) and reply.name == "AnswerTooLarge"


class _Part(Generic[T]):
    """The items of one frame. A failed attempt of the frame counts for each item that was in it."""

    def __init__(
        self,
        exchange: Exchange,
        kind: int,
        items: Sequence[Read | Write],
        decode: Callable[[Any], T],
        deadline: float,
    ) -> None:
        self._exchange, self._kind, self._items, self._decode = exchange, kind, items, decode
        self._attempts = exchange.attempts(kind, deadline)
        self._attempts.is_repeat = any(item.is_repeat for item in items)
        self._open = list(range(len(items)))
        self._settled: dict[int, T | Error] = {}
        self._failed: dict[int, list[Attempt]] = {}

    def ask(self) -> Steps[list[T | Error]]:
        while self._open:
            try:
                replies = yield from self._send()
            except Error:
                break
            pause = self._take(replies)
            if pause is None:
                break
            yield Sleep(pause)
        for index in self._open:
            self._settled[index] = error_of(self._failed[index])
        return [self._settled[index] for index in range(len(self._items))]

    def _send(self) -> Steps[list[T | Refusal]]:
        items = [self._items[index] for index in self._open]
        request = Request(
            self._kind,
            lambda: messages.pack([[item.fields() for item in items]]),
            functools.partial(messages.outcomes, self._decode, len(items)),
        )
        try:
            return (yield from self._exchange.ask(request, self._attempts))
        finally:
            if self._attempts.failed:
                for index in self._open:
                    self._failed.setdefault(index, []).extend(self._attempts.failed)
                self._attempts.failed.clear()

    def _take(self, replies: list[T | Refusal]) -> float | None:
        """Settles what it can, and returns the pause before the next round if there is one."""
        asked, self._open = self._open, []
        temporary = []
        # A node fills its reply in the order in which the items end, so any item may be left out.
        may_shrink = not all(map(_did_not_fit, replies))
        for index, reply in zip(asked, replies, strict=True):
            if not isinstance(reply, Refusal):
                self._settled[index] = reply
            elif self._refused(index, reply, may_shrink=may_shrink):
                self._open.append(index)
                temporary += [reply] if refusals.is_retryable(reply) else []
        if temporary:
            return self._attempts.retry(max(temporary, key=refusals.retry_after))
        return 0.0 if self._open and self._attempts.allows(0.0) else None

    def _refused(self, index: int, refusal: Refusal, *, may_shrink: bool) -> bool:
        """Records the refusal of an item, and says whether to send the item again."""
        endpoint, is_open = self._attempts.tried[-1], refusals.leaves_outcome_open(refusal)
        failed = self._failed.setdefault(index, [])
        failed.append(
            self._attempts.note(endpoint, refusals.failure(refusal), may_be_applied=is_open)
        )
        did_not_fit = _did_not_fit(refusal) and may_shrink
        is_restamped = self._items[index].restamp(refusal, failed)
        if did_not_fit or is_restamped or refusals.is_retryable(refusal):
            return True
        self._settled[index] = error_of(failed)
        return False
