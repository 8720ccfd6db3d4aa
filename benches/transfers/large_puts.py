"""Puts of large values."""

from pathlib import Path

from .cluster import Build, running
from .processes import Failure
from .results import Result, Results

VALUE_BYTES = 100_000
SETTLE_SECONDS = 6


def turn(build: Build, seconds: int, parent: Path) -> Result:
    """Each turn has a new cluster, so that no build pays for the compactions of the other."""
    flags = ["--workload=put", "--connections=6", "--depth=4", "--timeout=60000"]
    flags += [f"--value-size={VALUE_BYTES}", f"--seconds={seconds}"]
    # The deletion of the keys would count as the cost of the puts.
    flags += ["--keep"] if build.has_flag("bench", "--keep") else []
    with running(build, parent) as cluster:
        cpu_before = cluster.cpu_seconds()
        report = cluster.ask("bench", *flags, limit=seconds + 120)
        if report["errors"] or not report["operations"]:
            raise Failure(f"puts of the {build.name} build failed: {report['errors_by_kind']}")
        # The flushes and compactions that the puts leave behind are part of their cost.
        remarks = [] if cluster.settle(SETTLE_SECONDS) else ["compactions were still running"]
        cpu_seconds = cluster.cpu_seconds() - cpu_before
    size = report["operations"] * VALUE_BYTES
    return Result(size, report["seconds"], cpu_seconds, remarks=remarks)


def compare(old: Build, new: Build, seconds: int, parent: Path, results: Results) -> None:
    # In this order, a machine that becomes steadily slower is equally slow for both.
    turns = [(build, turn(build, seconds, parent)) for build in (old, new, new, old)]
    for build in (old, new):
        own = [result for each, result in turns if each is build]
        total = Result(
            sum(result.size for result in own),
            sum(result.seconds for result in own),
            sum(result.cpu_seconds for result in own),
            remarks=sorted({remark for result in own for remark in result.remarks}),
        )
        results.add("large", build.name, total)
