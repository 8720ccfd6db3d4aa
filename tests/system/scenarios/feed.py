"""The SQLite copy of docs/using/WATCH.md equals its bucket after a kill, a partition, a wiped disk and a join.

One reader follows through each fault. Another catches up afterwards, over links that break within a batch.
"""

import random
import secrets
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from threading import Event

from cartwheel_client import Bucket, Client, Error, PutItem
from driver.processes import Failure, poll
from driver.results import note

import admin
from background import in_background
from faults.breaking_link import BreakingLink
from faults.nemesis import Nemesis
from nodes import Nodes, founded
from traffic.feed import BUCKET, Reader

# Few keys are written twice during one fault, so a later write seldom hides a lost event.
KEYS = [b"key-%d" % number for number in range(3000)]
TTL, FAULT_SECONDS, PATIENCE = 1, 6, 60
# A link of the late reader breaks after this many bytes, which are about two batches.
LINK_BYTES = 6000


def write(endpoint: str, stop: Event) -> None:
    """Stays with one node, so that a partition leaves writes on its small side."""
    with Client(endpoint, timeout=1) as client:
        bucket = client.bucket(BUCKET)
        while not stop.wait(0.02):
            key, value = random.choice(KEYS), secrets.token_hex(6).encode()
            overwrite, add = partial(bucket.replace, key, value), partial(bucket.put, key, value, w=1)
            with suppress(Error):
                random.choice([overwrite, add, partial(overwrite, ttl=TTL), partial(bucket.delete, key)])()


def join(cluster: Nodes) -> None:
    admin.start_serving(cluster, 4)
    admin.commit(cluster, 2, ["join 4"])


def check(when: str, bucket: Bucket[bytes], readers: list[Reader]) -> None:
    """Waits for equal copies, since hints and expiries are reported late."""

    def are_equal() -> bool:
        try:
            found = zip(KEYS, bucket.get_many(KEYS, r="all", strict=True), strict=True)
        except Error as error:
            wrong[:] = [error]
            return False
        rows = {(key, value) for key, state in found for value in state.values}
        wrong[:] = [(reader.path.stem, key) for reader in readers for key in reader.differences(rows)]
        return not wrong

    wrong, began = [], time.monotonic()
    if not poll(are_equal, PATIENCE / 2, pause=1):
        raise Failure(f"after the {when}, {len(wrong)} keys differ: {wrong[:5]}")
    note(f"{when}: the copies equal the bucket after {time.monotonic() - began:.1f} s")


def torture(cluster: Nodes, drops_a_batch: bool) -> None:
    bucket = Client(cluster.running_endpoints(), timeout=PATIENCE, attempt_timeout=20).create_bucket(BUCKET, feed=True)
    bucket.put_many(PutItem(key, b"first") for key in KEYS)
    links = [BreakingLink(endpoint, LINK_BYTES) for endpoint in cluster.running_endpoints()]
    live = Reader(cluster.directory / "live.db", cluster.running_endpoints())
    late = Reader(cluster.directory / "late.db", [link.endpoint for link in links])
    check("first read", bucket, [live, late])
    live.kinds.clear()
    late.kinds.clear()
    live.repeats, late.repeats, late.drops_a_batch = 0, 0, drops_a_batch
    nemesis = Nemesis(cluster, (FAULT_SECONDS, FAULT_SECONDS))
    faults = {"kill": nemesis.kill, "partition": nemesis.cut, "wipe": nemesis.wipe, "join": partial(join, cluster)}
    for name, fault in faults.items():
        with in_background(live.follow, *(partial(write, endpoint) for endpoint in cluster.running_endpoints())):
            time.sleep(1)
            fault()
            admin.wait_for_rebuilds(cluster, PATIENCE)
            time.sleep(1)
        time.sleep(TTL)
        before = sum(link.cuts for link in links)
        check(name, bucket, [live, late])
        if not (cuts := sum(link.cuts for link in links) - before):
            raise Failure("no link has broken during the catch-up, so the run proves too little")
        note(f"  {cuts} links cut; so far, {live.report()}; {late.report()}")


def arguments(add: Callable[..., object]) -> None:
    add("--drop-batch", action="store_true", help="a planted bug in a reader, which must turn the check red")


def run(options: Namespace) -> None:
    with founded(options, 3) as cluster:
        torture(cluster, options.drop_batch)
