"""The pages of a scan of an ordered bucket."""

from collections.abc import Sequence
from typing import TypeVar

from ..options import ScanOptions
from ..values import Key, Object, ScanPage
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
    if unknown := options.keys() - ScanOptions.__optional_keys__:
        raise TypeError(f"unexpected options {sorted(unknown)}")
    bounds = [key_bytes(options.get(name, b"")) for name in ("prefix", "start", "end")]
    fields = (*bounds, bool(options.get("reverse")), key_bytes(delimiter), cursor, limit)
    timeout = options.get("timeout")
    found = yield from operations.listing(messages.SCAN, fields, messages.scanned, timeout)
    return ScanPage(found.keys, list(found.prefixes), found.next)


def entries(
    operations: Operations[T], keys: Sequence[bytes], options: Options
) -> Steps[list[tuple[bytes, Object[T]]]]:
    """Reads the keys, and leaves out the keys that no longer have a value."""
    objects = yield from operations.get_many(keys, {"timeout": options.get("timeout")})
    return [(key, found) for key, found in zip(keys, objects, strict=True) if found.values]


def in_order(listed: ScanPage, options: Options) -> list[bytes]:
    """The keys and the common prefixes of a page, in the order of the scan."""
    return sorted([*listed.keys, *listed.prefixes], reverse=bool(options.get("reverse")))
