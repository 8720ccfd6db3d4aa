"""The schedule of faults for the scenarios that check linearizability."""

import random
import time
from collections import Counter

from driver.results import note

import admin
from faults.nemesis import Nemesis
from nodes import Nodes

FAULTS = ["kill", "kill_two", "pause", "cut", "cut_link", "wipe", "wrong_clock"]
JOIN_SECONDS = 120


def inject_each(cluster: Nodes, seconds: float) -> None:
    """Injects faults for at least this long, and each kind at least once."""
    nemesis, end = Nemesis(cluster, (0.3, 2.5)), time.monotonic() + seconds
    while time.monotonic() < end:
        for fault in random.sample(FAULTS, len(FAULTS)):
            nemesis.inject(fault)
            time.sleep(random.uniform(0, 1.5))
    note(f"faults: {dict(Counter(nemesis.injected))}")
    admin.wait_for_rebuilds(cluster)


def inject_around_join(cluster: Nodes, seconds: float) -> None:
    """Injects faults into three nodes for half of the time, and then while node 4 joins."""
    inject_each(cluster, seconds / 2)
    admin.start_serving(cluster, 4)
    admin.commit(cluster, 2, ["join 4"], admin.ANNOUNCED)
    note("faults: node 4 joins")
    inject_each(cluster, seconds / 2)
    admin.settle(cluster, 2, JOIN_SECONDS)
