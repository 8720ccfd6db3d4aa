"""How one node spreads its work over threads, and its rate by the number of shards, for one or two builds.

The busiest thread bounds a node on any machine, so the parts `writes` and `reads` mean the same on two cores.
The part `curve` needs more cores than shards.
"""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from driver import stores
from driver.cluster import Build, Cluster, running
from driver.loads import bench
from driver.rounds import CPU, Figures, Turns, compare
from driver.stores import come_to_rest, key_flags, without_errors
from driver.subject import Option, Run, Subject
from driver.threads import ThreadSampler

BUCKET = "default"
# The bytes of a value, and the keys at the scale 1.
SIZES = ((100, 3_000_000), (1000, 1_000_000))
# The names of the threads that a table shows apart.
KINDS = {"commit": "commit", "rocksdb:low": "compaction", "rocksdb:high": "flush", "reader": "reader"}


def on_new_node(build: Build, directory: Path, measure: Callable[[Cluster], Figures]) -> Figures:
    with running(build, directory, size=1) as cluster:
        return measure(cluster)


def per_operation(sampler: ThreadSampler, operations: int, kinds: list[str]) -> Figures:
    times = sampler.seconds_by_name()
    every = [seconds for of_name in times.values() for seconds in of_name]
    figures = {CPU: sum(every) * 1e6 / operations, "busiest thread": max(every) * 1e6 / operations}
    for name in kinds:
        figures[f"busiest {KINDS[name]}"] = max(times.get(name, [0])) * 1e6 / operations
        figures[f"{KINDS[name]}s at once"] = sampler.most_at_once[name]
    return figures


def each_side(run: Run, load: str, measure: Callable[[Cluster], Figures], *settings: str) -> Turns:
    turns: Turns = {}
    for shards in (1, run.options.shards):
        for build in run.builds(f"node.shards={shards}", *settings):
            turns[f"{load}, {shards} shards", build.name] = partial(on_new_node, build, run.directory, measure)
    return turns


def writes(run: Run) -> None:
    """µs of the node and of its busiest threads for a new key, and the threads that work at once"""

    def measure(value_bytes: int, keys: int, cluster: Cluster) -> Figures:
        with ThreadSampler(cluster.nodes[1].proc) as sampler:
            stores.fill(cluster, key_flags(BUCKET, "key", keys, value_bytes))
            come_to_rest(cluster)
        return per_operation(sampler, keys, ["commit", "rocksdb:low", "rocksdb:high"])

    turns: Turns = {}
    for value_bytes, keys in SIZES:
        turns |= each_side(run, f"{value_bytes} B", partial(measure, value_bytes, round(keys * run.options.scale)))
    compare(turns, run.options.rounds)


def reads(run: Run) -> None:
    """the same for gets of values of 1000 bytes, most of which the node's cache lacks"""
    flags = key_flags(BUCKET, "key", round(400_000 * run.options.scale), 1000)

    def measure(cluster: Cluster) -> Figures:
        stores.fill(cluster, flags)
        come_to_rest(cluster)
        with ThreadSampler(cluster.nodes[1].proc) as sampler:
            report = without_errors(cluster.bench("get 32 8", run.options.seconds, *flags))
        return per_operation(sampler, report["operations"], ["reader"])

    compare(each_side(run, "get", measure, "memory.budget=128MiB"), run.options.rounds)


def curve(run: Run) -> None:
    """the rate of puts of new keys with 1, 2, 4, … shards, up to half the cores; the client takes the others"""

    def load(shards: int, cluster: Cluster) -> Figures:
        return bench(cluster, f"put {4 * shards} 64", run.options.seconds, "--keys=1000000000")

    turns: Turns = {}
    shards = 1
    while shards <= max(len(os.sched_getaffinity(0)) // 2, 1):
        measure = partial(load, shards)
        for build in run.builds(f"node.shards={shards}"):
            turns["put", f"{build.name}, {shards} shards"] = partial(on_new_node, build, run.directory, measure)
        shards *= 2
    compare(turns, run.options.rounds)


SUBJECT = Subject(
    [writes, reads, curve],
    [Option("shards", 16, "shards beside 1"), Option("scale", 1, "factor of the keys", float)],
    rounds=1,
    seconds=5,
    takes_old_build=True,
)
