"""The expiry, condition and operation of a write, as they are sent."""

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, NamedTuple, TypeAlias

from ..options import DeleteOptions, ExpiringOptions, PutOptions
from ..values import UNIX_EPOCH
from . import durations
from .messages import Stored

DELETE_OPTIONS = DeleteOptions.__optional_keys__
EXPIRING_OPTIONS = ExpiringOptions.__optional_keys__
PUT_OPTIONS = PutOptions.__optional_keys__

Expiry: TypeAlias = str | dict[str, int] | None
"""`None` is the bucket's time to live."""
Operation: TypeAlias = dict[str, Any]
Condition: TypeAlias = str | dict[str, int | bytes] | None

_FLAGS = {"if_absent": "Absent", "if_unchanged": "Unchanged", "if_exists": "Exists"}


class Terms(NamedTuple):
    expiry: Expiry = None
    condition: Condition = None
    operation: Operation | None = None
    """The change of a set, a counter or a map, in place of a value to store."""


PLAIN = Terms()


def terms(options: Mapping[str, Any], operation: Operation | None = None) -> Terms:
    if not options and operation is None:
        return PLAIN
    after, at = _after(options.get("ttl")), _at(options.get("expires_at"))
    return Terms(at or after, _condition(options), operation)


def latest_expiry(stored: Stored) -> Expiry:
    """The expiry that keeps each of these siblings at least as long as it would have lived."""
    times: list[Any] = [sibling[2] if len(sibling) > 2 else None for sibling in stored]
    if not times:
        return None
    return "Never" if None in times else {"At": max(times)}


def _condition(options: Mapping[str, Any]) -> Condition:
    given: list[Condition] = [name for flag, name in _FLAGS.items() if options.get(flag)]
    if "if_version" in options:
        given.append({"Version": _version(options["if_version"])})
    if "if_value" in options:
        given.append({"Value": options["if_value"]})
    if len(given) > 1:
        raise ValueError("the conditions, such as if_absent and if_version, exclude each other")
    return given[0] if given else None


def _version(version: object) -> int:
    if type(version) is not int or not 0 <= version < 2**64:
        raise ValueError(f"if_version must be a version of a linearizable key, not {version!r}")
    return version


def _after(ttl: object) -> Expiry:
    if ttl is None:
        return None
    return {"After": ms} if (ms := durations.ttl_ms(ttl)) else "Never"


def _at(time: object) -> Expiry:
    if time is None:
        return None
    if not isinstance(time, datetime) or time.utcoffset() is None:
        raise ValueError(f"expires_at must be a datetime with a time zone, not {time!r}")
    return {"At": max((time - UNIX_EPOCH) // timedelta(milliseconds=1), 0)}
