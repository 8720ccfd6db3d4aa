"""All keys are deleted under load while an owner is down; after its return, tombstone GC must empty the disks."""

import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from driver.cluster import positive
from driver.processes import disk_bytes
from driver.results import note

from background import beside
from nodes import Nodes, founded
from traffic.checked_load import SessionLoad
from traffic.dataset import Dataset
from validation import replicas
from validation.violations import ensure, until

# The growth of RocksDB's manifest and info log, and the keys of the load.
LEFT_BYTES_MAX = 2_000_000
IDLE_SECONDS = 60


def arguments(add: Callable[..., object]) -> None:
    add("--keys", type=positive, default=1_000_000, help="keys with 100 bytes each")
    add("--rate", type=positive, default=500, help="requests per second")


def run(options: Namespace) -> None:
    with founded(options, 3) as cluster:
        show("empty", cluster, replicas.wait_for_three_replicas(cluster, 0))
        empty_bytes = disk_bytes(cluster.data(1))
        data = Dataset(cluster, options.keys, 100).create()
        show("full", cluster, replicas.wait_for_three_replicas(cluster, data.keys))
        before = cluster.nodes[1].cpu_seconds()
        time.sleep(IDLE_SECONDS)
        note(f"an idle node takes {(cluster.nodes[1].cpu_seconds() - before) / IDLE_SECONDS:.2%} of a core")

        deleted = replace(data, revision=None)
        load = SessionLoad(cluster.running_endpoints(), cluster.directory, options.rate)
        cluster.kill(3)
        note(f"beside the deletes: {load.during(deleted.write)}")
        counts = replicas.wait_for_counts(cluster, lambda total: total["tombstones"] >= 2 * data.keys)
        show("deleted, node 3 is down", cluster, counts)

        cluster.start(3)
        with beside(wait_until_empty, cluster, empty_bytes) as emptied:
            while not emptied.ready():
                # Reads of all keys would do the work of anti-entropy.
                replace(deleted, keys=min(data.keys, 2000)).check(r=2)
                emptied.wait(2)
        load.check(cluster.running_endpoints())
        deleted.check(r=3)
        note(f"no owner has any of the {data.keys} deleted keys")


def wait_until_empty(cluster: Nodes, empty_bytes: int) -> None:
    def is_purged(total: Counter[str]) -> bool:
        return total["records"] <= 3 * SessionLoad.KEYS and total["tombstones"] + total["dedup_ids"] == 0

    def check_disks() -> None:
        sizes = [disk_bytes(cluster.data(node)) for node in cluster.founders]
        ensure(max(sizes) < empty_bytes + LEFT_BYTES_MAX, f"the disks have {sizes} bytes")

    began = time.monotonic()
    counts = replicas.wait_for_counts(cluster, is_purged)
    until(check_disks)
    show(f"{time.monotonic() - began:.0f} s after the return of node 3", cluster, counts)


def show(when: str, cluster: Nodes, counts: dict[int, Any]) -> None:
    note(f"{when}:")
    for node, count in counts.items():
        note(f"  node {node}: {disk_bytes(cluster.data(node))} bytes on disk, {count}")
