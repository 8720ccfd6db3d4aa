"""What an operator does and waits for, through whichever node replies."""

import random
import time

from nodes import Nodes
from validation.violations import PATIENCE, ensure, until

# Phases of a layout change.
ANNOUNCED, COPYING, STABLE = 0, 2, 5


def command(cluster: Nodes, line: str) -> str:
    """Runs a command at the oldest running node, since the newest may not be a member yet."""
    return cluster.run(*line.split(), "--timeout=30s", "--endpoint", cluster.running_endpoints()[0])


def commit(cluster: Nodes, epoch: int, changes: list[str], phase: int = STABLE) -> None:
    """Commits changes such as "join 4" as this epoch, and waits until a node has reached the phase."""

    def attempt() -> None:
        node = random.choice(cluster.running())
        view = cluster.request(node, "Cluster")["view"]
        # The reply to a commit may be lost, so the epoch tells whether the commit has happened.
        if view["epoch"] + 1 == epoch:
            for change in [*changes, "commit --force"]:
                cluster.run("cluster", *change.split(), "--endpoint", cluster.address(node))
        ensure((view["epoch"], view["phase"]) >= (epoch, phase), f"node {node} is at {view}")

    until(attempt)


def settle(cluster: Nodes, epoch: int, limit: float = PATIENCE) -> None:
    """Waits until this epoch is stable on all nodes, and all know that the decommissioned nodes are drained."""

    def attempt() -> None:
        for node in cluster.running():
            known = cluster.request(node, "Cluster")
            drains = any(member["state"] == "Leaving" and member["has_data"] for member in known["members"])
            ensure(known["view"] == {"epoch": epoch, "phase": STABLE} and not drains, f"node {node} knows {known}")

    until(attempt, limit)


def wait_for_only(cluster: Nodes, nodes: list[int]) -> None:
    """Waits until all other nodes have exited by themselves."""
    until(lambda: ensure(cluster.running() == nodes, f"the nodes {cluster.running()} run"))


def start_serving(cluster: Nodes, node: int) -> None:
    """Starts a node, and waits until it serves reads of all its slices."""

    def attempt() -> None:
        rebuild = cluster.request(node, "Status")["rebuild"]
        ensure(not rebuild or rebuild["missing_slices"] == 0, f"node {node} rebuilds: {rebuild}")

    cluster.start(node)
    until(attempt)


def wait_for_rebuilds(cluster: Nodes, limit: float = 120) -> None:
    """Waits until every node replies, and none rebuilds."""

    def attempt() -> None:
        for node in cluster.running():
            ensure(not cluster.request(node, "Status")["rebuild"], f"node {node} rebuilds")

    until(attempt, limit)


def wait_for_newest_version(cluster: Nodes, limit: float = 60) -> None:
    """Waits until the program's newest cluster version is active on all nodes."""

    def attempt() -> None:
        for node in cluster.running():
            known = cluster.request(node, "Cluster")
            newest = max(member["versions"]["max"] for member in known["members"] if member["versions"])
            ensure(known["version"] == newest, f"node {node} is at cluster version {known['version']} of {newest}")

    until(attempt, limit)


def wait_for_recovery(cluster: Nodes, limit: float = 60) -> None:
    """Waits for the steps of the registers' recovery, which no message reports: a fence, and then the exchanges."""
    wait_for_rebuilds(cluster, limit)
    # A node tries to set its fences at least once a second.
    time.sleep(1.5)
    cluster.repair(limit)
