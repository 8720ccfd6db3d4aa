"""Arguments and results of requests."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, TypeAlias, TypeVar

from .errors import Conflict

T = TypeVar("T")

Key: TypeAlias = str | bytes
"""A key is bytes; a `str` stands for its UTF-8 encoding."""


@dataclass(frozen=True)
class Sibling(Generic[T]):
    """One value of a key, with the attributes that were stored with it."""

    value: T
    content_type: str = ""
    metadata: Sequence[tuple[str, str]] = ()


@dataclass(slots=True)
class Object(Generic[T]):
    """The result of a read."""

    values: list[T]
    """No value: the key does not exist. Several values: concurrent writes, to be merged."""
    context: bytes
    """Covers all `values`: a write with this context replaces them."""
    from_fallbacks: bool = False
    """No owner replied, so `values` has only what was written while the owners were down."""
    _stored: Sequence[Any] = field(default=(), repr=False, compare=False)

    def value(self) -> T | None:
        """The only value, or `None` for a missing key. Raises `Conflict` for siblings."""
        if len(self.values) > 1:
            conflict = Conflict(
                f"the key has {len(self.values)} siblings: merge `values`, or use `update`; "
                "in a bucket of sets, use `set(key).elements()`"
            )
            conflict.values, conflict.context = self.values, self.context
            raise conflict
        return self.values[0] if self.values else None

    @property
    def siblings(self) -> list[Sibling[T]]:
        """The values with their content types and metadata."""
        attributes = [stored[1] or ("", ()) for stored in self._stored]
        return [
            Sibling(value, content_type, [(name, text) for name, text in metadata])
            for value, (content_type, metadata) in zip(self.values, attributes, strict=True)
        ]


@dataclass(frozen=True)
class Written:
    """The result of a put or a delete."""

    context: bytes
    """A write with this context replaces this write; a read with it is at least as new."""


@dataclass(frozen=True)
class Updated(Generic[T]):
    """The result of an update: the value that was written, and the context that covers it."""

    value: T
    context: bytes


@dataclass(frozen=True)
class ScanPage:
    """One page of a scan. A page may be short or empty although further pages follow."""

    keys: list[bytes]
    prefixes: list[bytes]
    """The common prefixes, if the scan has a delimiter."""
    next: bytes
    """The cursor of the next page; empty on the last page."""


@dataclass(frozen=True)
class PutItem(Generic[T]):
    """One write of `put_many`; the fields are the arguments of `put`."""

    key: Key
    value: T
    context: bytes = b""
    content_type: str | None = None
    metadata: Mapping[str, str] | None = None
    request_id: str | bytes | None = None
