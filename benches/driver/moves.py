"""Transfers into one node: a join or a rebuild, with or without clients."""

import time
from collections.abc import Callable
from dataclasses import dataclass, replace

from .clients import Clients, Data, requesting
from .cluster import Cluster
from .loads import Meter
from .processes import POLL_SECONDS, Failure, disk_bytes, poll, require
from .results import note
from .rounds import Figures

# Asking for the progress costs the nodes more than asking for the end.
PROGRESS_SECONDS = 1.0
COMPACTION_WAIT_SECONDS = 60
DROP_SECONDS = 300


@dataclass(frozen=True)
class Sample:
    time: float
    cpu_seconds: float
    records: float


def moved(size: float, seconds: float, cpu_seconds: float) -> Figures:
    """The figures for some bytes of keys and values."""
    return {"MB": size / 1e6, "s": seconds, "MB/s": size / 1e6 / seconds, "CPU s/GB": cpu_seconds / (size / 1e9)}


class Move:
    """A transfer that has begun."""

    def __init__(self, cluster: Cluster, data: Data, node: int, job: str) -> None:
        self.cluster = cluster
        self.data = data
        self.node = node
        self.job = job
        self.is_done: Callable[[], bool] = cluster.is_serving
        self.start = self.sample(0)
        # Whether the measurement has ended before the transfer.
        self.is_window = False

    @classmethod
    def join(cls, cluster: Cluster, data: Data, node: int) -> "Move":
        epoch, stable_phase = cluster.view()
        move = cls(cluster, data, node, "Rebalance")
        move.is_done = lambda: cluster.view() == (epoch + 1, stable_phase)
        cluster.run("cluster", "commit")
        return move

    @classmethod
    def rebuild(cls, cluster: Cluster, data: Data, node: int) -> "Move":
        cluster.wipe(node)
        move = cls(cluster, data, node, "Rebuild")
        cluster.start(node)
        return move

    def sample(self, records: float) -> Sample:
        return Sample(time.monotonic(), self.cluster.cpu_seconds(), records)

    def owed(self) -> float:
        """The number of records that the node has in the end."""
        return self.data.keys * self.cluster.share(self.node)

    def gained(self) -> float:
        """The number of records that the node has so far, or 0 if it copies none now."""
        job = self.cluster.jobs(self.job).get(self.node)
        return self.owed() * job["done"] / job["total"] if job and job["total"] else 0

    def measure(self, window: float, limit: float, clients: Clients | None = None) -> Figures:
        """The whole transfer, or its part within `window` seconds of the first records."""
        first: Sample | None = None
        due = self.start.time
        while not self.is_done():
            if clients:
                clients.seconds()
            if time.monotonic() >= due:
                now = self.sample(self.gained())
                # Once all is copied, only the proof is left, and the end is worth waiting for.
                if first and first.records < now.records < 0.95 * self.owed():
                    # The phases before the copy are left out: they weigh more in a window than in the whole.
                    self.is_window = True
                    note(f"the transfer to node {self.node} has outlasted its window of {window:g} s")
                    return self.between(first, now)
                if now.time - self.start.time > window + limit:
                    raise Failure(f"the transfer to node {self.node} neither advances nor ends")
                due = now.time + PROGRESS_SECONDS
                if now.records and not first:
                    first, due = now, now.time + window
            time.sleep(POLL_SECONDS)
        return self.whole()

    def whole(self) -> Figures:
        # The question for the share must not count as a cost of the transfer.
        last = replace(self.sample(0), records=self.owed())
        # The size follows from the layout, so make sure that the data is really there.
        size, stored = last.records * self.data.record_bytes, disk_bytes(self.cluster.data(self.node))
        if not 0 < size / 2 < stored:
            raise Failure(f"node {self.node} owns {size:.0f} bytes, but stores {stored}")
        return self.between(self.start, last)

    def between(self, first: Sample, last: Sample) -> Figures:
        size = (last.records - first.records) * self.data.record_bytes
        return moved(size, last.time - first.time, last.cpu_seconds - first.cpu_seconds)

    def finish(self, limit: float) -> None:
        require(f"node {self.node} has all its data", self.is_done, limit)


def beside_clients(
    cluster: Cluster, data: Data, node: int, begin: Callable[[Cluster, Data, int], Move], window: float, limit: float
) -> tuple[Move, Figures]:
    """Measures a transfer into a node to which no client is connected, and a join's cleanup."""
    with requesting(cluster, data, cluster.endpoints(without=node)) as clients:
        before = clients.baseline()
        first = len(clients.seconds())
        move = begin(cluster, data, node)
        figures = move.measure(window, limit, clients)
        during, failed = clients.since(first)
        if move.job == "Rebalance" and not move.is_window:
            note(cleanup_beside(cluster, clients))
    return move, figures | {"p99 ms before": before, "p99 ms during": during, "failed requests": failed}


def cleanup_beside(cluster: Cluster, clients: Clients) -> str:
    """The clients' p99 while former owners compact the slices that they have dropped."""

    def compacts() -> bool:
        clients.seconds()
        return cluster.compacts()

    if not poll(compacts, COMPACTION_WAIT_SECONDS):
        return "NO COMPACTION of dropped slices"
    first = len(clients.seconds())
    is_complete = poll(lambda: not compacts() and not cluster.owes_compaction(), DROP_SECONDS)
    during = [second.p99_ms for second in clients.wait_for(first + 1)[first:]]
    median, failed = clients.since(first)
    return (
        f"dropped slices {'compacted in' if is_complete else 'NOT COMPACTED after'} {len(during)} s, "
        f"with p99 {median:.1f} ms (worst second {max(during):.1f}) and {failed} failed requests"
    )


def founders_bytes(cluster: Cluster) -> int:
    return sum(disk_bytes(cluster.data(node)) for node in cluster.founders)


def drop(cluster: Cluster, stored_before: int, handed_over: float) -> Figures:
    """Waits until the cleanup after a join has ended, most of the space is back, and the nodes are idle."""
    meter = Meter(cluster)
    seconds = cpu_seconds = 0.0

    def is_over() -> bool:
        nonlocal seconds, cpu_seconds
        seconds, cpu_seconds = meter.seconds(), meter.cpu_seconds()
        return (
            stored_before - founders_bytes(cluster) >= handed_over / 2
            and all(job["state"] == "Idle" for job in cluster.jobs("Cleanup").values())
            and not cluster.owes_compaction()
            and cluster.is_idle()
        )

    if not poll(is_over, DROP_SECONDS):
        note(f"the cleanup has NOT ENDED after {DROP_SECONDS} s")
    return moved(handed_over, seconds, cpu_seconds) | {
        "MB of disk freed": (stored_before - founders_bytes(cluster)) / 1e6
    }
