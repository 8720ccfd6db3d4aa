"""The change feed: the latency of an event beside etcd, the CPU of a put, and a reader that catches up."""

import asyncio
import json
import random
import secrets
import select
import socket
import subprocess
import time
from base64 import b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from http.client import HTTPResponse

from cartwheel_client import AsyncClient

from driver.cluster import START_SECONDS, Cluster
from driver.loads import bench, percentiles
from driver.processes import HTTP_OFFSET, Failure
from driver.rounds import RATE, Figures, Turn, Turns, alternate, compare, report
from driver.stores import LIMIT_SECONDS
from driver.subject import ETCD, Option, Run, Subject
from driver.wrk import HOST


def with_feeds(run: Run, *buckets: str) -> Cluster:
    cluster = run.cluster()
    for bucket in buckets:
        cluster.run("bucket", "create", bucket, "--timeout=30000", "--feed")
    return cluster


def request(line: str, body: str = "") -> bytes:
    return f"{line} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def base64(text: str) -> str:
    return b64encode(text.encode()).decode()


@dataclass
class Watched:
    """A store that one thread watches and writes over HTTP: by server-sent events, or at etcd's JSON gateway."""

    ports: list[int]
    watch: bytes
    # What the stream contains once the watch has begun.
    started: bytes
    put: Callable[[str], bytes]


def receive(stream: socket.socket) -> bytes:
    if not (data := stream.recv(65536)):
        raise Failure("a watch has ended")
    return data


def time_event(store: Watched, writer: socket.socket, stream: socket.socket) -> float:
    """The milliseconds from the sending of a put to its event."""
    text, received = secrets.token_hex(9), b""
    put, value, sent = store.put(text), base64(text).encode(), time.perf_counter()
    writer.sendall(put)
    while value not in received:
        ready, arrived = select.select([stream], [], [], 1)[0], time.perf_counter()
        if arrived > sent + START_SECONDS:
            raise Failure(f"a put has had no event for {START_SECONDS} s")
        if ready:
            received += receive(stream)
    with HTTPResponse(writer) as reply:
        reply.begin()
        if (body := reply.read()) and reply.status != 200:
            raise Failure(f"a put has failed: {body!r}")
    return (arrived - sent) * 1000


def time_events(store: Watched, node: int, puts: int) -> list[float]:
    """Watches at one node, and puts at each node in turn."""
    with ExitStack() as stack:
        addresses = [(HOST, port) for port in (store.ports[node], *store.ports)]
        stream, *writers = (stack.enter_context(socket.create_connection(at, START_SECONDS)) for at in addresses)
        stream.sendall(store.watch)
        received = b""
        while store.started not in received:
            received += receive(stream)
        for writer in writers:
            time_event(store, writer, stream)
        latencies = []
        for number in range(puts):
            time.sleep(random.uniform(0.005, 0.03))
            latencies.append(time_event(store, writers[number % len(writers)], stream))
        return latencies


def latency(run: Run) -> None:
    """from the sending of a put to its event, beside etcd; percentiles are those of all rounds together"""
    etcd = Watched(
        list(run.etcd().ports.values()),
        request("POST /v3/watch", json.dumps({"create_request": {"key": base64("k"), "range_end": base64("l")}})),
        b"created",
        lambda text: request("POST /v3/kv/put", json.dumps({"key": base64(f"k{text}"), "value": base64(text)})),
    )
    ours = Watched(
        [port + HTTP_OFFSET for port in with_feeds(run, "idle").ports.values()],
        request("GET /v1/buckets/idle/events?prefix=k&from_now=true"),
        b"cursor",
        lambda text: request(f"PUT /v1/buckets/idle/keys/k{text}", text),
    )
    stores = {"etcd": etcd, "Cartwheel": ours}
    turns = {}
    for node in range(3):
        for side, store in stores.items():
            turns[f"node {node}", side] = partial(time_events, store, node, run.options.puts)
    samples: dict[str, list[float]] = {side: [] for side in stores}
    for (_, side), rounds in alternate(turns, run.options.rounds).items():
        for latencies in rounds:
            samples[side] += latencies
    report({("put to event", side): [percentiles(latencies)] for side, latencies in samples.items()})


async def beside_watches(cluster: Cluster, watches: int, turn: Callable[[], Figures]) -> Figures:
    async def follow(watch: AsyncIterator[object]) -> None:
        async for _ in watch:
            pass

    async with AsyncClient(cluster.endpoints()) as client:
        tasks = []
        for number in range(watches):
            watch = client.bucket("watched").watch(key=f"other-{number}", from_now=True, outage_max=0)
            await anext(watch)
            tasks.append(asyncio.create_task(follow(watch)))
        figures = await asyncio.to_thread(turn)
        if errors := [task.exception() for task in tasks if not task.cancel()]:
            raise Failure(f"{len(errors)} idle watches have failed: {errors[0]}")
        return figures


def puts(run: Run) -> None:
    """puts without a feed, with one, and beside --watches idle watches"""
    options, cluster = run.options, with_feeds(run, "unwatched", "watched")
    cluster.run("bucket", "create", "plain", "--timeout=30000")
    turn = partial(bench, cluster, "put 6 64", options.seconds, f"--keys={options.keys}")
    watched = partial(beside_watches, cluster, options.watches, partial(turn, "--bucket=watched"))
    turns: Turns = {
        ("put 6 × 64", "no feed"): partial(turn, "--bucket=plain"),
        ("put 6 × 64", "feed"): partial(turn, "--bucket=unwatched"),
        ("put 6 × 64", f"{options.watches} watches"): lambda: asyncio.run(watched()),
    }
    compare(turns, options.rounds)


def catch_up(run: Run) -> None:
    """`cartwheel watch` behind --changes new keys, twice, beside the rate of their puts"""
    cluster, changes = with_feeds(run, "full"), run.options.changes

    def seconds_of(*words: str) -> float:
        began = time.perf_counter()
        with cluster.spawn(words[0], *words, "--timeout=60000", stdout=subprocess.DEVNULL) as process:
            process.finish(LIMIT_SECONDS)
        return time.perf_counter() - began

    def fill(name: str, keys: int) -> float:
        # Before it measures gets, `bench` writes each key once.
        load = "bench --bucket=full --workload=get --seconds=1 --rate=1 --connections=6 --depth=64"
        return seconds_of(*load.split(), f"--names={name}", f"--keys={keys}")

    watch = "watch", "full", "--once", f"--cursor-file={cluster.directory}/cursor"
    overhead = fill("few", 6 * 64)
    seconds_of(*watch)
    outcomes: dict[Turn, list[Figures]] = {}
    for name in ("first", "second"):
        outcomes[f"{name} {changes} changes", "puts"] = [{RATE: changes / (fill(name, changes) - overhead)}]
        outcomes[f"{name} {changes} changes", "reader"] = [{RATE: changes / seconds_of(*watch)}]
    report(outcomes)


SUBJECT = Subject(
    [latency, puts, catch_up],
    [
        Option("puts", 60, "timed events for each round and node"),
        Option("watches", 1000, "idle watches"),
        Option("changes", 1_000_000, "changes of a catch-up"),
        ETCD,
    ],
    rounds=3,
    # A load then spans one heartbeat of the idle watches.
    seconds=5,
    keys=10_000,
)
