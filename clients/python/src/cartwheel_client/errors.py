"""Exceptions. A write that may have been applied always raises `OutcomeUnknown`."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Refusal:
    """An error as a node sent it. The client protocol lists the names and their fields."""

    kind: str
    message: str
    name: str
    details: Any

    def __repr__(self) -> str:
        # The details may hold stored values, which don't belong in a log.
        return f"Refusal({self.name}: {self.message})"


@dataclass(frozen=True)
class Attempt:
    """A failed attempt of a request."""

    endpoint: str
    error: "type[Error]"
    message: str
    refusal: Refusal | None = None
    in_doubt: bool = False
    """Whether the request was a write that this attempt may have applied."""


class Error(Exception):
    """Base class of all errors of requests. The client has already retried within the timeout."""

    attempts: Sequence[Attempt] = ()
    refusal: Refusal | None = None
    """The node's error, if one ended the request."""
    outcome_is_unknown: bool = False
    """If false, the request has written nothing."""


class OutcomeUnknown(Error):
    """The write may have been applied, or may still be. `__cause__` is its last error."""

    outcome_is_unknown = True


class RetryTooLate(OutcomeUnknown):
    """A linearizable key has had too many writes to tell whether an earlier attempt was applied."""


class Unavailable(Error):
    """Nothing was written, and the same request may succeed later."""


class Unreachable(Unavailable):
    """No endpoint accepted a connection, or every connection broke."""


class TimedOut(Unavailable):
    """A read got no result in time, or a write could not be sent in time."""


class Overloaded(Unavailable):
    """Backpressure: the nodes have too many requests in flight."""


class RateLimited(Unavailable):
    """The bucket gets more requests per second than its rate limit allows."""


class IncompleteListing(Unavailable):
    """Too many owners of some partitions are down, so a listing would miss keys."""

    partitions: Sequence[int] = ()


class TransactionAborted(Unavailable):
    """Each attempt of the transaction has ended before its commit."""


class InvalidRequest(Error):
    """Nothing was written, and the same request would fail again."""


class UnknownBucket(InvalidRequest):
    """No bucket has that name."""


class BadContext(InvalidRequest):
    """The context was not made by this cluster for this key, or is too old for its counter."""


class WrongType(InvalidRequest):
    """The operation does not fit the type of the bucket: bytes, set, counter or map."""


class NotOrdered(InvalidRequest):
    """Only an ordered bucket can be scanned."""


class NotPartitioned(InvalidRequest):
    """Only a partitioned bucket has queries."""


class BadPartitionKey(InvalidRequest):
    """A key of a partitioned bucket has no "/", or the partition key of a query has one."""


class BadTransaction(InvalidRequest):
    """A transaction or a snapshot read has no key, too many keys or bytes, or one key twice."""


class RequestIdReused(InvalidRequest):
    """The request id belongs to a transaction with other items, within the last ten minutes."""


class NotLinearizable(InvalidRequest):
    """Transactions, locks, `bound`, `if_version` and `if_value` need a linearizable bucket."""


class NoFeed(InvalidRequest):
    """Only a bucket with a change feed can be watched."""


class StaleCursor(InvalidRequest):
    """The watch would miss changes: discard your copy, and watch again without a cursor."""


class NotInHistory(InvalidRequest):
    """The bucket has no history, or a read from this cursor or time would miss changes."""


class RequestTooLong(InvalidRequest):
    """The request is over the frame limit of the nodes, and was not sent."""


class Conflict(Error):
    """The key has siblings. Merge `values`, and put the result with `context`."""

    values: Sequence[Any] = ()
    context: bytes = b""


class TooManySiblings(Conflict):
    """The put would take the key over its limits; `values` are the stored siblings."""


class RecordTooLarge(Conflict):
    """The siblings don't fit into one reply; `values` are those that fit."""


class ContextRequired(Conflict):
    """The write needs the context of a read. This error has no values: read the key."""


class ConditionFailed(Conflict):
    """The condition of the write does not hold. This error has no `values`."""

    version: int | None = None
    """In a linearizable bucket, the version that the write has found; 0 for no value."""
    value: Any = None
    """The value of that version; `None` if there is none, or if a retry finds it replaced."""


class BoundExceeded(Conflict):
    """An increment in a linearizable bucket would pass its bound, or the range of 64 bits."""

    total: int = 0
    """The total without the increment."""


class NotAnInteger(Conflict):
    """An increment in a linearizable bucket has found a value that is not a decimal integer."""


class TransactionFailed(Conflict):
    """An item has failed, so no attempt of the transaction has had or will have an effect."""

    item: int = 0
    """The index of the item, from 0."""
    failure: Conflict
    """`ConditionFailed` with its `version` but no `value`, `BoundExceeded` or `NotAnInteger`."""


class LockHeld(Conflict):
    """Another holder had the lock for the whole wait."""


class LeaseLost(Conflict):
    """The lease of a lock has ended, or another client has changed the lock's key."""


class SetFull(Conflict):
    """A set or a map is at its limit of elements, fields or bytes. This error has no values."""


class CounterOverflow(Conflict):
    """The counter would leave the range of a signed 64-bit number. This error has no values."""


class BucketExists(Conflict):
    """A bucket of that name exists with another policy. This error has no values."""


class NotAllowed(Error):
    """The cluster refuses this client or this request."""


class TlsRequired(NotAllowed):
    """The node speaks TLS, and the client has no `tls`."""


class WrongCluster(NotAllowed):
    """All endpoints belong to another cluster than the one that the client has first reached.

    With the argument `cluster`, the client expects the cluster of that id instead.
    """


class Unauthenticated(NotAllowed):
    """The user, the password or the certificate is wrong or missing."""


class Forbidden(NotAllowed):
    """The user lacks the role for this request in this bucket."""


class QuotaExceeded(NotAllowed):
    """The bucket is over its quota, and refuses to grow: delete keys, or raise the quota."""


class VersionInactive(NotAllowed):
    """The request needs a cluster version that is not active: see `cartwheel cluster upgrade`."""


class ProtocolError(Error):
    """A node sent an invalid reply."""


class BadValue(Error):
    """The codec can't decode a stored value. A write with `context` replaces all `values`."""

    values: Sequence[bytes] = ()
    context: bytes = b""


class BatchError(Error):
    """Some items of a batch failed; the other items are done."""

    outcomes: Sequence[Any] = ()
    """For each item, in order, its result or its `Error`."""
