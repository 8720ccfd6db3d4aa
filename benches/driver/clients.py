"""The keys of a transfer, and clients at a fixed rate, with their p99 and their failed requests of each second."""

import os
import pty
import re
import statistics
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from .cluster import Cluster
from .processes import Failure, Process, require

BUCKET = "cartwheel-bench"
KEY_BYTES = len("data-0000000000")
CLIENT_KEYS_MAX = 10_000
RATE = 1000
TIMEOUT_SECONDS = 5
WARM_UP_SECONDS = 2
BASELINE_SECONDS = 7
LINE = re.compile(r"(\d+)/s +p50 .* p99 +([\d.]+) ms +(\d+) errors")


@dataclass(frozen=True)
class Data:
    """The keys that a cluster holds. All rates count the bytes of keys and values, once."""

    megabytes: float
    value_bytes: int

    @property
    def record_bytes(self) -> int:
        return KEY_BYTES + self.value_bytes

    @property
    def keys(self) -> int:
        return max(1000, round(self.megabytes * 1e6 / self.record_bytes))

    @property
    def size(self) -> int:
        return self.keys * self.record_bytes

    @property
    def client_keys(self) -> int:
        """Clients use only some of the keys, since `bench` first reads all that it overwrites."""
        return min(CLIENT_KEYS_MAX, self.keys // 10)

    def flags(self, names: str) -> list[str]:
        keys = self.client_keys if names == "load" else self.keys - self.client_keys
        return [f"--names={names}", f"--keys={keys}", f"--value-size={self.value_bytes}"]

    def fill(self, cluster: Cluster, limit: float) -> None:
        # Before it measures gets, `bench` writes each key once, and keeps no contexts.
        flags = ["--workload=get", "--seconds=1", "--rate=1", "--timeout=60000", "--connections=6"]
        for names in ("data", "load"):
            cluster.run("bench", *flags, *self.flags(names), limit=limit)

    def probe(self, cluster: Cluster) -> None:
        """Fails unless the cluster has each of some twenty keys."""
        keys = self.keys - self.client_keys
        for number in range(0, keys, keys // 20):
            cluster.run("get", BUCKET, f"data-{number:010}")


@dataclass(frozen=True)
class Second:
    p99_ms: float
    failed_so_far: int


class Clients:
    def __init__(self, process: Process, terminal: int) -> None:
        self.process = process
        self.terminal = terminal
        self.text = ""

    def seconds(self) -> list[Second]:
        """The seconds so far. Call this often: `bench` blocks if its terminal is full."""
        with suppress(BlockingIOError):
            self.text += os.read(self.terminal, 65536).decode(errors="replace")
        if self.process.child.poll() is not None:
            raise Failure(f"the clients have ended: {self.text[-500:]}")
        return [
            # A second without any reply has no p99, and must not count as a fast one.
            Second(float(p99) if int(rate) else TIMEOUT_SECONDS * 1000, int(failed))
            for rate, p99, failed in LINE.findall(self.text)
        ]

    def wait_for(self, count: int) -> list[Second]:
        require("the clients report", lambda: len(self.seconds()) >= count, 120)
        return self.seconds()

    def baseline(self) -> float:
        seconds = self.wait_for(WARM_UP_SECONDS + BASELINE_SECONDS)
        return statistics.median(second.p99_ms for second in seconds[WARM_UP_SECONDS:])

    def since(self, first: int) -> tuple[float, int]:
        """The median p99 from the second `first` until now, and all failed requests."""
        end = len(self.seconds()) + 1
        # A request that hangs now fails only at its timeout.
        seconds = self.wait_for(end + TIMEOUT_SECONDS)
        p99_ms = statistics.median(second.p99_ms for second in seconds[first:end])
        return p99_ms, seconds[-1].failed_so_far


@contextmanager
def requesting(cluster: Cluster, data: Data, endpoints: str) -> Iterator[Clients]:
    """Half gets and half puts. `bench` reports each second only to a terminal, so it gets one."""
    ours, theirs = pty.openpty()
    os.set_blocking(ours, False)
    flags = [f"--rate={RATE}", f"--timeout={TIMEOUT_SECONDS * 1000}", f"--endpoint={endpoints}"]
    words = ["bench", "--workload=mixed", "--seconds=3600", *flags, *data.flags("load")]
    try:
        with cluster.spawn("clients", *words, stderr=theirs) as process:
            yield Clients(process, ours)
    finally:
        os.close(ours)
        os.close(theirs)
