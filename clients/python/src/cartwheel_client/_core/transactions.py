"""Transactions and snapshot reads, as they are sent. Neither is ever hedged."""

import contextlib
import dataclasses
import functools
import os
from collections.abc import Iterable, Sequence
from typing import Any, TypeVar

from ..errors import Error, TransactionFailed
from ..values import ItemResult
from . import messages, refusals
from .exchange import Exchange, Request
from .follower import Follower
from .items import key_bytes
from .steps import Steps
from .terms import Condition, Expiry, Operation

R = TypeVar("R")


@dataclasses.dataclass(frozen=True)
class Action:
    """What a transaction requires of one key, and does to it. The methods of `Item` make one."""

    bucket: str
    key: bytes
    # These fields may hold values, which don't belong in a log.
    _condition: Condition = dataclasses.field(repr=False)
    _operation: Operation | str = dataclasses.field(repr=False)
    _expiry: Expiry = dataclasses.field(repr=False)


class Transactions:
    def __init__(self, exchange: Exchange, follower: Follower) -> None:
        self._exchange, self._follower = exchange, follower

    def transact(
        self, actions: Iterable[Action], request_id: str | bytes | None, deadline: float
    ) -> Steps[list[ItemResult]]:
        request = os.urandom(16) if request_id is None else _id(request_id)
        return self.commit(actions, request, deadline)

    def commit(
        self, actions: Iterable[Action], request_id: bytes, deadline: float
    ) -> Steps[list[ItemResult]]:
        items = [_fields(action) for action in actions]
        body = messages.pack((items, request_id))
        decode = functools.partial(messages.transacted, len(items))
        try:
            request = Request(messages.TRANSACT, lambda: body, decode)
            return (yield from self._ask(request, items, deadline))
        except TransactionFailed as error:
            refusals.add_failure(error)
            raise

    def release(
        self, keys: Sequence[tuple[str, bytes]], request_id: bytes, deadline: float
    ) -> Steps[None]:
        """Ends the reservations of an update that writes nothing. They also end by themselves."""
        checks = [Action(bucket, key, None, "Check", None) for bucket, key in keys]
        with contextlib.suppress(Error):
            yield from self.commit(checks, request_id, deadline)

    def snapshot(
        self,
        keys: Sequence[tuple[str, bytes]],
        update: tuple[bytes, bool, int] | None,
        deadline: float,
    ) -> Steps[tuple[list[messages.Got], bool]]:
        """`update` has the fields of a `PlannedUpdate` (PROTOCOL.md)."""
        body = messages.pack((keys, update))
        decode = functools.partial(messages.snapshot, len(keys))
        return self._ask(Request(messages.GET_SNAPSHOT, lambda: body, decode), keys, deadline)

    def _ask(
        self, request: Request[R], items: Sequence[tuple[Any, ...]], deadline: float
    ) -> Steps[R]:
        """Prefers the owner of the first item, which begins with its bucket and its key."""
        yield from self._follower.refresh(deadline)
        if items:
            request.owners = self._follower.owners(*items[0][:2])
        attempts = self._exchange.attempts(request.kind, deadline)
        return (yield from self._exchange.ask(request, attempts))


def _fields(action: Action) -> tuple[Any, ...]:
    if not isinstance(action, Action):
        raise TypeError(
            f"a transaction takes actions, not {type(action).__name__}: "
            "call `put`, `delete`, `add` or `check` of an item"
        )
    return action.bucket, action.key, action._condition, action._operation, action._expiry


def _id(given: str | bytes) -> bytes:
    """FNV-1a, as in the other clients. It leaves out the items, so that nodes notice a reuse."""
    digest = 0x6C62272E07BB014262B821756295C58D
    for byte in key_bytes(given):
        digest = (digest ^ byte) * (1 << 88 | 0x13B) % (1 << 128)
    return digest.to_bytes(16, "big")
