"""One node becomes three, five, and three again, under constant load, within limits for the p99 and the bytes.

The load itself sends more bytes during a layout change, since its requests go to old and new owners.
So each change is held for a time before its transfers begin, which shows the bytes of the load alone.
New nodes bring no cores, so five nodes must not fill the machine at the chosen rate.
"""

import time
from argparse import Namespace
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from statistics import median_high
from typing import Any

from driver.cluster import positive
from driver.results import note

import admin
import network
from nodes import Nodes, founded
from traffic.checked_load import Figures, SessionLoad
from traffic.dataset import Dataset
from validation.violations import ensure, expect

STEPS = ["join 2 3", "join 4 5", "leave 1 2"]
# The p99 during a change may be this many times the p99 before, or this much higher.
P99_RATIO_MAX, P99_RISE_MS_MAX = 3, 10
BYTES_RATIO_MAX = 1.1


def arguments(add: Callable[..., object]) -> None:
    add("--keys", type=positive, default=100_000, help="keys with 1000 bytes each")
    add("--rate", type=positive, default=400, help="requests per second; at 20, transfers run at full speed")
    add("--runs", type=positive, default=3, help="each on a new cluster")
    add("--seconds", type=positive, default=15, help="of each measurement of the load alone")
    add("--throttle", type=positive, help="bytes per second of the rebalance on each node")


@dataclass
class Span:
    figures: Figures
    peer_bytes: int
    seconds: float

    def bytes_beyond(self, alone: "Span") -> float:
        """The bytes between peers, less those that the load alone sends in as much time."""
        return self.peer_bytes - alone.peer_bytes / alone.seconds * self.seconds


@dataclass
class Cost:
    p99_ratio: float
    p99_rise_ms: float
    bytes_ratio: float
    seconds_per_gigabyte: float

    def __str__(self) -> str:
        p99 = f"p99 {self.p99_ratio:.2f} times that before ({self.p99_rise_ms:+.1f} ms)"
        return f"{p99}, bytes {self.bytes_ratio:.2f} times the new replicas, {self.seconds_per_gigabyte:.0f} s/GB"


class Growth:
    def __init__(self, cluster: Nodes, options: Namespace) -> None:
        self.cluster, self.seconds = cluster, options.seconds
        self.data = Dataset(cluster, options.keys, 1000).create()
        self.load = SessionLoad(cluster.running_endpoints(), cluster.directory, options.rate, follow_layout=True)
        self.steady = self.measure("steady", time.sleep, self.seconds)

    def measure(self, name: str, work: Callable[..., None], *arguments: Any) -> Span:
        before, began = network.peer_bytes(), time.monotonic()
        figures = self.load.during(work, *arguments)
        span = Span(figures, network.peer_bytes() - before, time.monotonic() - began)
        note(f"  {name}: {figures}; {span.seconds:.1f} s")
        ensure(not figures.failed, f"requests have failed: see {self.load.log}")
        return span

    def step(self, epoch: int, change: str) -> Cost:
        before, old_owners = self.steady, self.owners()
        begun = self.measure("start", self.begin, epoch, change)
        held = self.measure("held before the transfers", time.sleep, self.seconds)
        copied = self.measure("transfer", self.finish, epoch)
        # Former owners hand off their records after the layout is stable, so that time counts too.
        drained = self.measure("cleanup", admin.settle, self.cluster, epoch)
        stable = self.measure("settled", time.sleep, self.seconds)
        self.steady = self.measure("steady", time.sleep, self.seconds)
        moved = begun.bytes_beyond(before) + copied.bytes_beyond(held)
        moved += drained.bytes_beyond(self.steady) + stable.bytes_beyond(self.steady)
        gained = sum(len(new - old) for old, new in zip(old_owners, self.owners(), strict=True))
        least = self.data.replica_bytes() * gained / len(old_owners)
        seconds = begun.seconds + copied.seconds + drained.seconds
        p99 = (begun.figures + copied.figures + drained.figures).p99_ms()
        return Cost(p99 / before.figures.p99_ms(), p99 - before.figures.p99_ms(), moved / least, seconds * 1e9 / least)

    def begin(self, epoch: int, change: str) -> None:
        verb, *nodes = change.split()
        if verb == "join":
            for node in nodes:
                admin.start_serving(self.cluster, int(node))
        admin.command(self.cluster, "jobs pause rebalance")
        admin.commit(self.cluster, epoch, [change], admin.COPYING)

    def finish(self, epoch: int) -> None:
        admin.command(self.cluster, "jobs resume rebalance")
        admin.commit(self.cluster, epoch, [])

    def owners(self) -> list[set[int]]:
        """The owners of each partition."""
        return [set(nodes[:3]) for nodes in self.cluster.request(max(self.cluster.running()), "Ring")["owners"]]


def run(options: Namespace) -> None:
    costs = defaultdict(list)
    for number in range(1, options.runs + 1):
        note(f"run {number}")
        with founded(options, 1) as cluster:
            if options.throttle:
                admin.command(cluster, f"jobs throttle rebalance {options.throttle}")
            growth = Growth(cluster, options)
            for epoch, change in enumerate(STEPS, 2):
                note(change)
                costs[change].append(growth.step(epoch, change))
                note(f"  {costs[change][-1]}")
            admin.wait_for_only(cluster, [3, 4, 5])
            growth.load.check(cluster.running_endpoints())
            growth.data.check(r=1)
    for change, runs in costs.items():
        judge(change, runs)


def judge(change: str, runs: list[Cost]) -> None:
    """Takes the most bytes, but the median times, since one stall of a shared machine decides the p99 of a run."""
    cost = Cost(
        median_high(each.p99_ratio for each in runs),
        median_high(each.p99_rise_ms for each in runs),
        max(each.bytes_ratio for each in runs),
        median_high(each.seconds_per_gigabyte for each in runs),
    )
    note(f"{change}, in all runs: {cost}")
    is_fast = cost.p99_ratio <= P99_RATIO_MAX or cost.p99_rise_ms <= P99_RISE_MS_MAX
    expect(is_fast, f"{change}: the limit of the p99 is {P99_RATIO_MAX} times, or +{P99_RISE_MS_MAX} ms")
    expect(cost.bytes_ratio <= BYTES_RATIO_MAX, f"{change}: the limit of the bytes is {BYTES_RATIO_MAX} times")
