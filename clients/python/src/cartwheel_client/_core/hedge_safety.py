"""Which requests may be hedged, and which reply to a hedged write counts."""

from collections.abc import Container

from . import frames, messages, refusals
from .hedge_policy import Class
from .steps import Failure, Frame, Lost, Stage

# A longer request is slow because of its size.
_HEDGED_SIZE_MAX = 64 * 1024

CLASSES = {
    messages.GET: Class.GET,
    messages.PUT: Class.WRITE,
    messages.DELETE: Class.WRITE,
    messages.WATCH: Class.WATCH,
    messages.GET_BATCH: Class.BULK,
    messages.PUT_BATCH: Class.BULK,
    messages.DELETE_BATCH: Class.BULK,
    messages.LIST: Class.BULK,
    messages.SCAN: Class.BULK,
}


def class_of(kind: int, body: bytes) -> Class:
    is_large = len(body) > _HEDGED_SIZE_MAX and kind != messages.WATCH
    return Class.BULK if is_large else CLASSES[kind]


def may_hedge(kind: int, body: bytes, linearizable: Container[str]) -> bool:
    """Whether two nodes may coordinate a request at the same time."""
    if len(body) > _HEDGED_SIZE_MAX:
        return kind == messages.WATCH
    if kind == messages.PUT:
        bucket, _, operation, _, _, issued, _ = messages.unpack(body)
        is_plain_store = "Store" in operation and operation["Store"][3] is None
        only_sets_fields = "UpdateMap" in operation and not operation["UpdateMap"][1]
        is_idempotent = is_plain_store or only_sets_fields or "Add" in operation
    elif kind == messages.DELETE:
        bucket, _, _, _, _, issued, condition = messages.unpack(body)
        is_idempotent = condition is None
    else:
        return kind not in messages.WRITES
    return issued is not None and (is_idempotent or bucket in linearizable)


def has_had_no_effect(hedge: Frame | Lost) -> bool:
    """Whether a hedge has neither written nor decided anything, so the first attempt counts."""
    if isinstance(hedge, Lost):
        return hedge.stage is not Stage.SENT
    if hedge.flags != frames.ERROR:
        return False
    try:
        refusal = messages.decode_refusal(messages.unpack(hedge.body))
    except Failure:
        return False
    if refusal.name in ("RetryTooLate", "IncrementInDoubt"):
        return True
    return not refusals.leaves_outcome_open(refusal) and not refusals.is_definite(refusal)
