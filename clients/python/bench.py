"""Compares gets with those of redis-py without hiredis, in alternating rounds.

Needs an optimised `cartwheel` (in CARTWHEEL or on the PATH), and `valkey-server` or
`redis-server` on the PATH. Exits with 1 if the batched gets miss the target.
"""

import argparse
import asyncio
import contextlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

import redis
from redis.utils import HIREDIS_AVAILABLE

from cartwheel_client import AsyncClient, Client, PutItem
from cartwheel_client.testing import LocalCluster, free_port

TARGET = 0.8
VALUE = bytes(100)
BASELINE, BATCHED = "redis-py pipeline", "Client.get_many"

Fetch = Callable[[], Sequence[object]]


@contextlib.contextmanager
def redis_server(program: str) -> Iterator[redis.Redis]:
    port = free_port()
    command = [program, "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        try:
            next(line for line in server.stdout if "Ready to accept" in line)
            with redis.Redis("127.0.0.1", port) as client:
                yield client
        finally:
            server.terminate()


def redis_gets(client: redis.Redis, keys: list[bytes]) -> dict[str, Fetch]:
    client.mset(dict.fromkeys(keys, VALUE))

    def pipelined() -> Sequence[object]:
        pipeline = client.pipeline(transaction=False)
        for key in keys:
            pipeline.get(key)
        return pipeline.execute()

    return {BASELINE: pipelined, "redis-py mget": lambda: client.mget(keys)}


@contextlib.contextmanager
def cartwheel_gets(endpoints: list[str], keys: list[bytes]) -> Iterator[dict[str, Fetch]]:
    with (
        Client(endpoints, timeout=60) as client,
        contextlib.closing(asyncio.new_event_loop()) as loop,
    ):
        asynchronous = AsyncClient(endpoints, timeout=60)
        bucket, async_bucket = client.bucket("default"), asynchronous.bucket("default")
        bucket.put_many(PutItem(key, VALUE) for key in keys)

        async def pipelined() -> Sequence[object]:
            return [one.value() for one in await asyncio.gather(*map(async_bucket.get, keys))]

        yield {
            BATCHED: lambda: [one.value() for one in bucket.get_many(keys)],
            "AsyncClient.get, gathered": lambda: loop.run_until_complete(pipelined()),
        }
        loop.run_until_complete(asynchronous.close())


def measure(fetch: Fetch, seconds: float) -> tuple[float, float]:
    """Gets per second, and microseconds of this process's CPU per get."""
    assert set(fetch()) == {VALUE}
    gets, began, cpu = 0, time.monotonic(), time.process_time()
    while time.monotonic() - began < seconds:
        gets += len(fetch())
    return gets / (time.monotonic() - began), (time.process_time() - cpu) / gets * 1e6


def compare(cases: dict[str, Fetch], rounds: int, seconds: float) -> float:
    """Prints the medians of all cases, and returns the ratio of the batched gets."""
    runs = [{name: measure(fetch, seconds) for name, fetch in cases.items()} for _ in range(rounds)]
    ratios = {name: [run[name][0] / run[BASELINE][0] for run in runs] for name in cases}
    print(f"{'':26} {'gets/s':>8} {'CPU µs/get':>11}  ratio (range)")
    for name, own in ratios.items():
        rate, cpu = (statistics.median(run[name][part] for run in runs) for part in (0, 1))
        spread = f"{statistics.median(own):.2f} ({min(own):.2f} to {max(own):.2f})"
        print(f"{name:26} {rate:8.0f} {cpu:11.1f}  {spread}")
    return statistics.median(ratios[BATCHED])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--depth", type=int, default=100, help="gets in a pipeline or batch")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2, help="of each case in each round")
    arguments = parser.parse_args()
    program = shutil.which("valkey-server") or shutil.which("redis-server")
    if program is None or HIREDIS_AVAILABLE:
        print("SKIPPED: needs valkey-server or redis-server, and redis-py without hiredis")
        return 0
    keys = [b"key:%d" % number for number in range(arguments.depth)]
    with (
        tempfile.TemporaryDirectory() as directory,
        LocalCluster(directory, nodes=arguments.nodes) as cluster,
        redis_server(program) as peer,
        cartwheel_gets(cluster.endpoints, keys) as ours,
    ):
        print(
            f"{arguments.nodes} nodes, one Redis; {len(keys)} values of {len(VALUE)} bytes at once"
        )
        ratio = compare(redis_gets(peer, keys) | ours, arguments.rounds, arguments.seconds)
    print(f"batched gets reach {ratio:.2f} of redis-py's pipeline; the target is {TARGET}")
    return 0 if ratio >= TARGET else 1


if __name__ == "__main__":
    sys.exit(main())
