"""Transfers beside etcd, a transaction beside a put, and a query beside a get.

Build the client with `cargo build --profile measure -p cartwheel-benches --bin transaction-load --features etcd`.
CPU is that of all nodes, less what they take while idle. etcd must be version 3.5 or newer.
--keys must be at least 1000, since the ten accounts of the contended load lie 100 keys apart.
"""

import json
import os
import subprocess
from functools import partial
from typing import Any

from driver.cluster import Cluster
from driver.etcd import EtcdCluster
from driver.loads import Meter, idle_cores
from driver.processes import DATA, Failure
from driver.rounds import CPU, P50, P99, RATE, Figures, Turns, compare
from driver.stores import LIMIT_SECONDS
from driver.subject import ETCD, Option, Run, Subject, tool

CLIENT = DATA.parent / os.environ.get("CARGO_TARGET_DIR", "target") / "measure/transaction-load"
FEW_ACCOUNTS = 10
SETTLE_SECONDS = 120


class Store:
    def __init__(self, run: Run, cluster: Cluster | EtcdCluster, keys: int) -> None:
        self.options = run.options
        self.cluster = cluster
        self.idle = 0.0
        if isinstance(cluster, Cluster):
            cluster.run("bucket", "create", "accounts", "--linearizable", "--partitioned")
        self.load("fill", keys, 4, 64)

    def load(self, request: str, *shape: int) -> Any:
        """The shape is the keys, the connections and the depth."""
        kind = "cartwheel" if isinstance(self.cluster, Cluster) else "etcd"
        endpoints = ",".join(map(self.cluster.address, self.cluster.ports))
        words = (tool(self.options.client), kind, endpoints, request, *shape, self.options.seconds)
        done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=LIMIT_SECONDS)
        if done.returncode:
            raise Failure(f"{request} has failed at {kind}: {done.stderr.strip()}")
        return json.loads(done.stdout)

    def rest(self) -> None:
        if isinstance(self.cluster, Cluster):
            self.cluster.settle(SETTLE_SECONDS)
        self.idle = idle_cores(self.cluster)

    def turn(self, request: str, *shape: int) -> Figures:
        meter = Meter(self.cluster, self.idle)
        report = self.load(request, *shape)
        return {
            RATE: report["operations"] / report["seconds"],
            P50: report["p50"],
            P99: report["p99"],
            "slowest ms": report["max"],
            "fewest of a client": report["fewest"],
            CPU: meter.cpu_us(report["operations"]),
        }


def transfers(run: Run) -> None:
    """transfers between two accounts beside etcd; a lone client's transaction of two puts beside a put"""
    keys = run.options.keys
    etcd, ours = Store(run, run.etcd(), keys), Store(run, run.filling_machine(), keys)
    stores = {"etcd": etcd, "Cartwheel": ours}
    for store in stores.values():
        store.rest()
    turns: Turns = {}
    for shape in [(keys, 50, 1), (keys, 6, 64), (FEW_ACCOUNTS, 50, 1)]:
        for side, store in stores.items():
            turns["{} accounts, {} × {}".format(*shape), side] = partial(store.turn, "transfer", *shape)
    for request in ("put", "transact"):
        turns["a lone client", request] = partial(ours.turn, request, keys, 1, 1)
    compare(turns, run.options.rounds)


def queries(run: Run) -> None:
    """a query of 100 items beside a linearizable get, among 3 and among --nodes nodes"""
    options = run.options
    clusters = [run.cluster(), run.cluster("memory.budget=256MiB", size=options.nodes)]
    stores = [Store(run, cluster, options.items) for cluster in clusters]
    turns: Turns = {}
    for store in stores:
        store.rest()
        for request in ("get", "query"):
            turns[f"{len(store.cluster.nodes)} nodes", request] = partial(store.turn, request, options.items, 8, 1)
    compare(turns, options.rounds)


SUBJECT = Subject(
    [transfers, queries],
    [
        Option("client", str(CLIENT), "the program transaction-load", str),
        Option("items", 20_000, "items of the queries, a multiple of 100"),
        Option("nodes", 30, "size of the large cluster"),
        ETCD,
    ],
    rounds=3,
    seconds=5,
    keys=100_000,
)
