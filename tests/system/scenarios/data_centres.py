"""Three nodes in one zone grow to six in two distant zones, and then `local` goes on in both during a cut.

The replication becomes dc1=3,dc2=3 under checked load on every kind of bucket, and no request may fail.
The scenario also measures the round trips of a listing, and the bytes between the zones for a put.
"""

import json
import random
import time
import zlib
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from itertools import product

from cartwheel_client import Bucket, Client, Error
from driver.cluster import positive
from driver.processes import Failure
from driver.results import note, table

import admin
import network
from faults import links
from nodes import Nodes, founded
from traffic import streams
from traffic.checked_load import Load, MixedLoad, SessionLoad
from validation.violations import ensure, expect, until

ZONES = {"dc1": [1, 2, 3], "dc2": [4, 5, 6]}
NEAR, FAR = ZONES.values()
PATIENCE = 180
OLD_KEYS, LISTED_KEYS, LISTINGS = 500, 9, 5
PUTS, VALUE_BYTES, IDLE_SECONDS, WARM_UP_KEYS = 40, 10_000, 5, 1500
# By the bucket's r. The time of a listing includes the work of the nodes, so it is rounded.
ROUND_TRIPS_MAX = {"local": 0, "quorum": 2}
# The bytes between the zones for JSON: a quarter of what a put takes with neither compression nor relays.
JSON_BYTES_MAX = {"ordinary": 35_900 // 4, "linearizable": 48_300 // 4}
# How often a value crosses between the zones, IP headers included: once for the three owners of the other zone, and
# once more for a linearizable key whose proposer is in that zone.
COPIES_MAX = {"ordinary": 1.4, "linearizable": 2.4}


def arguments(add: Callable[..., object]) -> None:
    add("--round-trip-ms", type=positive, default=70, help="between the zones")
    add("--rate", type=positive, default=100, help="requests per second, of each of the three loads")
    add("--seconds", type=positive, default=30, help="of the cut; gossip detects a failure in some twenty")


class DataCentres:
    def __init__(self, cluster: Nodes, options: Namespace) -> None:
        self.cluster, self.options = cluster, options
        admin.wait_for_newest_version(cluster)
        admin.commit(cluster, 2, [f"set zone {node} dc1" for node in NEAR])
        admin.settle(cluster, 2, PATIENCE)
        with self.client(NEAR) as client:
            for name in ("old", "list-local", *ZONES):
                client.create_bucket(name, r="local", w="local")
            client.create_bucket("list-quorum")
            client.create_bucket("ordinary")
            client.create_bucket("linearizable", linearizable=True)
            for number in range(OLD_KEYS):
                client.bucket("old").put(str(number), b"%d" % number)
            for r, number in product(ROUND_TRIPS_MAX, range(LISTED_KEYS)):
                client.bucket(f"list-{r}").put(str(number), b"listed")
        self.mixed = MixedLoad(self.endpoints(NEAR), cluster.directory, options.rate, may_crash=False)
        # The clients of each zone have a bucket with r = w = `local`.
        self.local = {
            zone: SessionLoad(self.endpoints(nodes), cluster.directory, options.rate, zone)
            for zone, nodes in ZONES.items()
        }
        admin.wait_for_recovery(cluster)

    def endpoints(self, nodes: list[int]) -> list[str]:
        return [self.cluster.address(node) for node in nodes]

    def client(self, nodes: list[int]) -> Client:
        return Client(self.endpoints(nodes), timeout=10)

    def grow(self) -> None:
        with without_failures("growth", self.mixed, self.local["dc1"]):
            time.sleep(3)
            for node in FAR:
                admin.start_serving(self.cluster, node)
            changes = [f"set zone {node} dc2" for node in FAR]
            changes += ["join 4 5 6", "set replication default dc1=3,dc2=3"]
            # The commit is forced, since the linearizable buckets get no third site.
            began = time.monotonic()
            admin.commit(self.cluster, 3, changes)
            admin.settle(self.cluster, 3, PATIENCE)
            note(f"  the layout change has taken {time.monotonic() - began:.0f} s")
            time.sleep(3)
        note(f"  every kind of bucket: {self.mixed.report()}")
        owners = sorted(owner["node"] for owner in self.cluster.ask("ring", "old", "0")["owners"])
        ensure(owners == NEAR + FAR, f"a key has the owners {owners}")

    def measure_listings(self) -> None:
        rows = []
        with self.client(NEAR[:1]) as client:
            for r, limit in ROUND_TRIPS_MAX.items():
                ms = min(listing_ms(client.bucket(f"list-{r}")) for _ in range(LISTINGS))
                round_trips = ms / self.options.round_trip_ms
                rows.append([r, f"{ms:.0f}", f"{round_trips:.1f}"])
                expect(round(round_trips) <= limit, f"a listing with r = {r} takes over {limit} round trips")
        note("\n".join(table([f"r of a listing of {LISTED_KEYS} keys", "ms", "round trips"], rows)))

    def measure_puts(self) -> None:
        with self.client(NEAR) as client:
            # The first linearizable write of a slice after a layout change also prepares a round.
            streams.preload(client, "linearizable", streams.key_names(WARM_UP_KEYS))
        admin.wait_for_recovery(self.cluster, PATIENCE)
        before = bytes_between_zones()
        time.sleep(IDLE_SECONDS)
        idle_rate = (bytes_between_zones() - before) / IDLE_SECONDS
        documents = [json_document() for _ in range(PUTS)]
        noise = [random.randbytes(VALUE_BYTES) for _ in range(PUTS)]
        rows, deflated = [], len(zlib.compress(documents[0]))
        with self.client(NEAR) as client:
            for name in ("ordinary", "linearizable"):
                small = bytes_per_put(client.bucket(name), documents, idle_rate)
                large = bytes_per_put(client.bucket(name), noise, idle_rate)
                # The difference leaves out the requests and replies that don't carry the value.
                copies = (large - small) / (VALUE_BYTES - deflated)
                rows.append([name, f"{small / 1000:.1f}", f"{large / 1000:.1f}", f"{copies:.1f}"])
                expect(small <= JSON_BYTES_MAX[name], f"{name}: JSON takes over {JSON_BYTES_MAX[name]} bytes")
                expect(copies <= COPIES_MAX[name], f"{name}: a value crosses over {COPIES_MAX[name]} times")
        ratio = VALUE_BYTES / deflated
        headings = ["kB between the zones for a put of 10 kB", f"JSON that deflates {ratio:.1f} times", "random bytes"]
        note("\n".join(table([*headings, "copies of the value"], rows)))

    def cut_and_heal(self) -> None:
        with without_failures("cut and heal", *self.local.values()):
            time.sleep(3)
            with links.cut_off(FAR):
                time.sleep(self.options.seconds)
                for nodes in ZONES.values():
                    self.check_alone(nodes)
            for nodes in ZONES.values():
                with self.client(nodes) as client:
                    until(lambda: client.bucket("old").get("0", r="all", strict=True), PATIENCE)
            time.sleep(3)

    def check_alone(self, nodes: list[int]) -> None:
        """Checks that a zone has no quorum, and serves all keys that are older than the second zone."""
        with self.client(nodes) as client:
            old = client.bucket("old")
            for number in range(OLD_KEYS):
                ensure(old.get(str(number)).values == [b"%d" % number], f"the nodes {nodes} lack the key {number}")
            ensure(len(list(old.keys())) == OLD_KEYS, f"the listing of the nodes {nodes} is incomplete")
            try:
                old.get("0", r="quorum", strict=True, timeout=1)
            except Error:
                return
        raise Failure(f"the nodes {nodes} have a quorum during the cut")

    def check_writes(self) -> None:
        """Checks that each zone alone has the acknowledged writes of both zones."""
        admin.wait_for_recovery(self.cluster, PATIENCE)
        for (zone, load), nodes in product(self.local.items(), ZONES.values()):
            note(f"  the nodes {nodes} have the {load.check(self.endpoints(nodes), 'local')} keys of {zone}")
        with without_failures("after the heal", self.mixed):
            self.mixed.check()


@contextmanager
def without_failures(name: str, *loads: Load) -> Iterator[None]:
    note(name)
    began = time.monotonic()
    with ExitStack() as stack:
        for load in loads:
            load.failed.clear()
            stack.enter_context(load.running())
        yield
    failed = sum(load.failed.total() for load in loads)
    note(f"  {time.monotonic() - began:.0f} s, {failed} failed requests")
    expect(not failed, f"{name}: requests have failed: see {loads[0].log}")


def listing_ms(bucket: Bucket[bytes]) -> float:
    began = time.monotonic()
    keys = list(bucket.keys())
    ensure(len(keys) == LISTED_KEYS, f"a listing has the keys {keys}")
    return 1000 * (time.monotonic() - began)


def json_document() -> bytes:
    """Lines of an order, which deflate about sixfold, padded to `VALUE_BYTES`."""
    lines = []
    while len(json.dumps(lines)) < VALUE_BYTES - 200:
        line = {"sku": random.randrange(10**6), "quantity": random.randint(1, 9), "cents": random.randrange(10**4)}
        lines.append(line | {"state": random.choice(["ordered", "packed", "shipped"])})
    return json.dumps(lines).encode().ljust(VALUE_BYTES)


def bytes_between_zones() -> int:
    return sum(links.at_node(node).delayed_bytes() for node in NEAR + FAR)


def bytes_per_put(bucket: Bucket[bytes], values: list[bytes], idle_rate: float) -> float:
    """The bytes in both directions for the put of a new key, less those that the idle nodes send in as much time."""
    before, began = bytes_between_zones(), time.monotonic()
    for value in values:
        bucket.put(random.randbytes(8).hex(), value)
    # The last put may still be on its way to some owners.
    time.sleep(0.5)
    return (bytes_between_zones() - before - idle_rate * (time.monotonic() - began)) / len(values)


def run(options: Namespace) -> None:
    with founded(options, len(NEAR)) as cluster, ExitStack() as delays:
        for receivers, senders in ((NEAR, FAR), (FAR, NEAR)):
            for node in receivers:
                network.connect(node)
                delays.enter_context(links.at_node(node).delayed(options.round_trip_ms / 2, options.directory, senders))
        centres = DataCentres(cluster, options)
        centres.grow()
        admin.wait_for_recovery(cluster, PATIENCE)
        centres.measure_listings()
        centres.measure_puts()
        centres.cut_and_heal()
        # The last check reads one key after the other, which takes minutes between distant zones.
        delays.close()
        centres.check_writes()
