"""The longest pause in one client's writes to a key when the worst of three nodes fails, beside etcd.

The worst node is the key's first owner, or etcd's leader. Each surviving node has a client, and the worse one counts.
"""

import random
import signal
import time
from base64 import b64encode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from http.client import HTTPException
from itertools import count

from cartwheel_client import Client, Error

from driver.cluster import START_SECONDS, Cluster
from driver.etcd import EtcdCluster
from driver.processes import Failure, require
from driver.rounds import Figures, Turns, compare
from driver.subject import ETCD, Run, Subject

BUCKET = "failover"
SIGNALS = {"kill -9": signal.SIGKILL, "kill -STOP": signal.SIGSTOP}
SURVIVOR, ALL_NODES = "pause at a survivor, ms", "connected to all nodes, ms"
# A write that etcd has forwarded to its dead leader waits for 7 s, long after the election.
ETCD_TRY_SECONDS = 0.05
# A client is watched until it has written for this long after the fault, so a second pause counts too.
WATCH_SECONDS = 0.5

Write = Callable[[], object]
# The victim, and each client with the heading of its figure.
Cast = tuple[int, list[tuple[str, Write]]]


class Cartwheel:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.numbers = count()
        cluster.run("bucket", "create", BUCKET, "--linearizable", "--timeout=30000")

    def is_serving(self) -> bool:
        return self.cluster.is_serving()

    def new_key_of(self, node: int) -> str:
        while True:
            key = f"key-{next(self.numbers)}"
            if self.cluster.ask("ring", BUCKET, key)["owners"][0]["node"] == node:
                return key

    def cast(self, stack: ExitStack) -> Cast:
        """The clients have default settings, and a key each."""
        nodes = list(self.cluster.nodes)
        victim = random.choice(nodes)
        clients = [(SURVIVOR, [node]) for node in nodes if node != victim] + [(ALL_NODES, nodes)]
        writers: list[tuple[str, Write]] = []
        for heading, endpoints in clients:
            client = stack.enter_context(Client([self.cluster.address(node) for node in endpoints]))
            writers.append((heading, partial(client.bucket(BUCKET).put, self.new_key_of(victim), b"value")))
        return victim, writers


class Etcd:
    def __init__(self, cluster: EtcdCluster) -> None:
        self.cluster = cluster

    def put(self, node: int) -> None:
        text = b64encode(b"key-%d" % node).decode()
        self.cluster.post(node, "kv/put", {"key": text, "value": text}, ETCD_TRY_SECONDS)

    def is_serving(self) -> bool:
        for process in self.cluster.nodes.values():
            process.check()
        return all(succeeds(partial(self.put, node)) for node in self.cluster.nodes)

    def cast(self, _: ExitStack) -> Cast:
        victim = self.cluster.leader()
        return victim, [(SURVIVOR, partial(self.put, node)) for node in self.cluster.nodes if node != victim]


def succeeds(write: Write) -> bool:
    with suppress(Error, OSError, HTTPException):
        write()
        return True
    return False


def longest_pause(write: Write, fault_at: float) -> float:
    """The longest time between two acknowledgements, of which the second is after the fault."""
    last, longest = time.monotonic(), 0.0
    while last < fault_at + longest + WATCH_SECONDS:
        if succeeds(write):
            before, last = last, time.monotonic()
            longest = max(longest, last - before) if last > fault_at else 0.0
        elif time.monotonic() > last + START_SECONDS:
            raise Failure(f"no write has succeeded for {START_SECONDS} s")
        time.sleep(0.002)
    return longest


def fail_over(store: Cartwheel | Etcd, fault: signal.Signals) -> Figures:
    require("the cluster serves", store.is_serving, START_SECONDS)
    pauses: Figures = {}
    with ExitStack() as stack, ThreadPoolExecutor(3) as threads:
        victim, writers = store.cast(stack)
        process = store.cluster.nodes[victim]
        require("all clients write", lambda: all(succeeds(write) for _, write in writers), START_SECONDS)
        # Random, so that the fault keeps no step with heartbeats.
        delay = random.uniform(0.3, 0.5)
        watches = [(name, threads.submit(longest_pause, write, time.monotonic() + delay)) for name, write in writers]
        time.sleep(delay)
        process.child.send_signal(fault)
        for heading, watch in watches:
            pauses[heading] = max(pauses.get(heading, 0), watch.result() * 1000)
    if fault == signal.SIGSTOP:
        process.child.send_signal(signal.SIGCONT)
    else:
        process.kill()
        store.cluster.start(victim)
    # The start of a node must not slow the other store.
    require("the cluster serves", store.is_serving, START_SECONDS)
    return pauses


def failover(run: Run) -> None:
    stores: dict[str, Cartwheel | Etcd] = {"etcd": Etcd(run.etcd()), "Cartwheel": Cartwheel(run.cluster())}
    turns: Turns = {}
    for name, fault in SIGNALS.items():
        for side, store in stores.items():
            turns[f"`{name}`", side] = partial(fail_over, store, fault)
    compare(turns, run.options.rounds)


SUBJECT = Subject([failover], [ETCD], rounds=10)
