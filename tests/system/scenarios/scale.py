"""Three nodes take millions of keys, then restart with each memory budget, and must keep it under load."""

import random
import re
import secrets
import time
from argparse import Namespace
from collections.abc import Callable
from dataclasses import replace

from cartwheel_client import Bucket, Client
from driver.cluster import positive
from driver.processes import disk_bytes
from driver.results import note

from background import beside, in_threads
from nodes import Nodes, founded
from traffic.dataset import Dataset
from validation.violations import ensure, expect, until

WRITERS, LARGE_KEYS, SIBLINGS, LARGE_LEN = 4, 40, 4, 256 * 1024


def arguments(add: Callable[..., object]) -> None:
    add("--keys", type=positive, default=10_000_000, help="keys with 100 bytes each")
    add("--budgets", type=positive, nargs="+", default=[512, 2048], help="in MiB; the keys are written under the first")
    add("--seconds", type=positive, default=60, help="of the gets that fill the caches")


def run(options: Namespace) -> None:
    with founded(options, 3, f"memory.budget={options.budgets[0]}MiB") as cluster:
        data = Dataset(cluster, options.keys, 100).create()
        show_disk(cluster, data.keys)
        check_memory(cluster, options.budgets[0])
        for budget in options.budgets:
            for node in cluster.founders:
                restart(cluster, node, budget)
            bench = f"bench --bucket default --connections 6 --depth 64 --keys {data.keys} --workload"
            # The puts add new keys.
            for workload in (f"get --names key --seconds {options.seconds}", "put"):
                note(cluster.run(*f"{bench} {workload}".split(), limit=options.seconds + 3600))
            changed = replace(data, keys=max(1, data.keys // 100), revision=budget)
            with beside(changed.write), Client(cluster.endpoints(), timeout=60, attempt_timeout=20) as client:
                in_threads(write_siblings, [client.bucket("default")] * WRITERS)
            changed.check(r=2)
            check_memory(cluster, budget)


def show_disk(cluster: Nodes, keys: int) -> None:
    kept = disk_bytes(cluster.data(1))
    written = int(re.findall(r"^write_bytes: (\d+)", (cluster.nodes[1].proc / "io").read_text(), re.M)[0])
    note(f"disk: {kept // keys} bytes a record, logs included; {written / kept:.1f} times as many were written")


def check_memory(cluster: Nodes, budget: int) -> None:
    peaks = [process.peak_memory() >> 20 for process in cluster.nodes.values()]
    note(f"memory: at most {peaks} MiB of {budget}")
    expect(max(peaks) <= budget, "a node has taken more memory than its budget")


def restart(cluster: Nodes, node: int, budget: int) -> None:
    def read() -> None:
        with cluster.client_of(node) as client:
            ensure(client.bucket("default").get(Dataset.key(0), r=3, strict=True), "the first key is absent")

    began = time.monotonic()
    cluster.kill(node)
    cluster.start(node, f"memory.budget={budget}MiB")
    until(read)
    note(f"restart: node {node} replies {time.monotonic() - began:.2f} s after kill -9")


def write_siblings(bucket: Bucket[bytes]) -> None:
    for _ in range(LARGE_KEYS):
        key = f"large-{secrets.token_hex(8)}"
        for _ in range(SIBLINGS):
            bucket.put(key, random.randbytes(LARGE_LEN))
        found = len(bucket.get(key, strict=True).values)
        ensure(found == SIBLINGS, f"{key} has {found} of {SIBLINGS} siblings")
