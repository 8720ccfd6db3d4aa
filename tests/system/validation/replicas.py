"""Checks of the replicas by the nodes' own reports, which trigger no read repair."""

import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import Any

from nodes import Nodes
from validation.violations import ensure, until


def prove_equal(cluster: Nodes) -> None:
    """Starts anti-entropy on all nodes, and waits until the owners of each slice are proven equal."""

    def attempt(node: int) -> None:
        waited_ms = 1000 * (time.monotonic() - began)
        repair = cluster.request(node, "Repair")
        ages = [each["complete_ms"] for each in repair["slices"]]
        ensure(
            all(age is not None and age <= waited_ms for age in ages), f"node {node} has no proof: {repair['peers']}"
        )

    began = time.monotonic()
    for node in cluster.running():
        cluster.request(node, "RepairNow")
    for node in cluster.running():
        until(partial(attempt, node))


def wait_for_handoff(cluster: Nodes) -> None:
    """Waits until no node has hints, by counts that are newer than this call."""

    def attempt(node: int) -> None:
        waited_ms = 1000 * (time.monotonic() - began)
        hints = cluster.request(node, "Hints")
        is_new = hints["counted_ms"] is not None and hints["counted_ms"] < waited_ms
        ensure(is_new and not any(owner["hints"] for owner in hints["owners"]), f"the hints are {hints}")

    began = time.monotonic()
    for node in cluster.running():
        until(partial(attempt, node))


def wait_for_counts(cluster: Nodes, is_expected: Callable[[Counter], bool]) -> dict[int, Any]:
    """Waits until the sum of the nodes' `ScrubCounters` is as expected, and returns the counters of each node."""

    def attempt() -> dict[int, Any]:
        counts, total = {}, Counter()
        for node in cluster.running():
            counts[node] = cluster.request(node, "Counters")["scrubbed"]
            ensure(counts[node], f"the scrub of node {node} has no count yet")
            total.update(counts[node])
        ensure(is_expected(total), f"the stores have {dict(total)}")
        return counts

    return until(attempt)


def wait_for_three_replicas(cluster: Nodes, keys: int) -> dict[int, Any]:
    """Waits until the stores have exactly three replicas of so many keys, without tombstones."""
    return wait_for_counts(cluster, lambda total: total["records"] - total["tombstones"] == 3 * keys)
