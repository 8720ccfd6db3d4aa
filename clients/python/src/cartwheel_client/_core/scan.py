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
PAGE_BYTES = 1 << 20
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
    key, timeout = key_bytes(partition_key), options.get("timeout")
    items: list[QueryItem[T]] = []
    size = 0
    while True:
        fields = (*_range(options), cursor, min(limit, KEYS_MAX) - len(items))
        found, cursor, is_progress = yield from operations.query(key, fields, timeout)
        for whole_key, got in found:
            items.append(QueryItem(whole_key, functools.partial(operations.decoded, got)))
            size += len(whole_key) + sum(len(sibling[0]) for sibling in got[0])
        if not is_progress or size >= PAGE_BYTES:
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
