"""Clusters of growing size show what an idle node costs, and the largest takes a join and a kill under checked load.

The nodes share one loopback device: a namespace for each would overflow the kernel's table of neighbours.
"""

import os
import re
import shutil
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from driver.cluster import Build, Cluster, positive
from driver.results import note, table

from traffic.checked_load import SessionLoad
from validation.violations import expect, until

PATIENCE, IDLE_SECONDS = 300, 10
# The links on demand that the start has opened close after an idle minute.
SETTLING_SECONDS = 70
HEADINGS = ["nodes", "sockets", "kB sent a second", "% of a core", "MiB", "`status -o json`, kB"]


def arguments(add: Callable[..., object]) -> None:
    add("--sizes", type=positive, nargs="+", default=[3, 10, 20, 40], help="numbers of nodes")
    add("--rate", type=positive, default=200, help="requests per second")


def run(options: Namespace) -> None:
    rows = []
    build = Build("tested", options.program, ("memory.budget=256MiB", *options.set))
    for size in sorted(options.sizes):
        directory = options.directory / "nodes"
        shutil.rmtree(directory, ignore_errors=True)
        with Cluster(build, directory, size) as cluster:
            began = time.monotonic()
            cluster.found()
            until(lambda: cluster.run("health"), PATIENCE)
            note(f"{size} nodes are healthy after {time.monotonic() - began:.0f} s")
            rows.append(idle_costs(cluster))
            if size == max(options.sizes):
                note("\n".join(table(HEADINGS, rows)))
                join_and_kill(cluster, options.rate)
            cluster.check()


def idle_costs(cluster: Cluster) -> list[str]:
    """The mean costs of one idle node, as a row under `HEADINGS`."""
    time.sleep(SETTLING_SECONDS)
    sent, cpu = loopback_bytes(), cluster.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    sent, cpu = loopback_bytes() - sent, cluster.cpu_seconds() - cpu
    pids = [process.child.pid for process in cluster.nodes.values()]
    size = len(pids)
    return [
        str(size),
        f"{sum(map(sockets, pids)) / size:.0f}",
        f"{sent / 1000 / IDLE_SECONDS / size:.1f}",
        f"{100 * cpu / IDLE_SECONDS / size:.2f}",
        f"{sum(map(anonymous_kib, pids)) / 1024 / size:.0f}",
        f"{len(cluster.run('status', '-o', 'json')) / 1000:.0f}",
    ]


def join_and_kill(cluster: Cluster, rate: int) -> None:
    victim = cluster.founders[-1]
    endpoints = [cluster.address(node) for node in cluster.founders]
    load = SessionLoad(endpoints, cluster.directory, rate)
    with load.running():
        time.sleep(5)
        began = time.monotonic()
        cluster.stage_new_node()
        cluster.run("cluster", "commit", "--wait", limit=PATIENCE)
        note(f"a join has taken {time.monotonic() - began:.0f} s")
        cluster.kill(victim)
        time.sleep(20)
        cluster.start(victim)
        until(lambda: cluster.run("health"), PATIENCE)
    note(f"{load.failed.total()} requests have failed")
    expect(not load.failed.total(), f"requests have failed: see {load.log}")
    note(f"{load.check(endpoints)} keys have their acknowledged values")


def loopback_bytes() -> int:
    """With the headers of TCP and IP."""
    return int(re.findall(r"lo: *(\d+)", Path("/proc/net/dev").read_text())[0])


def sockets(pid: int) -> int:
    count = 0
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            count += os.readlink(descriptor).startswith("socket:")
    return count


def anonymous_kib(pid: int) -> int:
    """The resident memory without the program's file, which all nodes share."""
    return int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0])
