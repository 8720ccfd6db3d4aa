"""One get, put or delete, as it is sent alone or in a batch."""

import hashlib
import os
from collections.abc import Mapping
from typing import Any, TypeAlias

from ..errors import Attempt, Refusal
from ..options import ReadOptions, WriteOptions
from ..values import Key
from .clock import WriteClock
from .messages import pack
from .terms import PLAIN, Terms

Quorums: TypeAlias = tuple[int | str | bool, ...]
Attributes: TypeAlias = tuple[str, list[tuple[str, str]]]

READ_OPTIONS = ReadOptions.__optional_keys__
WRITE_OPTIONS = WriteOptions.__optional_keys__

# One for `Outranked`, and the rest for clock skew between nodes. They don't count as retries.
_RESTAMPS_MAX = 4
_BUCKET_QUORUMS: Quorums = (0, 0, 0, 0, 0, False, False, False)


def quorums(options: Mapping[str, Any], allowed: frozenset[str]) -> Quorums:
    """Checks the keyword options of a request, and returns its `QuorumOptions`."""
    if not options:
        return _BUCKET_QUORUMS
    if unknown := options.keys() - allowed:
        raise TypeError(f"unexpected options {sorted(unknown)}: expected {sorted(allowed)}")
    levels = [_level(name, options.get(name, 0)) for name in ("r", "w", "pr", "pw", "dw")]
    return (*levels, False, bool(options.get("strict")), bool(options.get("notfound_ok")))


def for_reading(levels: Quorums) -> Quorums:
    """The options without w, pw and dw, which would let a node lower the r of a get to w."""
    r, _, pr, _, _, *flags = levels
    return (r, 0, pr, 0, 0, *flags)


def read_level(levels: Quorums) -> int | str:
    """The caller's level for a get: r, or else the w of the write that follows; 0 for none."""
    return levels[0] or levels[1]


def _level(name: str, level: object) -> int | str:
    if type(level) is int and 0 <= level <= 255:
        return level
    if name in ("r", "w") and level in ("one", "quorum", "all", "local", "each"):
        return 1 if level == "one" else str(level)
    names = ", one, quorum, all, local or each" if name in ("r", "w") else ""
    raise ValueError(f"{name} must be a number of replicas{names}, not {level!r}")


def key_bytes(key: Key) -> bytes:
    return key.encode() if isinstance(key, str) else as_bytes("a key that is no str", key)


def as_bytes(what: str, value: object) -> bytes:
    if isinstance(value, bytes | bytearray | memoryview):
        # Copies a mutable buffer: all attempts must send the same bytes.
        return bytes(value)
    raise TypeError(f"{what} must be bytes, not {type(value).__name__}")


class Read:
    """A get in a batch."""

    __slots__ = ("_fields", "level", "size")
    is_repeat = False

    def __init__(self, bucket: str, key: bytes, options: Quorums) -> None:
        self._fields = (bucket, key, b"", options, None)
        self.level, self.size = read_level(options), len(key)

    def fields(self) -> tuple[Any, ...]:
        return self._fields

    def restamp(self, refusal: Refusal, failed: list[Attempt]) -> bool:
        return False


class Write:
    """A put, or a delete if `value` is `None`. All its attempts share a request id and a stamp."""

    def __init__(
        self,
        clock: WriteClock,
        bucket: str,
        key: bytes,
        value: bytes | None,
        context: bytes,
        attributes: Attributes | None,
        options: Quorums,
        request_id: str | bytes | None,
        terms: Terms = PLAIN,
        content: bytes | None = None,
    ) -> None:
        """`content` takes the place of the context in the request id, if each call reads anew."""
        self._clock, self._bucket, self.key, self._value = clock, bucket, key, value
        self._context = as_bytes("a context", context)
        self._attributes, self._options, self._terms = attributes, options, terms
        self._id = os.urandom(16) if request_id is None else self._derived_id(request_id, content)
        self._is_stamped = False
        self._issued: tuple[int, bool] | None = None
        self._restamps = 0
        self.level = options[1]
        """The caller's w; 0 for the bucket's."""
        self.is_repeat = request_id is not None
        """A caller that names the write may have sent it before."""
        self.size = len(key) + len(value or b"") + len(context) + sum(map(len, self._texts()))

    def _texts(self) -> list[bytes]:
        content_type, metadata = self._attributes or ("", [])
        return [content_type.encode(), *(text.encode() for pair in metadata for text in pair)]

    def _derived_id(self, given: str | bytes, content: bytes | None) -> bytes:
        """Hashes the content too, so that an id that is used twice by mistake does no harm."""
        digest = hashlib.blake2b(digest_size=16)
        parts = [key_bytes(given), self._bucket.encode(), self.key, content or self._context]
        if isinstance(self._terms.condition, dict):
            # A version or a value says what the write replaces, as a context does.
            parts.append(pack(self._terms.condition))
        for part in parts if self._value is None else [*parts, self._value, *self._texts()]:
            digest.update(len(part).to_bytes(8, "big"))
            digest.update(part)
        return digest.digest()

    def fields(self) -> tuple[Any, ...]:
        if not self._is_stamped:
            stamp = self._clock.issue()
            self._is_stamped, self._issued = True, None if stamp is None else (stamp, False)
        expiry, condition, operation = self._terms
        common = (self._id, self._options, self._issued)
        if self._value is None:
            return (self._bucket, self.key, self._context, *common, condition)
        store = (self._value, self._attributes, self._context, condition)
        return (self._bucket, self.key, operation or {"Store": store}, *common, expiry)

    def restamp(self, refusal: Refusal, failed: list[Attempt]) -> bool:
        """Changes the stamp or the context if the refusal asks for it, and says whether it did."""
        if self._issued is None or self._restamps == _RESTAMPS_MAX:
            return False
        stamp, is_final = self._issued
        if refusal.name == "WrongStamp":
            self._clock.correct(refusal.details[1])
            # An earlier attempt may have been overwritten since, which a later stamp would undo.
            if refusal.details[0] < 0 and any(attempt.in_doubt for attempt in failed):
                return False
            self._issued = (self._clock.issue() or stamp, is_final)
        elif refusal.name == "Outranked":
            self._clock.observe(refusal.details[1])
            # A map's update never sends `_context`, so its removal keeps the context of its read.
            self._issued, self._context = (stamp, True), refusal.details[0]
        else:
            return False
        self._restamps += 1
        return True
