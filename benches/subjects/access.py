"""What TLS and the HTTP API cost, beside the plain native port."""

from functools import partial

from driver import stores
from driver.loads import bench, shape, wrk
from driver.processes import HTTP_OFFSET
from driver.rounds import Turns, compare
from driver.subject import Run, Subject
from driver.wrk import Endpoints, Load, Request

BUCKET = "default"


def tls(run: Run) -> None:
    """puts and gets at the native port, with TLS on all links"""
    clusters = {"plain": run.cluster(), "TLS": run.cluster(has_tls=True)}
    turns: Turns = {}
    for load in ("put 6 64", "get 6 64"):
        for side, cluster in clusters.items():
            turns[shape(load), side] = partial(bench, cluster, load, run.options.seconds, f"--keys={run.options.keys}")
    compare(turns, run.options.rounds)


def http(run: Run) -> None:
    """gets of 50 connections at one node; needs wrk"""
    cluster, options = run.cluster(), run.options
    flags = stores.key_flags(BUCKET, "key", options.keys, 100)
    stores.fill(cluster, flags)
    gets = [Request("GET", f"/v1/buckets/{BUCKET}/keys/key-{number:010}", {}) for number in range(options.keys)]
    load = Load(run.directory, Endpoints([cluster.ports[1] + HTTP_OFFSET]), gets)
    native = partial(bench, cluster, "get 50 1", options.seconds, *flags, f"--endpoint={cluster.address(1)}")
    turns: Turns = {
        ("get 50 × 1", "native"): native,
        ("get 50 × 1", "HTTP"): partial(wrk, cluster, load, 50, options.seconds),
    }
    compare(turns, options.rounds)


SUBJECT = Subject([tls, http], rounds=5, seconds=3, keys=10_000)
