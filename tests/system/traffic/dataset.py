"""Many numbered keys in the bucket `default`, whose values follow from their key and revision."""

import hashlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from cartwheel_client import Bucket, Client, PutItem
from driver.processes import Failure

from nodes import Nodes

# The bytes of a new record beside its value, with the key, as the scrub counts them.
RECORD_OVERHEAD = 111
BATCH_LEN, BATCHES_IN_FLIGHT = 100, 6


@dataclass(frozen=True)
class Dataset:
    cluster: Nodes
    keys: int
    value_len: int
    # `None`: the keys are deleted.
    revision: int | None = 0

    @staticmethod
    def key(number: int) -> str:
        return f"key-{number:010}"

    def value(self, key: str) -> bytes:
        """Bytes that don't compress."""
        return hashlib.shake_128(f"{key} {self.revision}".encode()).digest(self.value_len)

    def replica_bytes(self) -> int:
        return self.keys * (self.value_len + RECORD_OVERHEAD)

    def create(self) -> "Dataset":
        """Writes keys that don't exist yet."""
        self.each_batch(lambda bucket, keys: bucket.put_many(PutItem(key, self.value(key)) for key in keys))
        return self

    def write(self) -> None:
        """Replaces the values of the keys by this revision."""

        def write_batch(bucket: Bucket[bytes], keys: list[str]) -> None:
            contexts = zip(keys, [found.context for found in bucket.get_many(keys)], strict=True)
            if self.revision is None:
                bucket.delete_many(contexts)
            else:
                bucket.put_many(PutItem(key, self.value(key), context) for key, context in contexts)

        self.each_batch(write_batch)

    def check(self, r: int) -> None:
        """Fails unless each key has this revision and no sibling, read from `r` owners."""

        def check_batch(bucket: Bucket[bytes], keys: list[str]) -> None:
            for key, found in zip(keys, bucket.get_many(keys, r=r, strict=True), strict=True):
                if found.values != ([] if self.revision is None else [self.value(key)]):
                    raise Failure(f"{key} is wrong: {found}")

        self.each_batch(check_batch)

    def each_batch(self, work: Callable[[Bucket[bytes], list[str]], object]) -> None:
        def batch(first: int) -> None:
            work(client.bucket("default"), [*map(self.key, range(first, min(first + BATCH_LEN, self.keys)))])

        client = Client(self.cluster.running_endpoints(), timeout=60, attempt_timeout=20, retries=50)
        with client, ThreadPoolExecutor(BATCHES_IN_FLIGHT) as threads:
            list(threads.map(batch, range(0, self.keys, BATCH_LEN)))
