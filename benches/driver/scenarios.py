"""The scenarios of transfers. All but the large puts share one filled cluster."""

import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from . import moves
from .clients import Data
from .cluster import Build, Cluster, running
from .moves import Move
from .processes import Failure, scratch
from .results import Result, Results, note

# The targets compare the other scenarios with joins, so the old build need not run them.
ORDER = {"old": ("join", "loaded"), "new": ("backup", "join", "loaded", "rebuild")}
SETTLE_SECONDS = 180
LARGE_VALUE_BYTES = 100_000
LARGE_SETTLE_SECONDS = 6


class Series:
    def __init__(self, cluster: Cluster, data: Data, options: Namespace, results: Results) -> None:
        self.cluster = cluster
        self.data = data
        self.options = options
        self.results = results
        self.name = cluster.build.name
        self.last_move: Move | None = None
        self.was_idle = True

    def fill(self) -> None:
        began = time.monotonic()
        # A thousand keys a second is far below any working cluster.
        self.data.fill(self.cluster, self.options.timeout + self.data.keys / 1000)
        self.cluster.repair(self.options.timeout)
        size, seconds = self.data.size / 1e6, time.monotonic() - began
        note(f"{self.name}: wrote {self.data.keys} keys, {size:.0f} MB a node, in {seconds:.0f} s")

    def settle(self) -> None:
        """Lets a transfer that outlasted its window end, and waits for the work that it left."""
        if self.last_move:
            self.last_move.finish(self.options.timeout)
        self.was_idle = self.cluster.settle(SETTLE_SECONDS)

    def add(self, scenario: str, result: Result) -> None:
        if not self.was_idle:
            result.remarks.append("the nodes were NOT IDLE before")
        if self.data.megabytes != self.options.megabytes:
            # The phases of a join take seconds even without data, which lowers a small one's rate.
            result.remarks.append(f"{self.data.megabytes:g} MB a node, unlike the new build")
        self.results.add(scenario, self.name, result)

    def backup(self) -> None:
        # A failure here leaves the cluster fit for the other scenarios.
        with reported(self.results, f"{self.name}, backup"), scratch(self.cluster.directory, "backup") as directory:
            self.results.add("backup", self.name, self.copy(self.cluster, "backup", "create", directory / "backup"))
            with running(self.cluster.build, directory) as empty:
                restored = self.copy(empty, "restore", directory / "backup")
                self.data.probe(empty)
                self.results.add("restore", self.name, restored)

    def copy(self, cluster: Cluster, *words: object) -> Result:
        """A backup or a restore. The CPU of the command counts too, since the data passes through it."""
        for node in cluster.nodes.values():
            node.reset_peak_memory()
        began, cpu_before = time.monotonic(), cluster.cpu_seconds()
        with cluster.spawn(str(words[0]), *words) as process:
            command_cpu, command_memory = process.finish(self.options.timeout)
        seconds, cpu_seconds = time.monotonic() - began, cluster.cpu_seconds() - cpu_before + command_cpu
        node_memory = max(node.peak_memory() for node in cluster.nodes.values())
        return Result(self.data.size, seconds, cpu_seconds, command_memory=command_memory, node_memory=node_memory)

    def join(self, is_last: bool) -> None:
        node = self.cluster.stage_new_node()
        stored = moves.founders_bytes(self.cluster)
        self.last_move = Move.join(self.cluster, self.data, node)
        # Later scenarios wait for the end of this join anyway, so a window would save no time.
        window = self.options.window if is_last else self.options.timeout
        result = self.last_move.measure(window, self.options.timeout)
        self.add("join", result)
        if self.name == "new" and not result.is_window and self.cluster.build.has("jobs"):
            self.results.drop = moves.drop(self.cluster, stored, result.size)
            note(f"new: {self.results.drop}")

    def beside_clients(self, scenario: str) -> None:
        is_join = scenario == "loaded"
        node = self.cluster.stage_new_node() if is_join else max(self.cluster.nodes)
        begin = Move.join if is_join else Move.rebuild
        self.last_move, result = moves.beside_clients(
            self.cluster, self.data, node, begin, self.options.window, self.options.timeout
        )
        self.add(scenario, result)

    def run(self, scenarios: list[str]) -> None:
        self.fill()
        for scenario in scenarios:
            self.settle()
            if scenario == "backup":
                self.backup()
            elif scenario == "join":
                self.join(is_last=scenario == scenarios[-1])
            else:
                self.beside_clients(scenario)


@contextmanager
def reported(results: Results, what: str) -> Iterator[None]:
    """A failure costs only the figures that depend on it."""
    try:
        yield
    except (Failure, OSError) as failure:
        results.fail(what, failure)


def run(build: Build, data: Data, options: Namespace, parent: Path, results: Results) -> None:
    scenarios = [scenario for scenario in ORDER[build.name] if scenario in options.only]
    if "backup" in scenarios and not build.has("backup"):
        note(f"SKIPPED backup: {build.program} has no such command")
        scenarios.remove("backup")
    if scenarios:
        with reported(results, build.name), running(build, parent) as cluster:
            Series(cluster, data, options, results).run(scenarios)


def large_puts(builds: list[Build], seconds: int, parent: Path, results: Results) -> None:
    totals = {build: Result(0, 0, 0) for build in builds}
    # In this order, a machine that becomes steadily slower is equally slow for both.
    for build in (*builds, *reversed(builds)):
        total = totals[build]
        # Each turn has a new cluster, so that no build pays for the compactions of the other.
        with running(build, parent) as cluster:
            cpu_before = cluster.cpu_seconds()
            report = cluster.bench("put 6 4", seconds, f"--value-size={LARGE_VALUE_BYTES}")
            if report["errors"] or not report["operations"]:
                raise Failure(f"puts of the {build.name} build failed: {report['errors_by_kind']}")
            # The flushes and compactions that the puts leave behind are part of their cost.
            if not cluster.settle(LARGE_SETTLE_SECONDS):
                total.remarks = ["compactions were still running"]
            total.cpu_seconds += cluster.cpu_seconds() - cpu_before
        total.size += report["operations"] * LARGE_VALUE_BYTES
        total.seconds += report["seconds"]
    for build, total in totals.items():
        results.add("large", build.name, total)
