"""The cost of anti-entropy, by the number of writes that one of three owners has missed."""

import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from driver.cluster import positive
from driver.results import note

import network
from nodes import Nodes, founded
from traffic.dataset import Dataset
from validation import replicas
from validation.violations import ensure, until

# No hint is recorded, and anti-entropy runs only on demand.
SETTINGS = ("repair.hint_bytes_max=0", "repair.interval_ms=3600000")


def arguments(add: Callable[..., object]) -> None:
    add("--keys", type=positive, default=1_000_000, help="keys with 100 bytes each")
    add("--changed", type=int, nargs="+", default=[0, 1, 10, 1000, 100_000, 200_000], help="missed writes, in turn")


def run(options: Namespace) -> None:
    with founded(options, 3, *SETTINGS) as cluster:
        data = Dataset(cluster, options.keys, 100).create()
        replicas.prove_equal(cluster)
        note(f"{data.keys} keys, {data.replica_bytes() // 10**6} MB a node; all six exchanges together")
        note("| changed | their bytes | bytes sent | records sent | records compared | seconds |\n" + "|---" * 6 + "|")
        for revision, keys in enumerate(options.changed, 1):
            changed = replace(data, keys=keys, revision=revision)
            with down(cluster, 3):
                changed.write()
            before, began = counts(cluster), time.monotonic()
            replicas.prove_equal(cluster)
            seconds = time.monotonic() - began
            cost = counts(cluster) - before
            cells = [keys, changed.replica_bytes(), cost["bytes"], cost["received"], cost["compared"], f"{seconds:.1f}"]
            note(f"| {' | '.join(map(str, cells))} |")
            ensure(cost["received"] >= keys, "the owner has not missed all writes")
            # Alone, node 3 gets no read repair.
            with down(cluster, 1, 2):
                changed.check(r=1)


@contextmanager
def down(cluster: Nodes, *nodes: int) -> Iterator[None]:
    for node in nodes:
        cluster.kill(node)
    yield
    for node in nodes:
        cluster.start(node)
    until(partial(check_links, cluster))
    # New links carry layouts and members first.
    time.sleep(3)


def check_links(cluster: Nodes) -> None:
    for node in cluster.running():
        # This request fails while the replica loads its Merkle trees, as an exchange would.
        cluster.request(node, "Tombstone", bucket="default", key=b"any")
        peers = cluster.request(node, "Status")["peers"]
        ensure(all(peer["links_up"] == peer["links"] for peer in peers), f"links of node {node} are down")


def counts(cluster: Nodes) -> Counter[str]:
    total = Counter(bytes=network.peer_bytes())
    for node in cluster.running():
        for peer in cluster.request(node, "Repair")["peers"]:
            total.update(received=peer["received"], compared=peer["compared"])
    return total
