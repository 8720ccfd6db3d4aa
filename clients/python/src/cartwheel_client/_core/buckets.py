"""The creation of a bucket."""

import secrets
from collections.abc import Mapping
from typing import Any

from ..options import BucketOptions
from . import durations, messages
from .exchange import Exchange, Request
from .steps import Steps


def create(exchange: Exchange, name: str, options: Mapping[str, Any]) -> Steps[None]:
    body = messages.pack({"bucket": _policy(name, options), "request": secrets.randbits(63) + 1})
    request = Request(messages.BUCKET_CREATE, lambda: body, lambda _: None)
    return exchange.ask(request, exchange.attempts(request.kind, exchange.deadline(None)))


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
    retention_ms = _retention_ms(given.pop("feed", None), given.pop("feed_retention", None))
    if given.get("keyspace") == "own":
        given["keyspace"] = 0
    # A node of release 1.0 refuses the field.
    if not given.get("partitioned"):
        given.pop("partitioned", None)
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
        "siblings_max": 1000 if value_type == "set" else 100,
        "ttl_ms": durations.ttl_ms(ttl),
        "ordered": False,
        "value_type": value_type,
        "stamp_on_arrival": False,
        "feed_retention_ms": retention_ms,
    } | given


def _retention_ms(feed: bool | None, retention: object) -> int:
    if retention is None:
        return 24 * 3600 * 1000 if feed else 0
    if feed is False:
        raise ValueError("`feed=False` and `feed_retention` exclude each other")
    return max(round(durations.seconds("feed_retention", retention) * 1000), 1)
