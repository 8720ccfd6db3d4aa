"""The routing table, by which requests go straight to the owners of their keys."""

from collections.abc import Callable, Sequence
from typing import Any

from .settings import address


def key_hasher() -> Callable[[bytes], int]:
    try:
        import xxhash
    except ImportError as cause:
        raise ImportError("`follow_layout` needs `cartwheel-client[layout]`") from cause
    return xxhash.xxh3_64_intdigest


def bucket_table(reply: Any) -> dict[str, tuple[bytes, int]]:
    """The hash prefix and the number of coordinators of each bucket in a reply to `BucketList`."""
    buckets = [description["bucket"] for description in reply]
    return {
        bucket["name"]: (bucket["id"].to_bytes(4, "big"), _coordinators(bucket))
        for bucket in buckets
    }


def _coordinators(bucket: Any) -> int:
    # The other owners of a linearizable key forward its writes to the first.
    return 1 if bucket.get("conflict") == "linearizable" else int(bucket["n"])


class Layout:
    """The layout as one node has described it in its reply to `Ring`."""

    def __init__(self, buckets: dict[str, tuple[bytes, int]], zone: str | None, ring: Any) -> None:
        members = [member for member in ring["members"] if _is_endpoint(member["client"])]
        clients = {member["node"]: member["client"] for member in members}
        self.epoch = int(ring["epoch"])
        self.endpoints: list[str] = list(clients.values())
        self.near = frozenset(member["client"] for member in members if member["zone"] == zone)
        self._preference = [[clients.get(node, "") for node in nodes] for nodes in ring["owners"]]
        self._buckets = buckets
        self._hash = key_hasher()

    def owners(self, bucket: str, key: bytes) -> Sequence[str]:
        """The endpoints of a key's owners; none for a bucket that is newer than this table."""
        if bucket not in self._buckets or not self._preference:
            return ()
        prefix, n = self._buckets[bucket]
        # The upper bits of the hash, since the number of partitions is a power of two.
        partition = self._hash(prefix + key) * len(self._preference) >> 64
        return self._preference[partition][:n]


def _is_endpoint(text: str) -> bool:
    try:
        address(text)
    except ValueError:
        return False
    return True
