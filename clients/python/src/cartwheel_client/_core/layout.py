"""The routing table, by which requests go straight to the owners of their keys."""

from collections.abc import Callable, Sequence
from typing import Any

from .settings import address

# The top four bits of the id of a partitioned bucket, which is ordered or not.
_PARTITIONED_TAGS = (0xB, 0xC)


def key_hasher() -> Callable[[bytes], int]:
    try:
        import xxhash
    except ImportError as cause:
        raise ImportError("`follow_layout` needs `cartwheel-client[layout]`") from cause
    return xxhash.xxh3_64_intdigest


def bucket_table(reply: Any) -> dict[str, tuple[bytes, int, bool]]:
    """The hash prefix and the keyspace of each bucket in a reply to `BucketList`.

    The third item says whether the bucket is linearizable.
    """
    buckets = [description["bucket"] for description in reply]
    return {
        bucket["name"]: (
            bucket["id"].to_bytes(4, "big"),
            int(bucket.get("keyspace", bucket["n"])),
            bucket.get("conflict") == "linearizable",
        )
        for bucket in buckets
    }


class Layout:
    """The layout as one node has described it in its reply to `Ring`."""

    def __init__(
        self, buckets: dict[str, tuple[bytes, int, bool]], zone: str | None, ring: Any
    ) -> None:
        members = [member for member in ring["members"] if _is_endpoint(member["client"])]
        clients = {member["node"]: member["client"] for member in members}
        self.epoch = int(ring["epoch"])
        self.endpoints: list[str] = list(clients.values())
        self.near = frozenset(member["client"] for member in members if member["zone"] == zone)
        self._preference = [[clients.get(node, "") for node in nodes] for nodes in ring["owners"]]
        # The keyspaces of a cluster in which none was changed have the replicas of their numbers.
        self._keyspaces: dict[int, tuple[list[list[str]], int]] = {}
        for keyspace in ring.get("keyspaces", []):
            lists = [[clients.get(node, "") for node in nodes] for nodes in keyspace["owners"]]
            self._keyspaces[keyspace["keyspace"]] = (lists or self._preference, keyspace["n"])
        self._buckets = buckets
        self._hash = key_hasher()

    def owners(self, bucket: str, key: bytes) -> Sequence[str]:
        """The endpoints of a key's owners; none for a bucket that is newer than this table."""
        if bucket not in self._buckets or not self._preference:
            return ()
        prefix, keyspace, is_linearizable = self._buckets[bucket]
        lists, n = self._keyspaces.get(keyspace, (self._preference, keyspace % 16))
        if prefix[0] >> 4 in _PARTITIONED_TAGS:
            key = key.partition(b"/")[0]
        # The upper bits of the hash, since the number of partitions is a power of two.
        partition = self._hash(prefix + key) * len(self._preference) >> 64
        # The other owners of a linearizable key forward its writes to the first.
        return lists[partition][: 1 if is_linearizable else n]


def _is_endpoint(text: str) -> bool:
    try:
        address(text)
    except ValueError:
        return False
    return True
