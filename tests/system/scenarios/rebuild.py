"""One of three nodes loses its disk, and rebuilds under constant load."""

import time
from argparse import Namespace
from collections.abc import Callable

from driver.cluster import positive
from driver.results import note

import admin
from nodes import founded
from traffic.checked_load import SessionLoad
from traffic.dataset import Dataset
from validation import replicas
from validation.violations import ensure


def arguments(add: Callable[..., object]) -> None:
    add("--keys", type=positive, default=500_000, help="keys with 1000 bytes each")
    add("--rate", type=positive, default=1000, help="requests per second")


def run(options: Namespace) -> None:
    with founded(options, 3) as cluster:
        data = Dataset(cluster, options.keys, 1000).create()
        replicas.prove_equal(cluster)
        load = SessionLoad(cluster.running_endpoints(), cluster.directory, options.rate)
        # The compactions of the new data must not count for the time before the rebuild.
        load.during(time.sleep, 10)
        before = load.during(time.sleep, 20)
        cluster.wipe(3)
        began = time.monotonic()
        during = load.during(admin.start_serving, cluster, 3)
        gigabytes = data.replica_bytes() / 1e9
        pace = (time.monotonic() - began) / gigabytes
        note(f"before: {before}\nduring: {during}")
        note(f"{gigabytes:.2f} GB at {pace:.0f} s/GB, p99 {during.p99_ms() / before.p99_ms():.2f} times")
        ensure(not during.failed, f"requests have failed: see {load.log}")
        load.check(cluster.running_endpoints())
        cluster.kill(1)
        cluster.kill(2)
        data.check(r=1)
