"""Conversion between the application's values and stored bytes."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

T = TypeVar("T")

# The media type of a JSON string that is stored as its text, as the HTTP API stores it.
JSON_STRING = "text/plain; charset=utf-8; json=string"


@dataclass(frozen=True)
class Codec(Generic[T]):
    """How a bucket encodes and decodes its values, and the media type stored with them."""

    encode: Callable[[T], bytes]
    decode: Callable[[bytes], T]
    content_type: str = ""


def _unchanged(value: bytes) -> bytes:
    return value


def _to_json(value: Any) -> bytes:
    # NaN is not JSON, and readers in other languages would refuse the value.
    return json.dumps(value, separators=(",", ":"), allow_nan=False).encode()


BYTES: Codec[bytes] = Codec(_unchanged, _unchanged)
TEXT: Codec[str] = Codec(str.encode, bytes.decode, "text/plain; charset=utf-8")
JSON: Codec[Any] = Codec(_to_json, json.loads, "application/json")
