"""The keys that a cluster holds. All rates count the bytes of keys and values, once."""

from dataclasses import dataclass

from .cluster import Cluster

BUCKET = "cartwheel-bench"
KEY_BYTES = len("data-0000000000")
CLIENT_KEYS_MAX = 10_000


@dataclass(frozen=True)
class Data:
    megabytes: float
    value_bytes: int

    @property
    def record_bytes(self) -> int:
        return KEY_BYTES + self.value_bytes

    @property
    def keys(self) -> int:
        return max(1000, round(self.megabytes * 1e6 / self.record_bytes))

    @property
    def size(self) -> int:
        return self.keys * self.record_bytes

    @property
    def client_keys(self) -> int:
        """Clients use only some of the keys, since `bench` first reads all that it overwrites."""
        return min(CLIENT_KEYS_MAX, self.keys // 10)

    def flags(self, names: str) -> list[str]:
        keys = self.client_keys if names == "load" else self.keys - self.client_keys
        return [f"--names={names}", f"--keys={keys}", f"--value-size={self.value_bytes}"]

    def fill(self, cluster: Cluster, limit: float) -> None:
        # Before it measures gets, `bench` writes each key once, and keeps no contexts.
        flags = ["--workload=get", "--seconds=1", "--rate=1", "--timeout=60000", "--connections=6"]
        for names in ("data", "load"):
            cluster.run("bench", *flags, *self.flags(names), limit=limit)

    def probe(self, cluster: Cluster) -> None:
        """Fails unless the cluster has each of some twenty keys."""
        keys = self.keys - self.client_keys
        for number in range(0, keys, keys // 20):
            cluster.run("get", BUCKET, f"data-{number:010}")
