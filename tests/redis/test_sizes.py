"""The sizes of buckets and databases, and the disk space of a truncated bucket."""

import json
import random

from cartwheel_client import Client, PutItem

from ports import Target
from wire import eventually


def test_each_of_four_nodes_knows_the_exact_sizes_of_many_buckets(tmp_path):
    sizes = {"default": (0, 0)}
    with Target(tmp_path, nodes=4) as cluster, Client(cluster.endpoints, timeout=60, attempt_timeout=30) as client:
        for number in range(1, 31):
            items = [PutItem(f"{key:04}", bytes(10 * key)) for key in range(number)]
            client.create_bucket(f"tenant-{number}").put_many(items, w="all", strict=True)
            sizes[f"tenant-{number}"] = number, sum(4 + len(item.value) for item in items)

        def listed(endpoint):
            rows = json.loads(cluster.run("bucket", "list", "-o", "json", f"--endpoint={endpoint}"))
            return {row["name"]: (row.get("keys"), row.get("bytes")) for row in rows}

        eventually(lambda: all(listed(endpoint) == sizes for endpoint in cluster.endpoints))


def test_dbsize_is_exact_among_many_expired_keys(tmp_path):
    # Over 10 000 live keys, which no listing counts.
    live = 12_000
    with Target(tmp_path) as node, Client(node.endpoints, timeout=60) as client:
        node.create_bucket("sessions", "--conflict=lww", "--redis-database=0")
        bucket, redis = client.bucket("sessions"), node.redis()
        bucket.put_many((PutItem(f"expired{key}", b"v") for key in range(3000)), ttl=1)
        bucket.put_many(PutItem(f"live{key}", b"v") for key in range(10))
        eventually(lambda: redis("DBSIZE") == 10)
        bucket.put_many(PutItem(f"live{key}", b"v") for key in range(10, live))
        eventually(lambda: redis("DBSIZE") == live)


def test_a_truncated_bucket_with_most_bytes_and_few_keys_gives_its_space_back(tmp_path):
    def table_bytes():
        return sum(size_of(table) for table in tmp_path.rglob("*.sst"))

    with Target(tmp_path) as node, Client(node.endpoints, timeout=60) as client:
        client.bucket("default").put_many(PutItem(str(key), b"v") for key in range(10_000))
        # These values are too short for blob files, which have their own garbage collection.
        client.create_bucket("pages").put_many(PutItem(str(key), random.randbytes(3800)) for key in range(600))
        # The restart flushes the memtables.
        node.stop(1)
        node.restart(1)
        before = table_bytes()
        assert before > 600 * 3800
        node.run("bucket", "truncate", "pages", "--yes")
        eventually(lambda: table_bytes() < before - 400 * 3800)


def size_of(table):
    """A compaction may delete the file at any time."""
    try:
        return table.stat().st_size
    except FileNotFoundError:
        return 0
