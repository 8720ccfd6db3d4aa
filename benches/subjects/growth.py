"""The disk, the writes and the repairs of a node with much data, for one or two builds."""

import random
import time
from collections.abc import Callable

from driver import stores
from driver.cluster import START_SECONDS, Cluster, running
from driver.dynamodb import create_table, put_items
from driver.loads import Meter
from driver.orders import item, orders
from driver.processes import DYNAMODB_OFFSET, require
from driver.rounds import Figures, Turn, report
from driver.stores import LIMIT_SECONDS, back_up, come_to_rest, io_total, key_flags, table_bytes
from driver.subject import Option, Run, Subject
from driver.wrk import Endpoints

BUCKET = "default"
OVERWRITES = 1000
# The new keys are written in this many steps, of which the first and the last are shown.
STEPS = 4
# A store compacts a large level 0 after 10 to 20 s without a write.
REST_SECONDS = 25


def each_build(run: Run, load: str, measure: Callable[[Cluster], Figures], size: int, *settings: str) -> None:
    """One build runs after the other, so that the disk holds the data of only one."""
    outcomes: dict[Turn, list[Figures]] = {}
    for build in run.builds(*settings):
        with running(build, run.directory, size=size) as cluster:
            outcomes[load, build.name] = [measure(cluster)]
    report(outcomes)


def scaled(run: Run, count: int) -> int:
    """`bench` needs a key for each of its workers, and the repair needs keys to overwrite."""
    scale: float = run.options.scale
    return max(round(count * scale), OVERWRITES)


def flush(cluster: Cluster) -> None:
    """Restarts the nodes, which moves the memtables to tables and empties the caches."""
    if len(cluster.nodes) > 1:
        # A write is acknowledged before its third replica has it.
        cluster.repair(LIMIT_SECONDS)
    for node in cluster.founders:
        cluster.stop(node)
    cluster.found()
    come_to_rest(cluster)


def table(run: Run) -> None:
    """the disk and the backup of 200 000 orders of 725 bytes in a DynamoDB table"""
    count = scaled(run, 200_000)

    def measure(cluster: Cluster) -> Figures:
        endpoints = Endpoints.of(cluster, DYNAMODB_OFFSET)
        create_table(endpoints, "orders", ("customer", "order"))
        put_items(endpoints, "orders", map(item, orders(count)))
        # A batch succeeds even if it leaves items unprocessed.
        require("the table has all orders", lambda: count in stores.key_counts(cluster).values(), START_SECONDS)
        flush(cluster)
        figures = {"disk after the load, B an order": table_bytes(cluster) / count}
        time.sleep(REST_SECONDS)
        come_to_rest(cluster)
        figures["disk after a rest"] = table_bytes(cluster) / count
        figures["full backup"] = back_up(cluster, cluster.directory / "backup") / count
        return figures

    each_build(run, f"{count} orders", measure, 1, "listen.dynamodb=")


def writes(run: Run) -> None:
    """bytes written, CPU and disk for 20 million new keys with 100 random bytes"""
    keys = scaled(run, 5_000_000)

    def measure(cluster: Cluster) -> Figures:
        figures = {}
        for step in range(STEPS):
            written, meter = io_total(cluster, "write_bytes"), Meter(cluster)
            stores.fill(cluster, key_flags(BUCKET, f"key{step}", keys, 100))
            come_to_rest(cluster)
            if step in (0, STEPS - 1):
                part = f"{'last' if step else 'first'} {keys}"
                figures[f"B written for a put, {part}"] = (io_total(cluster, "write_bytes") - written) / keys
                figures[f"CPU µs of a put, {part}"] = meter.cpu_us(keys)
        flush(cluster)
        return figures | {"disk, B a key": table_bytes(cluster) / (STEPS * keys)}

    each_build(run, f"{STEPS * keys} new keys", measure, 1, "memory.budget=256MiB")


def repair(run: Run) -> None:
    """the repair and the incremental backup of 1000 overwritten keys among two million"""
    keys = scaled(run, 2_000_000)

    def measure(cluster: Cluster) -> Figures:
        repository, draw = cluster.directory / "backup", random.Random(1)
        cluster.run("jobs", "pause", "scrub")
        stores.fill(cluster, key_flags(BUCKET, "data", keys, 100))
        flush(cluster)
        full = back_up(cluster, repository)
        cluster.run("jobs", "pause", "repair")
        cluster.stop(3)
        numbers = draw.sample(range(keys), OVERWRITES)
        stores.import_values(cluster, BUCKET, ((f"data-{number:010}", draw.randbytes(100)) for number in numbers))
        cluster.start(3)
        require("the cluster serves", cluster.is_serving, START_SECONDS)
        come_to_rest(cluster)
        before = io_total(cluster, "rchar")
        cluster.run("jobs", "resume", "repair")
        require("repair has resumed", lambda: not any(each["is_paused"] for each in cluster.repairs().values()), 60)
        cluster.repair(LIMIT_SECONDS)
        come_to_rest(cluster)
        return {
            "MB that three nodes read": (io_total(cluster, "rchar") - before) / 1e6,
            "MB of the full backup before": full / 1e6,
            "MB of the incremental backup after": back_up(cluster, repository) / 1e6,
        }

    # Without hints, and with Merkle leaves as full as those of 64 times the keys.
    each_build(run, f"{OVERWRITES} of {keys} keys", measure, 3, "ring.partitions=4", "repair.hint_bytes_max=0")


SUBJECT = Subject([table, writes, repair], [Option("scale", 1, "factor of the sizes", float)], takes_old_build=True)
