"""Nodes join, change their capacity, are replaced and leave, under load and each kind of fault."""

import json
import random
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import product

from driver.cluster import positive
from driver.results import note

import admin
from background import beside
from faults.nemesis import Nemesis
from nodes import Nodes, founded
from traffic.checked_load import MixedLoad, SessionLoad
from traffic.dataset import Dataset
from validation import replicas
from validation.history import tally
from validation.violations import ensure

# One for each epoch, from 2 on.
CHANGES = ["join 5", "set capacity 3 2", "replace 1 6", "leave 2"]
# Short rounds keep a run short.
SETTINGS = ("gossip.round_ms=200", "repair.interval_ms=1000")
# The faults that a run draws from, and their most seconds. Some partitions outlast the idle timeout of links.
KINDS = {
    "none": ([], 0),
    "partitions": (["cut", "cut", "cut_one_way"], 7),
    "crashes": (["kill"], 3),
    "clocks": (["wrong_clocks"], 7),
    "disks": (["fail_syncs"], 0),
}


def arguments(add: Callable[..., object]) -> None:
    add("--faults", nargs="+", choices=KINDS, default=list(KINDS), help="the kinds of fault, each in turn")
    add("--runs", type=positive, default=10, help="runs of each kind")
    add("--keys", type=positive, default=3_000, help="keys with 100 bytes each")
    add(
        "--rate",
        type=positive,
        default=200,
        help="requests per second on the bucket `default`; the others get half as many",
    )
    add("--lose-writes", action="store_true", help="a planted loss, which must turn the check red")


def run(options: Namespace) -> None:
    for kind, number in product(options.faults, range(1, options.runs + 1)):
        began = time.monotonic()
        with founded(options, 4, *SETTINGS) as cluster:
            run_once(cluster, kind, options)
        note(f"{kind} {number}: ok after {time.monotonic() - began:.0f} s")


def run_once(cluster: Nodes, kind: str, options: Namespace) -> None:
    data = Dataset(cluster, options.keys, 100).create()
    replicas.prove_equal(cluster)
    for node in (5, 6):
        admin.start_serving(cluster, node)
    load = SessionLoad(cluster.running_endpoints(), cluster.directory, options.rate, timeout=2)
    if options.lose_writes:
        load.during(time.sleep, 2)
        admin.command(cluster, "bucket truncate default --yes")
        load.check(cluster.running_endpoints())
    with ExitStack() as stack:
        # Expiry and last-writer-wins promise nothing while several clocks are wrong.
        if kind != "clocks":
            stack.enter_context(other_buckets(cluster, kind, max(1, options.rate // 4)))
        figures = load.during(change_under_faults, cluster, kind)
        note(f"  default bucket: {figures}")
        ensure(len(figures.latencies) > 2 * figures.failed, f"too few updates have succeeded: see {load.log}")
        ensure(kind != "none" or not figures.failed, f"requests have failed without faults: see {load.log}")
        admin.settle(cluster, 1 + len(CHANGES))
        admin.wait_for_only(cluster, [3, 4, 5, 6])
        replicas.wait_for_handoff(cluster)
        replicas.prove_equal(cluster)
    existing = load.check(cluster.running_endpoints())
    # The scrub counts the replicas anew, before a read of the dataset could repair them.
    time.sleep(4)
    replicas.wait_for_three_replicas(cluster, data.keys + existing)
    data.check(r=3)


@contextmanager
def other_buckets(cluster: Nodes, kind: str, rate: int) -> Iterator[None]:
    """Runs and checks the mixed load. Then deletes its buckets, so that the number of all keys is known."""
    load = MixedLoad(cluster.running_endpoints(), cluster.directory, rate, may_crash=kind != "none")
    with load.running():
        yield
        load.check()
    note(f"  other buckets: {load.report()}")
    ensure(kind != "none" or not load.failed, f"requests have failed without faults: see {load.log}")
    for bucket in json.loads(admin.command(cluster, "bucket list -o json")):
        if bucket["name"] != "default" and not bucket["name"].startswith("@transactions."):
            admin.command(cluster, f"bucket delete {bucket['name']} --yes")


def change_layout(cluster: Nodes) -> None:
    for epoch, change in enumerate(CHANGES, 2):
        admin.commit(cluster, epoch, [change])


def change_under_faults(cluster: Nodes, kind: str) -> None:
    faults, seconds = KINDS[kind]
    nemesis = Nemesis(cluster, (0.5, seconds))
    # A run loses only one disk, since an acknowledged write may be on only two.
    wipe_at = random.randrange(3) if kind == "disks" else None
    with beside(change_layout, cluster) as changes:
        while faults and not changes.ready():
            nemesis.inject("wipe" if len(nemesis.injected) == wipe_at else random.choice(faults))
            time.sleep(random.uniform(0.5, 3))
    note(f"  faults: {tally(nemesis.injected)}")
