"""Gray failures of one node, and a crash for comparison. A fault fails if it has had no effect.

A fault lasts for a `with` block, after which the cluster is only fit to be discarded.
"""

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from threading import Event

from driver.processes import Process
from driver.results import note

from background import in_background
from faults import links
from nodes import EtcdNodes, Nodes
from validation.violations import ensure

Store = Nodes | EtcdNodes
# The default period of a cgroup's CPU quota, in seconds.
QUOTA_PERIOD = 0.1


@contextmanager
def kill(cluster: Store, node: int) -> Iterator[None]:
    cluster.nodes.pop(node).kill()
    yield


@contextmanager
def stop(cluster: Store, node: int) -> Iterator[None]:
    cluster.nodes[node].child.send_signal(signal.SIGSTOP)
    yield


def stutter(cluster: Store, node: int) -> AbstractContextManager[None]:
    process = cluster.nodes[node].child

    def work(done: Event) -> None:
        while not done.is_set():
            process.send_signal(signal.SIGSTOP)
            done.wait(0.2)
            process.send_signal(signal.SIGCONT)
            done.wait(0.8)

    return in_background(work)


def starve(cluster: Store, node: int, cores: float) -> AbstractContextManager[None]:
    """Enforces a CPU quota by signals, since a cgroup needs privileges. An overrun counts against later periods."""
    process = cluster.nodes[node].child
    # The result of clock_getcpuclockid(3), which Python lacks.
    used = partial(time.clock_gettime, ~process.pid << 3 | 2)

    def work(done: Event) -> None:
        began, throttled = time.monotonic(), 0
        allowed = before = used()
        while not done.is_set():
            period_end = time.monotonic() + QUOTA_PERIOD
            allowed = min(allowed, used()) + cores * QUOTA_PERIOD
            while used() < allowed and time.monotonic() < period_end:
                process.send_signal(signal.SIGCONT)
                time.sleep(0.002)
            if used() >= allowed:
                process.send_signal(signal.SIGSTOP)
                throttled += 1
            done.wait(period_end - time.monotonic())
        ensure(throttled, f"node {node} has never used up its CPU quota")
        note(f"  {(used() - before) / (time.monotonic() - began):.1%} of a core, throttled in {throttled} periods")

    return in_background(work)


@contextmanager
def slow_disk(cluster: Nodes, node: int, **delays: int) -> Iterator[None]:
    machine = cluster.machine(node)
    machine.set(**delays)
    yield
    ensure(machine.delayed_calls(), f"node {node} has not used its slow disk")
    note(f"  delayed disk calls: {machine.delayed_calls()}")


@contextmanager
def slow_syncs(cluster: Store, node: int, ms: int) -> Iterator[None]:
    if isinstance(cluster, Nodes):
        with slow_disk(cluster, node, sync_delay_ms=ms):
            yield
        return
    # Go makes its system calls without the C library, so machine.c can't intercept them.
    flags = ["-f", "-etrace=fsync,fdatasync", f"-einject=fsync,fdatasync:delay_enter={ms}ms"]
    with Process(["strace", *flags, "-p", cluster.nodes[node].child.pid], cluster.directory / "strace.log") as strace:
        yield
        strace.check()
        ensure("sync(" in strace.log.read_text(), f"member {node} has not used its slow disk")


@contextmanager
def lose_packets(_: Store, node: int, share: float) -> Iterator[None]:
    with links.at_node(node).dropping(links.at_random(share)), links.at_switch(node).dropping(links.at_random(share)):
        yield


@contextmanager
def slow_link(_: Store, node: int) -> Iterator[None]:
    outgoing, incoming = links.at_node(node), links.at_switch(node)
    with outgoing.limited(1_000_000), incoming.limited(1_000_000):
        yield
        ensure(outgoing.has_reached_limit() or incoming.has_reached_limit(), f"the link of node {node} was never full")


def block_connections(_: Store, node: int) -> AbstractContextManager[None]:
    """Like a firewall, also silences the connections that the node has opened. Its peers' connections still work."""
    return links.at_switch(node).dropping(links.to_port(7401))


@dataclass(frozen=True)
class Fault:
    title: str
    inject: Callable[..., AbstractContextManager[None]]
    needs_cold_cache: bool = False
    needs_large_writes: bool = False


FAULTS = {
    "kill": Fault("`kill -9`", kill),
    "stop": Fault("SIGSTOP", stop),
    "stutter": Fault("stopped for 200 ms of each second", stutter),
    "cpu": Fault("3 % of a core", partial(starve, cores=0.03)),
    "slow-syncs": Fault("each sync 500 ms longer", partial(slow_syncs, ms=500)),
    "hung-syncs": Fault("no sync returns", partial(slow_syncs, ms=86_400_000)),
    "slow-reads": Fault(
        "each read 200 ms longer, cold cache", partial(slow_disk, read_delay_ms=200), needs_cold_cache=True
    ),
    "loss-2": Fault("2 % of the packets lost", partial(lose_packets, share=0.02)),
    "loss-20": Fault("20 % of the packets lost", partial(lose_packets, share=0.2)),
    "slow-link": Fault("a link of 1 MB/s beside large writes", slow_link, needs_large_writes=True),
    "no-connect": Fault("the node can't open connections to its peers", block_connections),
    "cut": Fault("cut from its peers, not from clients", partial(lose_packets, share=1)),
}
