"""The keys of transactions, and the reads and updates of several keys at one instant."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Generic, TypeVar

from ..errors import ConditionFailed, TransactionFailed
from ..options import ItemCondition, ItemOptions
from ..values import Key, Object, PutItem
from .items import key_bytes
from .messages import Got
from .operations import Operations, Options, signed
from .steps import Steps
from .terms import Operation, latest_expiry
from .transactions import Action, Transactions
from .update import Rounds

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")

_CONDITION, _EXPIRING = ItemCondition.__optional_keys__, ItemOptions.__optional_keys__


class Item(Generic[T]):
    """A key of a linearizable bucket; see `Bucket.item`.

    Its methods send no request: each returns an action for `transact`, with at most one condition.
    """

    def __init__(self, bucket: Operations[T], key: Key) -> None:
        self._bucket, self._key = bucket, key_bytes(key)

    def put(
        self,
        value: T,
        *,
        content_type: str | None = None,
        metadata: Mapping[str, str] | None = None,
        **options: Unpack[ItemOptions],
    ) -> Action:
        """Stores a value."""
        attributes = self._bucket.attributes(PutItem(self._key, value, b"", content_type, metadata))
        store = {"Store": (self._bucket.encoded(value), attributes)}
        return self._action(store, options, _EXPIRING)

    def delete(self, **condition: Unpack[ItemCondition]) -> Action:
        """Deletes the key's value, if it has one."""
        return self._action("Delete", condition, _CONDITION)

    def add(
        self, delta: int = 1, *, bound: int | None = None, **options: Unpack[ItemOptions]
    ) -> Action:
        """Adds a number to decimal text; a key without a value counts as 0.

        The transaction fails if the total would pass `bound`: a maximum, or a minimum for a
        negative `delta`. An expiry applies only to a new counter.
        """
        limit = None if bound is None else signed("a bound", bound)
        increment = {"Increment": (signed("an increment", delta), limit)}
        return self._action(increment, options, _EXPIRING)

    def check(self, **condition: Unpack[ItemCondition]) -> Action:
        """Changes nothing, but the condition must hold at the instant of the commit."""
        return self._action("Check", condition, _CONDITION)

    def _action(
        self, operation: Operation | str, options: Options, allowed: frozenset[str]
    ) -> Action:
        if unknown := options.keys() - allowed:
            raise TypeError(f"unexpected options {sorted(unknown)}: expected {sorted(allowed)}")
        expiry, condition, _ = self._bucket.terms(options)
        condition = {"Version": 0} if condition == "Absent" else condition
        return Action(self._bucket.name, self._key, condition, operation, expiry)

    def _replacing(self, got: Got, value: T | None) -> Action:
        """The action that turns what a snapshot has read into `value`."""
        stored, _, _, version = got
        if value is None:
            # A codec may decode a stored value to `None`, as `JSON` does with null.
            is_unchanged = self._bucket.decoded(got).value() is None
            return (self.check if is_unchanged else self.delete)(if_version=version)
        if not stored:
            return self.put(value, if_version=version)
        [[old, attributes, *_]], new = stored, self._bucket.encoded(value)
        if new == old:
            return self.check(if_version=version)
        store, expiry = {"Store": (new, attributes)}, latest_expiry(stored)
        return Action(self._bucket.name, self._key, {"Version": version or 0}, store, expiry)


def snapshot(
    transactions: Transactions, items: Iterable[Item[T]], deadline: float
) -> Steps[list[Object[T]]]:
    listed = list(items)
    read, _ = yield from transactions.snapshot(_keys(listed), None, deadline)
    return _decoded(listed, read)


def update_all(
    transactions: Transactions,
    items: Iterable[Item[T]],
    change: Callable[[list[T | None]], Sequence[T | None]],
    deadline: float,
) -> Steps[list[T | None]]:
    listed, rounds, has_lost_a_race = list(items), Rounds(deadline), False
    keys = _keys(listed)
    last_try_ms = 0
    while True:
        request_id = os.urandom(16)
        update = (request_id, has_lost_a_race, last_try_ms)
        read, is_reserved = yield from transactions.snapshot(keys, update, deadline)
        began = time.monotonic()
        try:
            values, actions = _changed(listed, read, change)
        except Exception:
            if is_reserved:
                yield from transactions.release(keys, request_id, deadline)
            raise
        ended = time.monotonic()
        try:
            if any(action._operation != "Check" for action in actions):
                yield from transactions.commit(actions, request_id, deadline)
            elif is_reserved:
                yield from transactions.release(keys, request_id, deadline)
            return values
        except TransactionFailed as error:
            if not isinstance(error.failure, ConditionFailed):
                raise
            # Without a reservation, the time of a commit is mostly its wait for other updates.
            ended = time.monotonic() if is_reserved else ended
            last_try_ms = int(1000 * (ended - began))
            yield from rounds.pause(error)
            has_lost_a_race = True


def _changed(
    items: list[Item[T]], read: list[Got], change: Callable[[list[T | None]], Sequence[T | None]]
) -> tuple[list[T | None], list[Action]]:
    changed = change([found.value() for found in _decoded(items, read)])
    if changed is None:
        raise TypeError("`change` must return the list of the new values")
    values = list(changed)
    if len(values) != len(items):
        raise ValueError(f"`change` has returned {len(values)} values for {len(items)} keys")
    return values, list(map(Item._replacing, items, read, values))


def _keys(items: list[Item[T]]) -> list[tuple[str, bytes]]:
    if not all(isinstance(item, Item) for item in items):
        raise TypeError("the keys must be items: pass `bucket.item(key)` for each")
    return [(item._bucket.name, item._key) for item in items]


def _decoded(items: list[Item[T]], read: list[Got]) -> list[Object[T]]:
    return [item._bucket.decoded(got) for item, got in zip(items, read, strict=True)]
