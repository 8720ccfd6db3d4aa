"""The keyword options of requests. An option that is left out takes the bucket's setting."""

from typing import Literal, TypeAlias, TypedDict

Quorum: TypeAlias = int | Literal["one", "quorum", "all", "local", "each"]
"""A consistency level: a number of replicas, or its name."""


class _Options(TypedDict, total=False):
    strict: bool
    """Only owners count for the quorum, not fallbacks."""
    timeout: float | None
    """Seconds for the whole call with its retries; by default the client's timeout."""


class ReadOptions(_Options, total=False):
    """Options of `get` and `get_many`."""

    r: Quorum
    """Replicas that must reply."""
    pr: int
    """Replies that must come from owners."""
    notfound_ok: bool
    """Accept "not found" from fallbacks alone, while all owners are down."""


class WriteOptions(_Options, total=False):
    """Options of puts and deletes."""

    w: Quorum
    """Replicas that must acknowledge."""
    pw: int
    """Acknowledgements that must come from owners."""
    dw: int
    """Acknowledgements that must be synced to disk."""


class UpdateOptions(ReadOptions, WriteOptions, total=False):
    """Options of `update`, which reads and writes."""
