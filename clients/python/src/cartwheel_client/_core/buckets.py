"""The creation of a bucket, and the list of buckets."""

import contextlib
import functools
import secrets
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from ..errors import BucketExists, Error
from ..options import BucketOptions
from . import durations, messages
from .attempts import Attempts
from .exchange import Exchange, Request
from .steps import Steps

T = TypeVar("T")

# The fields of a policy that a request or a reply may leave out.
_OPTIONAL_FIELDS: dict[str, Any] = {
    "quota_bytes": 0,
    "rate_limit": 0,
    "redis_database": None,
    "redis_atomicity": "transaction",
    "keyspace": None,
    "partitioned": False,
    "history_ms": 0,
}
# Buckets share the keyspaces with lower numbers.
_OWN_KEYSPACE_MIN = 16
# The retention of the change feed that the nodes give to a bucket with a history.
_HISTORY_FEED = "1h"


def create(exchange: Exchange, name: str, options: Mapping[str, Any]) -> Steps[None]:
    policy, deadline = _policy(name, options), exchange.deadline(None)
    body = messages.pack({"bucket": policy, "request": secrets.randbits(63) + 1})
    request = Request(messages.BUCKET_CREATE, lambda: body, lambda _: None)
    try:
        yield from exchange.ask(request, exchange.attempts(request.kind, deadline))
    except BucketExists as error:
        yield from _add_differences(exchange, error, policy, deadline)
        raise


def list_all(exchange: Exchange, decode: Callable[[Any], T], deadline: float) -> Steps[T]:
    """Decodes the reply to `BucketList`. Without the field, a node of release 1.2 omits maps."""
    request = Request(messages.BUCKET_LIST, lambda: messages.pack({"with_maps": True}), decode)
    return exchange.ask(request, Attempts(deadline, retries=1))


def _add_differences(
    exchange: Exchange, error: BucketExists, wanted: dict[str, Any], deadline: float
) -> Steps[None]:
    """Best effort: the node's error has only the bucket's name, and the list may fail."""
    decode = functools.partial(_differences, wanted)
    with contextlib.suppress(Error):
        if differences := (yield from list_all(exchange, decode, deadline)):
            error.args = (f"{error}: {'; '.join(differences)}",)


def _differences(wanted: dict[str, Any], listed: Any) -> list[str]:
    """The settings in which the bucket of that name in a reply to `BucketList` differs."""
    named = [one["bucket"] for one in listed if one["bucket"]["name"] == wanted["name"]]
    if not named:
        return []
    existing, requested = _settings(named[0]), _settings(wanted)
    if requested["keyspace"] == "own" and (named[0].get("keyspace") or 0) >= _OWN_KEYSPACE_MIN:
        existing["keyspace"] = "own"
    table = ["it is a DynamoDB table"] if named[0].get("table") else []
    return table + [
        f"{name} is {existing[name]}, requested {value}"
        for name, value in requested.items()
        if existing[name] != value
    ]


def _settings(policy: dict[str, Any]) -> dict[str, object]:
    """A policy by the names of `BucketOptions`, with one spelling for each value."""
    settings, n = _OPTIONAL_FIELDS | policy, policy["n"]
    del settings["id"]
    for name in ("r", "w"):
        settings[name] = {"one": 1, "quorum": n // 2 + 1, "all": n}.get(policy[name], policy[name])
    settings["keyspace"] = {0: "own", n: None}.get(settings["keyspace"], settings["keyspace"])
    settings["type"] = settings.pop("value_type")
    settings["ttl"] = _duration(settings.pop("ttl_ms")) or "never"
    settings["feed_retention"] = _duration(settings.pop("feed_retention_ms"))
    settings["history"] = _duration(settings.pop("history_ms")) or "off"
    return settings


def _duration(ms: int) -> str | None:
    if ms == 0:
        return None
    return f"{ms}ms" if ms % 1000 else f"{ms // 1000}s"


def _policy(name: str, options: Mapping[str, Any]) -> dict[str, Any]:
    """The whole policy: a node has no defaults, and takes an existing bucket only if all agree."""
    if unknown := options.keys() - BucketOptions.__optional_keys__:
        raise TypeError(f"unexpected options {sorted(unknown)}")
    given = dict(options)
    value_type, ttl = given.pop("type", "bytes"), given.pop("ttl", "never")
    if given.pop("linearizable", False):
        if "conflict" in given:
            raise ValueError("`linearizable` and `conflict` exclude each other")
        given["conflict"] = "linearizable"
    given |= _history(given.pop("history", "off"), given)
    retention_ms = _retention_ms(given.pop("feed", None), given.pop("feed_retention", None))
    if given.get("keyspace") == "own":
        given["keyspace"] = 0
    majority = given.get("n", 3) // 2 + 1
    return {
        "id": 0,
        "name": name,
        "n": 3,
        "r": majority,
        "w": majority,
        "pr": 0,
        "pw": 0,
        "dw": 0,
        "strict": False,
        "conflict": "siblings",
        "durability": "synced",
        "key_len_max": 1024,
        "value_len_max": 1024 * 1024,
        "siblings_max": 1000 if value_type in ("set", "map") else 100,
        "ttl_ms": durations.ttl_ms(ttl),
        "ordered": False,
        "value_type": value_type,
        "stamp_on_arrival": False,
        "feed_retention_ms": retention_ms,
    } | given


def _history(history: object, given: Mapping[str, Any]) -> dict[str, Any]:
    """The settings that a history adds."""
    if history == "off":
        return {}
    if given.get("feed") is False:
        raise ValueError("`feed=False` and `history` exclude each other")
    settings = {"history_ms": max(round(durations.seconds("history", history) * 1000), 1)}
    has_feed = given.get("feed") or given.get("feed_retention") is not None
    return settings if has_feed else {**settings, "feed_retention": _HISTORY_FEED}


def _retention_ms(feed: bool | None, retention: object) -> int:
    if retention is None:
        return 24 * 3600 * 1000 if feed else 0
    if feed is False:
        raise ValueError("`feed=False` and `feed_retention` exclude each other")
    return max(round(durations.seconds("feed_retention", retention) * 1000), 1)
