"""Five nodes run for hours under checked load, faults and layout changes, and no resource may keep growing."""

import os
import random
import re
import time
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from http.client import HTTPException
from pathlib import Path
from threading import Event
from urllib.request import urlopen

from driver import stores
from driver.cluster import positive
from driver.processes import DATA, Failure, disk_bytes
from driver.results import note

import admin
import network
from background import in_background
from faults.nemesis import Nemesis
from nodes import Nodes, founded
from traffic.checked_load import MixedLoad
from validation.trends import CYCLES, Series, plot
from validation.violations import until

NODES, REPLICAS, PATIENCE, MIB = 5, 3, 900, 1 << 20
OLD_VALUE_BYTES = 4000
# Small caches are full after the first cycle.
SETTINGS = ("memory.budget=128MiB", "listen.dynamodb=0.0.0.0:7404")
# A cycle is a burst of faults and then a calm. Closing an origin takes about five GC rounds in a row, or 22 minutes,
# and starts over when its node restarts or a fallback has records. A shorter run has no calm of that length.
CALM_SHARE, JUDGED_MINUTES = 5 / 7, 140
KINDS = ["kill", "pause", "cut", "cut_link", "wipe", "restart", "join_or_leave", "change_capacity"]


class ChangingNemesis(Nemesis):
    """Also changes the layout."""

    epoch, newest, capacity = 1, NODES, 1

    def join_or_leave(self) -> None:
        if len(self.cluster.running()) > NODES:
            self.commit(f"leave {self.newest}")
            admin.wait_for_only(self.cluster, self.cluster.founders)
        elif self.newest < network.NODE_MAX:
            self.newest += 1
            admin.start_serving(self.cluster, self.newest)
            self.commit(f"join {self.newest}")
        else:
            self.change_capacity()

    def change_capacity(self) -> None:
        self.capacity = 3 - self.capacity
        self.commit(f"set capacity {NODES} {self.capacity}")

    def commit(self, change: str) -> None:
        self.epoch += 1
        admin.commit(self.cluster, self.epoch, [change], admin.ANNOUNCED)
        admin.settle(self.cluster, self.epoch, PATIENCE)


def schedule(only: list[str] | None) -> Iterator[str]:
    while True:
        yield from only or random.sample(KINDS, len(KINDS))


class Samples:
    def __init__(self, cluster: Nodes, load: MixedLoad) -> None:
        self.cluster, self.began = cluster, time.monotonic()
        self.sources = [
            (Series("memory of node 1, MiB", 8), partial(self.memory, 1)),
            (Series("most memory of another node, MiB", 32), partial(self.most, self.memory, 2)),
            (Series("largest store without write-ahead logs, MiB", 8), partial(self.most, self.store)),
            (Series("largest write-ahead logs, MiB", 64), partial(self.most, self.logs)),
            (Series("most open files", 8), partial(self.most, self.files)),
            (Series("p99 of a step, ms", 20), load.take_p99),
            (Series("longest context, bytes", 8), load.take_context_bytes),
            (Series("cursor of the feed, bytes", 16), lambda: load.cursor_bytes),
            # The sawtooth is one generation high.
            (Series("origins in the longest slice clock", 36), partial(self.most, self.clock_origins)),
        ]
        self.series = [series for series, _ in self.sources]

    def most(self, measure: Callable[[int], float], first: int = 1) -> float | None:
        values = []
        for node in range(first, NODES + 1):
            # The node may be down.
            with suppress(OSError, KeyError, IndexError, HTTPException):
                values.append(measure(node))
        return max(values, default=None)

    def memory(self, node: int) -> float:
        pages = int((self.cluster.nodes[node].proc / "statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") / MIB

    def files(self, node: int) -> int:
        return len(os.listdir(self.cluster.nodes[node].proc / "fd"))

    def clock_origins(self, node: int) -> int:
        with urlopen(f"http://{network.client_host(node)}:7402/metrics", timeout=1) as page:
            return int(re.findall(r"^cartwheel_slice_clock_origins\S* (\d+)", page.read().decode(), re.MULTILINE)[0])

    def size(self, node: int, pattern: str) -> float:
        stats = [path.stat() for path in self.cluster.data(node).rglob(pattern)]
        return sum(min(stat.st_size, stat.st_blocks * 512) for stat in stats) / MIB

    def logs(self, node: int) -> float:
        return self.size(node, "*.log")

    def store(self, node: int) -> float:
        total = disk_bytes(self.cluster.data(node)) / MIB
        return total - self.logs(node) - self.size(node, "cartwheel.ballast")

    def record(self, options: Namespace, stop: Event) -> None:
        while not stop.wait(min(10, options.minutes)):
            for series, measure in self.sources:
                if (value := measure()) is not None:
                    series.points.append(((time.monotonic() - self.began) / 60, value))
            options.plot.write_text(plot(self.series))

    def judge(self, minutes: int) -> None:
        for series in self.series:
            note(f"{series.name}, after the first cycle: {', '.join(f'{level:.0f}' for level in series.levels())}")
        if minutes < JUDGED_MINUTES:
            note(f"growth is not judged in a run below {JUDGED_MINUTES} minutes")
        elif growing := [series.name for series in self.series if series.keeps_growing()]:
            raise Failure(f"these measurements keep growing: {growing}")


def fill(cluster: Nodes, gigabytes: float) -> None:
    """Gives each node so many random bytes that no client uses, but that rebuilds and rebalances must copy."""
    keys = int(gigabytes * 1e9 / OLD_VALUE_BYTES * NODES / REPLICAS)
    cluster.run("bucket", "create", "old")
    stores.fill(cluster, stores.key_flags("old", "old", keys, OLD_VALUE_BYTES))
    smallest = min(disk_bytes(cluster.data(node)) for node in cluster.founders)
    note(f"{keys} old keys; the smallest data directory has {smallest / 1e9:.2f} GB")


def soak(cluster: Nodes, options: Namespace) -> None:
    # Long faults outlast the failure detector. Node 1 never restarts, so a leak adds up there.
    nemesis = ChangingNemesis(cluster, (0.3, options.interval / 2), spared=1)
    load = MixedLoad(cluster.running_endpoints(), cluster.directory, options.rate, may_crash=True)
    samples, faults = Samples(cluster, load), schedule(options.faults)
    with load.running(), load.with_tables(), in_background(partial(load.guard, partial(samples.record, options))):
        load.check()
        if options.lose_writes:
            cluster.run("bucket", "truncate", "ordered", "--yes")
            load.check()
        while (began := time.monotonic()) < samples.began + 60 * options.minutes:
            cycles_done = (began - samples.began) * CYCLES / (60 * options.minutes)
            if cycles_done % 1 < 1 - CALM_SHARE:
                fault = next(faults)
                note(f"{time.strftime('%T')} {fault}; so far {load.report()}")
                nemesis.inject(fault)
            admin.wait_for_rebuilds(cluster, PATIENCE)
            until(partial(cluster.run, "health"), PATIENCE)
            load.check()
            time.sleep(max(0, began + options.interval - time.monotonic()))
        load.check()
    note(load.report())
    samples.judge(options.minutes)


def arguments(add: Callable[..., object]) -> None:
    add("--minutes", type=positive, default=JUDGED_MINUTES, metavar="N", help="length of the load")
    add("--interval", type=positive, default=30, metavar="SECONDS", help="from one fault to the next")
    add("--rate", type=positive, default=200, metavar="N", help="most writes per second")
    add("--gigabytes", type=float, default=0, metavar="N", help="old data on each node before the load begins")
    add("--faults", nargs="+", choices=KINDS, help="only these faults, in this order")
    add("--lose-writes", action="store_true", help="a planted loss, which must turn the check red")
    add("--plot", type=Path, default=DATA / "soak.svg", help="written during the run")


def run(options: Namespace) -> None:
    options.plot.parent.mkdir(parents=True, exist_ok=True)
    note(f"plot: {options.plot}")
    with founded(options, NODES, *SETTINGS) as cluster:
        if options.gigabytes:
            fill(cluster, options.gigabytes)
        soak(cluster, options)
