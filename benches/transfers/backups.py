"""A backup into a directory, and its restore into a new cluster."""

import time
from pathlib import Path

from .cluster import Cluster, running
from .data import Data
from .processes import scratch
from .results import Result, Results


def measure(cluster: Cluster, data: Data, command: str, target: Path, limit: float) -> Result:
    """Counts the CPU of the command too, since the data passes through it."""
    for node in cluster.nodes.values():
        node.reset_peak_memory()
    began, cpu_before = time.monotonic(), cluster.cpu_seconds()
    words = ["backup", "create"] if command == "backup" else [command]
    with cluster.spawn(command, *words, target) as process:
        own_cpu, own_memory = process.finish(limit)
    return Result(
        data.size,
        time.monotonic() - began,
        cluster.cpu_seconds() - cpu_before + own_cpu,
        command_memory=own_memory,
        node_memory=max(node.peak_memory() for node in cluster.nodes.values()),
    )


def back_up_and_restore(cluster: Cluster, data: Data, limit: float, results: Results) -> None:
    name = cluster.build.name
    with scratch(cluster.directory, "backup") as directory:
        target = directory / "backup"
        results.add("backup", name, measure(cluster, data, "backup", target, limit))
        with running(cluster.build, directory) as empty:
            restored = measure(empty, data, "restore", target, limit)
            data.probe(empty)
            results.add("restore", name, restored)
