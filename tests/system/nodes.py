"""The cluster of a scenario: each node has a network namespace, and a machine that can fail."""

import shutil
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cartwheel_client import Client
from cartwheel_client._core import messages
from cartwheel_client._core.exchange import Request
from driver.cluster import Build, Cluster
from driver.etcd import EtcdCluster

import network
from faults.machine import Machine

# The HTTP and Redis ports default to loopback, which only the node's own namespace reaches.
SETTINGS = ("listen.insecure=true", "listen.http=0.0.0.0:7402", "listen.redis=0.0.0.0:7403", "memory.budget=1GiB")
# The kinds of the messages, from docs/reference/CLIENT_MESSAGES.md.
KINDS = {
    "Status": 34,
    "Ring": 35,
    "Hints": 37,
    "Counters": 38,
    "Repair": 39,
    "Cluster": 40,
    "Tombstone": 46,
    "RepairNow": 49,
}


class Nodes(Cluster):
    def address(self, node: int) -> str:
        return f"{network.client_host(node)}:7400"

    def bridge(self, node: int) -> str:
        return f"{network.peer_host(node)}:7401"

    def wrapper(self, node: int) -> list[str]:
        network.connect(node)
        return ["ip", "netns", "exec", f"node{node}", "env", *self.machine(node).boot()]

    def machine(self, node: int) -> Machine:
        return Machine(self.directory, node)

    def running(self) -> list[int]:
        """The nodes that were started and not killed, except for those that have exited after their decommission."""
        return [node for node, process in sorted(self.nodes.items()) if process.child.poll() != 0]

    def running_endpoints(self) -> list[str]:
        return [self.address(node) for node in self.running()]

    def check(self) -> None:
        for process in self.nodes.values():
            if process.child.poll():
                raise process.failure()

    def client_of(self, node: int) -> Client:
        return Client(self.address(node), timeout=3, attempt_timeout=3, retries=0)

    def request(self, node: int, message: str, **fields: object) -> Any:
        """A node's reply to a message of docs/reference/ADMIN_MESSAGES.md.

        Polls by the command line would add to the latencies and to the bytes between peers that scenarios measure.
        """
        request = Request(KINDS[message], lambda: messages.pack(fields), lambda reply: reply)
        with self.client_of(node) as client:
            exchange = client._exchange
            return client._transport.run(
                exchange.ask(request, exchange.attempts(request.kind, exchange.deadline(None)))
            )


class EtcdNodes(EtcdCluster):
    """Members of etcd in the namespaces and at the ports of nodes, so that the same faults apply."""

    address, peer_address = Nodes.address, Nodes.bridge

    def wrapper(self, node: int) -> list[str]:
        network.connect(node)
        return ["ip", "netns", "exec", f"node{node}"]


@contextmanager
def founded(options: Namespace, size: int, *settings: str) -> Iterator[Nodes]:
    """A new cluster that serves, in place of the last one. Fails if a node has exited with an error."""
    directory = options.directory / "nodes"
    shutil.rmtree(directory, ignore_errors=True)
    with Nodes(Build("tested", options.program, (*SETTINGS, *settings, *options.set)), directory, size) as cluster:
        cluster.found()
        yield cluster
        cluster.check()
