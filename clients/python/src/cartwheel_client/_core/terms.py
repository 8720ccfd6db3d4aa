"""The expiry, condition and operation of a write, as they are sent."""

import math
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, NamedTuple, TypeAlias

from ..options import DeleteOptions, ExpiringOptions, PutOptions
from ..values import UNIX_EPOCH

DELETE_OPTIONS = DeleteOptions.__optional_keys__
EXPIRING_OPTIONS = ExpiringOptions.__optional_keys__
PUT_OPTIONS = PutOptions.__optional_keys__

Operation: TypeAlias = str | dict[str, int]


class Terms(NamedTuple):
    ttl_ms: int | None = None
    condition: str | None = None
    update: Operation | None = None
    expires_ms: int | None = None


PLAIN = Terms()


def terms(options: Mapping[str, Any], update: Operation | None = None) -> Terms:
    if not options and update is None:
        return PLAIN
    ttl_ms, expires_ms = _ttl_ms(options.get("ttl")), _expires_ms(options.get("expires_at"))
    return Terms(ttl_ms, _condition(options), update, expires_ms)


def _condition(options: Mapping[str, Any]) -> str | None:
    if not options.get("if_absent"):
        return "Unchanged" if options.get("if_unchanged") else None
    if options.get("if_unchanged"):
        raise ValueError("if_absent and if_unchanged exclude each other")
    return "Absent"


def _ttl_ms(ttl: object) -> int | None:
    if ttl is None:
        return None
    if ttl == "never":
        return 0
    seconds = ttl.total_seconds() if isinstance(ttl, timedelta) else ttl
    if ttl is True or not isinstance(seconds, int | float) or not 0 < seconds < 2**64 // 1000:
        raise ValueError(f'ttl must be positive seconds, a timedelta or "never", not {ttl!r}')
    # Rounds up, since zero would mean no expiry.
    return math.ceil(seconds * 1000)


def _expires_ms(time: object) -> int | None:
    if time is None:
        return None
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise ValueError(f"expires_at must be a datetime with a time zone, not {time!r}")
    # Zero would mean no expiry.
    return max((time - UNIX_EPOCH) // timedelta(milliseconds=1), 1)
