"""The context switches and system calls of the nodes, which a count of instructions does not show."""

import shutil
import signal
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from typing import Any

from .cluster import Cluster
from .processes import Failure, Process

SAMPLE_MS = 100
SYSTEM_CALLS = "raw_syscalls:sys_enter"


def per_operation(samples: list[tuple[float, int]], report: Any) -> float:
    """A sample is a time in seconds, and the events since the last sample. Only the measurement counts, which is the
    end of a run: a load may write its keys first."""
    began = samples[-1][0] - report["seconds"]
    return sum(events for at, events in samples if at > began) / int(report["operations"])


def switches_by_thread(cluster: Cluster) -> dict[str, int]:
    switches = {}
    for process in cluster.nodes.values():
        for thread in (process.proc / "task").iterdir():
            # The thread may have ended.
            with suppress(OSError):
                lines = (thread / "status").read_text().splitlines()
                switches[thread.name] = sum(int(line.split()[1]) for line in lines if "ctxt_switches" in line)
    return switches


def with_switches(cluster: Cluster, bench: Callable[[], Any]) -> Any:
    """The report of `bench`, with the voluntary and involuntary context switches per operation as "switches"."""
    samples: list[tuple[float, int]] = []
    before = switches_by_thread(cluster)
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(bench)
        while not (samples and run.done()):
            wait([run], SAMPLE_MS / 1000)
            after = switches_by_thread(cluster)
            samples.append((time.monotonic(), sum(count - before.get(thread, 0) for thread, count in after.items())))
            before = after
    return run.result() | {"switches": per_operation(samples, run.result())}


def with_syscalls(cluster: Cluster, bench: Callable[[], Any]) -> Any:
    """The report of `bench`, with the system calls per operation as "syscalls". Counting them slows the nodes."""
    if not shutil.which("perf"):
        raise Failure("install perf to count system calls")
    log = cluster.directory / "perf.log"
    log.unlink(missing_ok=True)
    nodes = ",".join(str(process.child.pid) for process in cluster.nodes.values())
    with Process(["perf", "stat", "-x;", "-I", SAMPLE_MS, "-e", SYSTEM_CALLS, "-p", nodes], log) as perf:
        report = bench()
        perf.check()
        perf.child.send_signal(signal.SIGINT)
        perf.child.wait(30)
    rows = [line.split(";") for line in log.read_text().splitlines() if f";{SYSTEM_CALLS}" in line]
    samples = [(float(at), int(count)) for at, count, *_ in rows if count.isdigit()]
    if not samples:
        raise perf.failure()
    return report | {"syscalls": per_operation(samples, report)}


def counting(figures: list[str], cluster: Cluster, bench: Callable[[], Any]) -> Any:
    """The report of `bench`, with "switches" and "syscalls" if they are among the `figures`."""

    def run() -> Any:
        return with_switches(cluster, bench) if "switches" in figures else bench()

    return with_syscalls(cluster, run) if "syscalls" in figures else run()
