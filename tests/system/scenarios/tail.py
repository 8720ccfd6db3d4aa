"""One sick node of three fails no request, and raises p99 at most 5 times and p99.9 at most 10 times.

Each row has a new cluster, whose node 3 gets the fault. The row `zones` instead cuts one link between three distant
zones, which all increment one key. benches/README.md describes the columns.
"""

import json
import math
import random
import resource
import shutil
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import asdict
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

from cartwheel_client import Client
from driver.cluster import START_SECONDS, positive, program
from driver.processes import Failure, require, scratch
from driver.results import note, table

import admin
import network
from faults import links
from faults.gray import FAULTS, Fault
from nodes import EtcdNodes, Nodes, founded
from traffic import open_loop, streams
from traffic.open_loop import Sample, Stream
from validation.diagnosis import Diagnosis, as_text
from validation.latency import P99_FACTOR, Comparison, Tail, timeline
from validation.violations import expect, until

HEALTHY, SICK = 1, 3
ROWS = [*FAULTS, "zones"]
COLUMNS = {
    "ordinary": "client, ordinary bucket",
    "linearizable": "client, linearizable",
    "redis": "Redis port of a healthy node",
    "watch": "watch at a healthy node",
    "watch-any": "watch at any node",
    "etcd": "etcd at a follower, fault at its leader",
}
# The shares of the rate: three columns have gets and puts, and two have events.
REQUEST_SHARE, EVENT_SHARE = 0.28, 0.08
KEYS, LARGE_PUTS_PER_SECOND, WARM_UP_SECONDS = 1000, 20, 3
ZONE_INCREMENTS, ZONE_ROUND_TRIPS_MAX = 30, 4


def arguments(add: Callable[..., object]) -> None:
    add("--rows", nargs="+", choices=ROWS, default=ROWS, metavar="ROW", help="the faults")
    add("--seconds", type=positive, default=20, help="length of the fault, and of the healthy load before it")
    add("--rate", type=positive, default=600, help="requests per second, of all columns together")
    add("--round-trip-ms", type=positive, default=150, help="between two zones, in the row `zones`")
    add("--etcd", type=program, metavar="PROGRAM", help="adds a column for etcd; its slow syncs need strace")
    add("--json", type=Path, metavar="FILE", help="where to write the figures")
    add("--timeline", action="store_true", help="print when requests were slow, and the texts of errors")


def run(options: Namespace) -> None:
    # During a stall, each waiting request of a pool has a connection.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    rows = {}
    for name in options.rows:
        note(f"{name}:")
        try:
            if name == "zones":
                rows[name] = [measure_zones(options, far_end) for far_end in (1, 2)]
            else:
                rows[name] = measure_nodes(options, FAULTS[name])
                # etcd maps its file into memory, so it has no reads to delay.
                if options.etcd and not FAULTS[name].needs_cold_cache:
                    rows[name]["columns"] |= measure_etcd(options, FAULTS[name])
        except Failure as failure:
            expect(False, f"{name}: {failure}")
        for log in (options.directory / "nodes").glob("node-*.log"):
            shutil.copy(log, options.directory / f"{name}-{log.name}")
        if options.json:
            report = {"seconds": options.seconds, "rate": options.rate, "rows": rows}
            options.json.write_text(json.dumps(report, default=asdict, indent=1))
    print_tables(rows)


def measure_nodes(options: Namespace, fault: Fault) -> dict[str, Any]:
    with founded(options, 3) as cluster, ExitStack() as stack:
        load = prepare(cluster, options, fault)
        origin, span = plan(options)
        diagnosis = Diagnosis(cluster, SICK, origin)
        # The fault outlasts the last request.
        with open_loop.running(load, origin, span) as samples, diagnosis.polling():
            await_origin(origin)
            stack.enter_context(fault.inject(cluster, SICK))
            open_loop.sleep_until(origin + options.seconds)
    columns = compare(samples, options)
    note(f"  health: {as_text(diagnosis.health)}\n  node {SICK}: {as_text(diagnosis.readiness)}")
    missed = [name for name, comparison in columns.items() if comparison.missed]
    expect(not missed, f"{fault.title}: missed targets in {', '.join(missed)}")
    return {
        "fault": fault.title,
        "columns": columns,
        "named_after_s": diagnosis.named_after(),
        "health": diagnosis.health,
        "readiness": diagnosis.readiness,
    }


def prepare(cluster: Nodes, options: Namespace, fault: Fault) -> dict[str, Stream]:
    endpoints, seconds = cluster.running_endpoints(), WARM_UP_SECONDS + 2 * options.seconds
    rate, event_rate = options.rate * REQUEST_SHARE, options.rate * EVENT_SHARE
    # The cache stays cold only if no key is used twice.
    keys = streams.key_names(math.ceil(rate * seconds) if fault.needs_cold_cache else KEYS)
    new_keys = streams.key_names(math.ceil(event_rate * seconds))
    admin.wait_for_newest_version(cluster)
    with Client(endpoints, timeout=30, attempt_timeout=30) as client:
        client.create_bucket("ordinary")
        client.create_bucket("linearizable", linearizable=True)
        client.create_bucket("redis", linearizable=True, redis_database=0)
        client.create_bucket("watch", feed=True)
        client.create_bucket("watch-any", feed=True)
        client.create_bucket("large", conflict="lww")
        admin.wait_for_recovery(cluster)
        contexts = streams.preload(client, "ordinary", keys)
        streams.preload(client, "linearizable", keys)
        streams.preload(client, "redis", keys)
    if fault.needs_cold_cache:
        # A start also flushes the log, so no record is left in a memtable.
        cluster.stop(SICK)
        cluster.start(SICK)
        admin.wait_for_recovery(cluster)
    else:
        # Some requests must meet a key whose last write is still in flight at the sick node.
        keys = random.choices(keys, k=math.ceil(rate * seconds))
    load = {
        "ordinary": streams.Native(rate, keys, endpoints, "ordinary", contexts),
        "linearizable": streams.Native(rate, keys, endpoints, "linearizable"),
        "redis": streams.Redis(rate, keys, f"{network.client_host(HEALTHY)}:7403"),
        "watch": streams.Events(event_rate, new_keys, [cluster.address(HEALTHY)], "watch"),
        "watch-any": streams.Events(event_rate, new_keys, endpoints, "watch-any"),
    }
    if fault.needs_large_writes:
        load["large"] = streams.LargePuts(LARGE_PUTS_PER_SECOND, keys, endpoints, "large")
    return load


def measure_etcd(options: Namespace, fault: Fault) -> dict[str, Comparison]:
    with scratch(options.directory, "etcd") as directory, ExitStack() as stack:
        cluster = EtcdNodes(options.etcd, directory, stack)
        require("etcd serves", cluster.has_leader, START_SECONDS)
        leader = cluster.leader()
        follower = cluster.address(leader % 3 + 1)
        rate = options.rate * REQUEST_SHARE
        # So few keys that the warm-up writes all of them.
        load = {"etcd": streams.Etcd(rate, streams.key_names(int(rate)), follower)}
        if fault.needs_large_writes:
            load["large"] = streams.LargeEtcdPuts(LARGE_PUTS_PER_SECOND, ["large"], follower)
        origin, span = plan(options)
        with open_loop.running(load, origin, span) as samples:
            open_loop.sleep_until(origin - 0.2)
            if cluster.leader() != leader:
                raise Failure("etcd has changed its leader before the fault")
            await_origin(origin)
            stack.enter_context(fault.inject(cluster, leader))
    return compare(samples, options)


def plan(options: Namespace) -> tuple[float, tuple[float, float]]:
    """The monotonic time of the fault, and the span of the load around it."""
    before = WARM_UP_SECONDS + options.seconds
    return time.monotonic() + before + 0.3, (-before, options.seconds)


def await_origin(origin: float) -> None:
    open_loop.sleep_until(origin)
    note(f"  the fault begins at {datetime.now(timezone.utc):%T.%f} UTC")


def compare(samples: dict[str, list[Sample]], options: Namespace) -> dict[str, Comparison]:
    columns = {}
    for name, own in samples.items():
        measured = [sample for sample in own if sample.at >= -options.seconds]
        if name not in COLUMNS:
            note(f"  {name}, without a target: {Tail.of(measured)}")
            continue
        columns[name] = Comparison.of(measured)
        note(f"  {name}: {columns[name]}")
        print_timeline(options, measured, P99_FACTOR * columns[name].healthy.p99_ms)
    return columns


def measure_zones(options: Namespace, far_end: int) -> dict[str, Any]:
    """Cuts the link between the key's proposer and the owner with the index `far_end` in the preference list."""
    with founded(options, 3) as cluster, ExitStack() as delays:
        admin.wait_for_newest_version(cluster)
        admin.commit(cluster, 2, [f"set zone {node} zone-{node}" for node in cluster.founders])
        admin.settle(cluster, 2)
        client = delays.enter_context(Client(cluster.running_endpoints()))
        counter = client.create_bucket("counters", linearizable=True).counter("hot")
        admin.wait_for_recovery(cluster)
        owners = cluster.ask("ring", "counters", "hot")["owners"]
        near, far = owners[0]["node"], owners[far_end]["node"]
        for node in cluster.founders:
            delays.enter_context(links.at_node(node).delayed(options.round_trip_ms / 2, options.directory))
        # The nodes learn the new round trip from this load.
        healthy = increment(cluster, options.seconds / 2, ZONE_INCREMENTS // 2)
        before = until(counter.get, 60)
        with links.at_switch(near).dropping(links.to_peer(far)), links.at_switch(far).dropping(links.to_peer(near)):
            await_origin(time.monotonic())
            samples = increment(cluster, options.seconds, ZONE_INCREMENTS)
        counted = until(counter.get, 60) - before
    tail, healthy_tail = (Tail.of(sum(zones.values(), [])) for zones in (samples, healthy))
    for node, own in samples.items():
        note(f"  zone of node {node}: {Tail.of(own)}")
        print_timeline(options, own, ZONE_ROUND_TRIPS_MAX * options.round_trip_ms)
    errors = [sample.error for own in samples.values() for sample in own if sample.error]
    unknown = sum(error.startswith(("OutcomeUnknown", "RetryTooLate", "no reply")) for error in errors)
    targets = {
        "errors": tail.errors + healthy_tail.errors == 0,
        "median": tail.p50_ms <= ZONE_ROUND_TRIPS_MAX * options.round_trip_ms,
        "exact counter": 0 <= counted - (tail.requests - tail.errors) <= unknown,
    }
    missed = [target for target, is_met in targets.items() if not is_met]
    link = f"owners 1 and {far_end + 1} (nodes {near} and {far})"
    expect(not missed, f"a cut link between {link}: missed {', '.join(missed)}")
    return {
        "cut_link": link,
        "increments": tail.requests,
        "errors": tail.errors,
        "unknown_outcomes": unknown,
        "counted": counted,
        "median_round_trips": round(tail.p50_ms / options.round_trip_ms, 1),
        "healthy_errors": healthy_tail.errors,
        "healthy_median_round_trips": round(healthy_tail.p50_ms / options.round_trip_ms, 1),
        "verdict": f"misses {', '.join(missed)}" if missed else "ok",
    }


def increment(cluster: Nodes, seconds: float, count: int) -> dict[str, list[Sample]]:
    """Each zone's client sends `count` increments to the node of its zone."""
    load = {
        str(node): streams.Increments(count / seconds, ["hot"], [cluster.address(node)], "counters")
        for node in cluster.founders
    }
    with open_loop.running(load, time.monotonic(), (0.1, 0.1 + seconds)) as samples:
        time.sleep(seconds)
    return samples


def print_timeline(options: Namespace, samples: list[Sample], slow_ms: float) -> None:
    if options.timeline:
        for line in timeline(samples, slow_ms):
            note(f"    {line}")


def print_tables(rows: dict[str, Any]) -> None:
    faults = [row for name, row in rows.items() if name in FAULTS]
    names = [name for name in COLUMNS if any(name in row["columns"] for row in faults)]
    lines = []
    for row in faults:
        cells = [str(row["columns"].get(name, "")) for name in names]
        lines.append([row["fault"], *cells, as_text(row["health"]), as_text(row["readiness"])])
    headings = ["fault: p99 / p99.9 in ms (healthy)", *(COLUMNS[name] for name in names), "`health`", f"node {SICK}"]
    note("\n".join(table(headings, lines)))
    if cuts := rows.get("zones"):
        headings = [field.replace("_", " ") for field in cuts[0]]
        note("\n".join(table(headings, [[str(cell) for cell in cut.values()] for cut in cuts])))
