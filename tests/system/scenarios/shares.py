"""Nodes get data in proportion to their capacity, and survive the loss of the largest of three zones."""

import time
from argparse import Namespace
from collections.abc import Callable

from driver.cluster import positive
from driver.results import note

import admin
from nodes import Nodes, founded
from traffic.checked_load import SessionLoad
from traffic.dataset import Dataset
from validation import replicas
from validation.violations import ensure

CAPACITIES = {1: 1, 2: 1, 3: 2, 4: 2, 5: 4, 6: 4}
ZONES = {1: "small", 2: "medium", 3: "medium", 4: "large", 5: "large", 6: "large"}
# The scrub counts a small store every second.
SETTINGS = ("repair.scrub_bytes_per_second=20000000", "gossip.round_ms=200")


def arguments(add: Callable[..., object]) -> None:
    add("--keys", type=positive, default=50_000, help="keys with 100 bytes each")
    add("--rate", type=positive, default=500, help="requests per second")


def run(options: Namespace) -> None:
    with founded(options, 6, *SETTINGS) as cluster:
        data = check_capacities(cluster, options.keys)
        check_zones(cluster)
        for node in (4, 5, 6):
            cluster.kill(node)
        load = SessionLoad(cluster.running_endpoints(), cluster.directory, options.rate)
        figures = load.during(time.sleep, 10)
        note(f"without the zone of three nodes: {figures}")
        ensure(not figures.failed, f"requests have failed: see {load.log}")
        data.check(r=2)


def check_capacities(cluster: Nodes, keys: int) -> Dataset:
    admin.commit(cluster, 2, [f"set capacity {node} {capacity}" for node, capacity in CAPACITIES.items()])
    admin.settle(cluster, 2)
    data = Dataset(cluster, keys, 100).create()
    unit = 3 * keys / sum(CAPACITIES.values())
    for node, count in replicas.wait_for_three_replicas(cluster, keys).items():
        ratio = count["records"] / unit / CAPACITIES[node]
        note(f"capacity {CAPACITIES[node]}: {count['records']} records, {ratio:.3f} times its share")
        ensure(abs(ratio - 1) <= 0.05, f"the share of node {node} is off by more than 5 %")
    return data


def check_zones(cluster: Nodes) -> None:
    admin.commit(cluster, 3, [f"set zone {node} {zone}" for node, zone in ZONES.items()])
    admin.settle(cluster, 3)
    ring = cluster.request(1, "Ring")
    for owners in ring["owners"]:
        ensure(len({ZONES[owner] for owner in owners[:3]}) == 3, f"two of {owners[:3]} are in one zone")
    note(f"each of {ring['partitions']} partitions has its owners in three zones")
