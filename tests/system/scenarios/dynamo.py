"""Table 2 and Figure 5 of the Dynamo paper, with a delay between all hosts, and slow syncs.

Table 2 compares coordination by a server with coordination by the client, which here is token-aware routing.
Figure 5 compares buffered with synced writes. The variants take turns, since buckets share the log and its syncs.
"""

import json
import time
from argparse import Namespace
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from statistics import mean
from typing import Any

from cartwheel_client import Client
from driver.cluster import positive
from driver.results import note, table

import admin
from faults import links
from nodes import Nodes, founded
from traffic import open_loop, streams
from traffic.open_loop import Sample
from validation.latency import percentile
from validation.violations import ensure, expect

VARIANTS = list(product(("synced", "buffered"), ("server", "client")))
KEYS, WARM_UP_SECONDS = 500, 1


def arguments(add: Callable[..., object]) -> None:
    add("--nodes", type=positive, default=6, help="more than the three owners of a key")
    add("--round-trip-ms", type=positive, default=4, help="between any two hosts, including the client's")
    add("--sync-ms", type=positive, default=10, help="added to each sync")
    add("--rate", type=positive, default=300, help="requests per second, half of them puts")
    add("--seconds", type=positive, default=10, help="length of a turn")
    add("--rounds", type=positive, default=3, help="turns of each variant")
    add("--json", type=Path, metavar="FILE", help="where to write the figures")


def run(options: Namespace) -> None:
    ensure(options.nodes > 3, "with up to three nodes, every node owns every key")
    samples = defaultdict(list)
    with founded(options, options.nodes) as cluster, ExitStack() as delays:
        admin.wait_for_newest_version(cluster)
        devices = [links.Device("clients")]
        for node in cluster.founders:
            cluster.machine(node).set(sync_delay_ms=options.sync_ms)
            devices += [links.at_node(node, "peers"), links.at_node(node, "clients")]
        for device in devices:
            delays.enter_context(device.delayed(options.round_trip_ms / 2, options.directory))
        for turn, variant in enumerate(VARIANTS * options.rounds):
            samples[variant] += measure(cluster, options, f"turn-{turn}", *variant)
    rows = [figures(*variant, own) for variant, own in samples.items()]
    headings = [field.replace("_", " ") for field in rows[0]]
    note("\n".join(table(headings, [[str(cell) for cell in row.values()] for row in rows])))
    if options.json:
        options.json.write_text(json.dumps(rows, indent=1))


def measure(cluster: Nodes, options: Namespace, bucket: str, durability: str, coordination: str) -> list[Sample]:
    endpoints, keys = cluster.running_endpoints(), streams.key_names(KEYS)
    with Client(endpoints, timeout=30, attempt_timeout=30) as client:
        client.create_bucket(bucket, durability=durability)
        contexts = streams.preload(client, bucket, keys)
    stream = streams.Native(options.rate, keys, endpoints, bucket, contexts, follow_layout=coordination == "client")
    origin = time.monotonic() + WARM_UP_SECONDS + 0.2
    with open_loop.running({bucket: stream}, origin, (-WARM_UP_SECONDS, options.seconds)) as samples:
        note(f"{durability} writes, coordination by the {coordination}")
    errors = [sample.error for sample in samples[bucket] if sample.error]
    expect(not errors, f"{len(errors)} requests have failed: {errors[:3]}")
    return [sample for sample in samples[bucket] if sample.at >= 0]


def figures(durability: str, coordination: str, samples: list[Sample]) -> dict[str, Any]:
    row = {"durability": durability, "coordination": coordination, "requests": len(samples)}
    for operation in ("get", "put"):
        latencies = [sample.ms for sample in samples if sample.operation == operation]
        row[f"{operation}_mean_ms"] = round(mean(latencies), 2)
        for permille in (500, 990, 999):
            row[f"{operation}_p{permille / 10:g}_ms"] = percentile(latencies, permille)
    return row
