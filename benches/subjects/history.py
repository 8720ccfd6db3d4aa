"""A bucket's history: the cost of an update, the delay of a reader, one hot key, and a restore to a time."""

import asyncio
import random
import secrets
import subprocess
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timezone
from functools import partial

from cartwheel_client import AsyncClient, Client, Error

from driver import stores
from driver.cluster import START_SECONDS, Cluster
from driver.loads import Meter, percentiles
from driver.processes import require
from driver.results import note
from driver.rounds import CPU, RATE, Figures, compare, report
from driver.stores import LIMIT_SECONDS
from driver.subject import Option, Run, Subject

VALUE_BYTES = 1000
SETTLE_SECONDS = 15
BUCKETS = {"plain": [], "history": ["--history=1d"]}


def update_flags(run: Run, bucket: str) -> list[str]:
    return stores.key_flags(bucket, "update", run.options.keys, VALUE_BYTES)


def filled_cluster(run: Run) -> Cluster:
    cluster = run.cluster()
    for bucket, policy in BUCKETS.items():
        cluster.run("bucket", "create", bucket, "--linearizable", "--timeout=30000", *policy)
        stores.fill(cluster, update_flags(run, bucket))
    cluster.settle(SETTLE_SECONDS)
    return cluster


def updates(run: Run) -> None:
    """updates of 1 kB with and without a history; CPU counts until the nodes are idle, since the drainer may lag"""
    cluster = filled_cluster(run)

    def turn(bucket: str) -> Figures:
        done = stores.without_errors(cluster.bench("put 50 1", run.options.seconds, *update_flags(run, bucket)))
        later = Meter(cluster)
        cluster.settle(SETTLE_SECONDS)
        cpu_us = done["server_cpu_us_per_op"] + later.cpu_us(done["operations"])
        return {RATE: done["operations_per_second"], CPU: cpu_us}

    compare({("put 50 × 1", bucket): partial(turn, bucket) for bucket in BUCKETS}, run.options.rounds)


def reader(run: Run) -> None:
    """from the reply of a write until `cartwheel changes` has printed it"""
    cluster, key = filled_cluster(run), secrets.token_hex(8)
    arrived: dict[bytes, float] = {}
    replied = {}

    def read(lines: Iterable[bytes]) -> None:
        for line in lines:
            arrived[line.split()[-1]] = time.perf_counter()

    def has_printed(values: Iterable[bytes]) -> bool:
        changes.check()
        return all(value in arrived for value in values)

    with (
        ThreadPoolExecutor(1) as thread,
        cluster.spawn("reader", "changes", "history", "--key", key, "--since=1s", stdout=subprocess.PIPE) as changes,
        Client(cluster.endpoints(), timeout=START_SECONDS) as client,
    ):
        assert changes.child.stdout is not None
        thread.submit(read, changes.child.stdout)
        bucket = client.bucket("history")
        bucket.put(key, b"first")
        require("the reader has begun", lambda: has_printed([b"first"]), START_SECONDS)
        for number in range(run.options.writes):
            value = b"%d" % number
            time.sleep(random.uniform(0.005, 0.03))
            bucket.put(key, value)
            replied[value] = time.perf_counter()
        require("the reader has all writes", lambda: has_printed(replied), START_SECONDS)
    delays = [(arrived[value] - at) * 1000 for value, at in replied.items()]
    report({("reply to change", "history"): [percentiles(delays)]})


async def write_hot_key(run: Run, cluster: Cluster, bucket: str, key: str) -> tuple[list[float], float]:
    """The milliseconds of each successful put of an open loop, and the seconds of all."""
    latencies: list[float] = []

    async def put(due: float) -> None:
        try:
            await client.bucket(bucket).put(key, secrets.token_bytes(VALUE_BYTES))
        except Error:
            return
        latencies.append((time.perf_counter() - due) * 1000)

    # `bench` gives each worker keys of its own, and a retry would hide the refusal of a full outbox.
    async with AsyncClient(cluster.endpoints(), retries=0) as client:
        await client.bucket(bucket).get(key)
        began, puts = time.perf_counter(), []
        for number in range(run.options.rate * run.options.seconds):
            due = began + number / run.options.rate
            await asyncio.sleep(due - time.perf_counter())
            puts.append(asyncio.create_task(put(due)))
        await asyncio.gather(*puts)
        return latencies, time.perf_counter() - began


def hot_key(run: Run) -> None:
    """--rate puts of 1 kB a second to one key, with and without a history"""
    options, cluster = run.options, filled_cluster(run)

    def turn(bucket: str) -> Figures:
        key, since = secrets.token_hex(8), time.monotonic()
        latencies, seconds = asyncio.run(write_hot_key(run, cluster, bucket, key))
        if errors := options.rate * options.seconds - len(latencies):
            note(f"{errors} puts to the bucket {bucket} have FAILED")

        def has_all_changes() -> bool:
            age = f"--since={time.monotonic() - since + 1:.0f}s"
            return cluster.run("changes", bucket, "--once", "--key", key, age).count("\n") >= len(latencies)

        if bucket == "history":
            require("the history has each change of the hot key", has_all_changes, START_SECONDS)
        return {RATE: len(latencies) / seconds} | percentiles(latencies)

    compare({(f"{options.rate} puts/s offered", bucket): partial(turn, bucket) for bucket in BUCKETS}, options.rounds)


def fill_for_restore(cluster: Cluster, items: int) -> str:
    """Returns the time of the backup. A second of puts then overwrites up to a hundredth of the items."""
    cluster.run("jobs", "pause", "gc")
    cluster.run("bucket", "create", "items", "--linearizable", "--feed")
    stores.fill(cluster, stores.key_flags("items", "item", items, 100))
    # Without --names and --keep, `bench` deletes its keys at its end, which leaves their tombstones.
    load = "bench --workload=get --seconds=1 --rate=1 --connections=6 --depth=64 --timeout=60000 --bucket=items"
    cluster.run(*load.split(), f"--keys={items}", limit=LIMIT_SECONDS)
    # The history begins after the fill, which would otherwise take three times as long.
    cluster.run("bucket", "update", "items", "--history=1d", "--timeout=30000")
    require("the history has begun", lambda: "restorable" in cluster.run("bucket", "show", "items"), LIMIT_SECONDS)
    instant_ms = cluster.ask("backup", "create", "backup", limit=LIMIT_SECONDS)["instant_ms"]
    time.sleep(1)
    cluster.bench("put 6 1", 1, "--bucket=items", "--names=item", f"--keys={max(items // 100, 6)}")
    at = datetime.fromtimestamp(instant_ms / 1000, timezone.utc)
    return at.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def restore(run: Run) -> None:
    """`restore --at` of --items items beside as many tombstones, and their restore from a backup, once each"""
    cluster, items = run.cluster(), run.options.items

    def turn(source: str) -> Figures:
        cluster.settle(SETTLE_SECONDS)
        words = "restore", source, "--bucket=items", f"--as=copy-{secrets.token_hex(4)}", "--timeout=60000"
        meter = Meter(cluster)
        with cluster.spawn("restore", *words) as process:
            own_cpu, peak = process.finish(LIMIT_SECONDS)
        cpu_us = (meter.cpu_seconds() + own_cpu) * 1e6 / items
        return {
            "s": meter.seconds(),
            "CPU µs an item, with the command's": cpu_us,
            "peak MB of the command": peak / 1e6,
        }

    # The restore to a time runs first, before the other has added a bucket to the stores.
    at = turn(f"--at={fill_for_restore(cluster, items)}")
    load = f"restore of {items} items"
    report({(load, "backup"): [turn(str(cluster.directory / "backup"))], (load, "--at"): [at]})


SUBJECT = Subject(
    [updates, reader, hot_key, restore],
    [
        Option("writes", 500, "timed writes of the reader"),
        Option("rate", 1000, "puts a second of the hot key"),
        Option("items", 1_000_000, "items of a restore"),
    ],
    rounds=3,
    seconds=4,
    keys=10_000,
)
