"""The pages of a scan of an ordered bucket, and of a query of a partitioned bucket."""

import functools
from collections.abc import Sequence
from typing import TypeVar

from ..options import ScanOptions
from ..values import Key, Object, QueryItem, QueryPage, ScanPage
from . import messages
from .items import key_bytes
from .operations import Operations, Options
from .steps import Steps

T = TypeVar("T")

KEYS_MAX = 1000
# Bounds the memory of a scan of large values.
ENTRIES_MAX = 100


def page(
    operations: Operations[T], options: Options, cursor: bytes, limit: int, delimiter: Key = b""
) -> Steps[ScanPage]:
    fields = (*_range(options), key_bytes(delimiter), cursor, limit)
    timeout = options.get("timeout")
    found = yield from operations.listing(messages.SCAN, fields, messages.scanned, timeout)
    return ScanPage(found.keys, list(found.prefixes), found.next)


def query_page(
    operations: Operations[T], partition_key: Key, options: Options, cursor: bytes, limit: int
) -> Steps[QueryPage[T]]:
    fields, timeout = (*_range(options), cursor, limit), options.get("timeout")
    found, cursor = yield from operations.query(key_bytes(partition_key), fields, timeout)
    items = [QueryItem(key, functools.partial(operations.decoded, got)) for key, got in found]
    return QueryPage(items, cursor)


def _range(options: Options) -> tuple[bytes | bool, ...]:
    if unknown := options.keys() - ScanOptions.__optional_keys__:
        raise TypeError(f"unexpected options {sorted(unknown)}")
    bounds = [key_bytes(options.get(name, b"")) for name in ("prefix", "start", "end")]
    return (*bounds, bool(options.get("reverse")))


def entries(
    operations: Operations[T], keys: Sequence[bytes], options: Options
) -> Steps[list[tuple[bytes, Object[T]]]]:
    """Reads the keys, and leaves out the keys that no longer have a value."""
    objects = yield from operations.get_many(keys, {"timeout": options.get("timeout")})
    return [(key, found) for key, found in zip(keys, objects, strict=True) if found.values]


def in_order(listed: ScanPage, options: Options) -> list[bytes]:
    """The keys and the common prefixes of a page, in the order of the scan."""
    return sorted([*listed.keys, *listed.prefixes], reverse=bool(options.get("reverse")))
