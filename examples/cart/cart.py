"""A shopping cart whose versions can always be merged: an observed-remove set."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from cartwheel_client import Codec


@dataclass(frozen=True)
class Cart:
    lines: Mapping[str, str] = field(default_factory=dict)
    """The item of each line. Every addition is a new line with an id of its own."""
    removed: frozenset[str] = frozenset()
    """The ids of removed lines. Without them, a merge would bring removed items back."""


def merge(carts: Iterable[Cart]) -> Cart:
    """The same result for any order, grouping and repetition of the carts."""
    carts = list(carts)
    removed = frozenset(line for cart in carts for line in cart.removed)
    # Sorted, so that all merges agree even if one id was used for two items.
    lines = sorted(pair for cart in carts for pair in cart.lines.items())
    return Cart({line: item for line, item in lines if line not in removed}, removed)


def _encode(cart: Cart) -> bytes:
    return json.dumps({"lines": cart.lines, "removed": sorted(cart.removed)}).encode()


def _decode(data: bytes) -> Cart:
    fields = json.loads(data)
    return Cart(fields["lines"], frozenset(fields["removed"]))


CODEC = Codec(_encode, _decode, "application/json")
