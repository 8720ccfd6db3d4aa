"""What a node's error means for the client."""

from .. import errors
from ..errors import Error, Refusal
from .messages import Stored, item_failure
from .steps import Failure

_BY_NAME: dict[str, type[Error]] = {
    "BadContext": errors.BadContext,
    "BadPartitionKey": errors.BadPartitionKey,
    "BadTransaction": errors.BadTransaction,
    "BoundExceeded": errors.BoundExceeded,
    "BucketExists": errors.BucketExists,
    "ConditionFailed": errors.ConditionFailed,
    "ContextRequired": errors.ContextRequired,
    "CounterOverflow": errors.CounterOverflow,
    "Forbidden": errors.Forbidden,
    "NoFeed": errors.NoFeed,
    "NotAnInteger": errors.NotAnInteger,
    "NotInHistory": errors.NotInHistory,
    "NotLinearizable": errors.NotLinearizable,
    "NotOrdered": errors.NotOrdered,
    "NotPartitioned": errors.NotPartitioned,
    "Overloaded": errors.Overloaded,
    "QuotaExceeded": errors.QuotaExceeded,
    "RateLimited": errors.RateLimited,
    "RecordTooLarge": errors.RecordTooLarge,
    "RequestIdReused": errors.RequestIdReused,
    "RetryTooLate": errors.RetryTooLate,
    "SetFull": errors.SetFull,
    "StaleCursor": errors.StaleCursor,
    "TimedOut": errors.TimedOut,
    "TlsRequired": errors.TlsRequired,
    "TooManySiblings": errors.TooManySiblings,
    "TransactionAborted": errors.TransactionAborted,
    "TransactionFailed": errors.TransactionFailed,
    "Unauthenticated": errors.Unauthenticated,
    "UnknownBucket": errors.UnknownBucket,
    "VersionInactive": errors.VersionInactive,
    "WrongCluster": errors.WrongCluster,
    "WrongType": errors.WrongType,
}

_BY_KIND: dict[str, type[Error]] = {
    "Retry": errors.Unavailable,
    "RetryElsewhere": errors.Unavailable,
    # For a read. A write in doubt is wrapped in `OutcomeUnknown`, whatever its last error.
    "OutcomeUnknown": errors.Unavailable,
    "FixRequest": errors.InvalidRequest,
    "Conflict": errors.Conflict,
    "NotAllowed": errors.NotAllowed,
}

_BY_ITEM_FAILURE: dict[str, type[errors.Conflict]] = {
    "BoundExceeded": errors.BoundExceeded,
    "ConditionFailed": errors.ConditionFailed,
    "NotAnInteger": errors.NotAnInteger,
}

_NEVER_RETRIED = ("Outranked", "CallLost", "LayoutUndecided", "IncrementInDoubt", "RetryTooLate")

_MISSING_QUORUM = ("OwnersDown", "QuorumUnreachable")
_LOWER_LEVEL = (
    "a lower consistency level, such as w=1 or r=1, needs fewer owners, "
    "unless the bucket is linearizable or the write conditional"
)


def failure(refusal: Refusal) -> Failure:
    error = _BY_NAME.get(refusal.name) or _BY_KIND.get(refusal.kind, Error)
    return Failure(error, refusal.message, refusal)


def add_failure(error: errors.TransactionFailed) -> None:
    """Adds the index of the item, and the error that the item would have got on its own."""
    assert error.refusal is not None
    error.item, (name, number) = error.refusal.details[0], item_failure(error.refusal.details[1])
    cause = _BY_ITEM_FAILURE.get(name, errors.Conflict)(str(error))
    if isinstance(cause, errors.ConditionFailed):
        cause.version = number
    elif isinstance(cause, errors.BoundExceeded):
        cause.total = number
    error.failure, cause.attempts, cause.refusal = cause, error.attempts, error.refusal


def advise_lower_level(error: Error, level: int | str) -> None:
    """Adds advice to the error of a request at `level` that has missed a quorum of several."""
    if level == 1 or not isinstance(error, errors.Unavailable | errors.OutcomeUnknown):
        return
    refused = (attempt.refusal for attempt in error.attempts if attempt.refusal)
    if any(one.name in _MISSING_QUORUM and one.details[0] > 1 for one in refused):
        error.args = (f"{error}; {_LOWER_LEVEL}",)


def leaves_outcome_open(refusal: Refusal) -> bool:
    """A kind that this client does not know promises nothing."""
    return refusal.kind == "OutcomeUnknown" or refusal.kind not in _BY_KIND


def is_definite(refusal: Refusal) -> bool:
    """Whether a linearizable bucket has decided that no attempt of the write is ever applied."""
    if refusal.name == "ConditionFailed":
        return refusal.details[1] is not None
    return refusal.name in ("BoundExceeded", "NotAnInteger", "TransactionFailed")


def is_retryable(refusal: Refusal) -> bool:
    if refusal.kind == "OutcomeUnknown":
        return refusal.name not in _NEVER_RETRIED
    return refusal.kind in ("Retry", "RetryElsewhere")


def retry_after(refusal: Refusal) -> float:
    """The seconds that the node asks the client to wait."""
    at = {"Overloaded": 0, "RateLimited": 2}.get(refusal.name)
    return 0.0 if at is None else float(refusal.details[at]) / 1000


def siblings(refusal: Refusal) -> tuple[Stored, bytes] | None:
    """The siblings that the error carries, and the context that covers them."""
    at = {"TooManySiblings": 4, "RecordTooLarge": 3}.get(refusal.name)
    return None if at is None else (refusal.details[at], refusal.details[at + 1])
