"""The faults of nodes, links, clocks and disks. Each fault draws its nodes, and has ended when it returns."""

import random
import signal
import time
from itertools import product

import admin
import network
from nodes import Nodes
from validation.violations import ensure, until


class Nemesis:
    """Runs in the main thread, since a node ends with the thread that has started it."""

    def __init__(self, cluster: Nodes, seconds: tuple[float, float], spared: int | None = None) -> None:
        """`seconds` is the range of a fault's duration. The node `spared` never restarts."""
        self.cluster, self.seconds, self.spared = cluster, seconds, spared
        self.injected: list[str] = []

    def inject(self, fault: str) -> None:
        """Runs the method of this name."""
        with (self.cluster.directory / "faults.log").open("a") as log:
            print(f"{time.monotonic():.3f} {time.strftime('%T')} {fault}", file=log)
        getattr(self, fault)()
        self.injected.append(fault)

    def kill(self) -> None:
        """Crashes up to half of the nodes."""
        self._crash(self._victims(random.randint(1, len(self.cluster.running()) // 2)))

    def kill_two(self) -> None:
        """Crashes a majority of the owners of some keys."""
        self._crash(self._victims(2))

    def restart(self) -> None:
        [node] = self._victims(1)
        self.cluster.stop(node)
        self.cluster.start(node)

    def pause(self) -> None:
        process = self.cluster.nodes[random.choice(self.cluster.running())].child
        process.send_signal(signal.SIGSTOP)
        self._linger()
        process.send_signal(signal.SIGCONT)

    def cut(self) -> None:
        """Cuts off up to half of the nodes."""
        some, others = self._sides()
        self._drop_packets([*product(some, others), *product(others, some)])

    def cut_one_way(self) -> None:
        """Up to half of the nodes receive from the others, but can't send to them."""
        self._drop_packets([*product(*self._sides())])

    def cut_link(self) -> None:
        """One node can't send to one peer."""
        sender, receiver = random.sample(self.cluster.running(), 2)
        self._drop_packets([(sender, receiver)])

    def wrong_clock(self) -> None:
        """One wall clock is wrong, first alone and then during a pause or a partition."""
        machine = self.cluster.machine(random.choice(self.cluster.running()))
        machine.set(clock_offset_s=random.choice([-3600, -5, -1, 1, 5, 3600]))
        self._linger()
        random.choice([self.pause, self.cut])()
        machine.set()

    def wrong_clocks(self) -> None:
        """A wall clock on each side of a partition is wrong by up to an hour."""
        some, others = self._sides()
        machines = [self.cluster.machine(side[0]) for side in (some, others)]
        for machine in machines:
            machine.set(clock_offset_s=random.randint(-3600, 3600) >> random.randrange(10))
        links = [*product(some, others)]
        if random.random() < 2 / 3:
            links += product(others, some)
        self._drop_packets(links)
        for machine in machines:
            machine.set()

    def wipe(self) -> None:
        # An acknowledged write may be on only two disks.
        admin.wait_for_rebuilds(self.cluster)
        [node] = self._victims(1)
        self.cluster.wipe(node)
        self.cluster.start(node)

    def fail_syncs(self) -> None:
        """A node must exit at its first failed sync."""
        [node] = self._victims(1)
        self.cluster.machine(node).set(fails_syncs=True)
        process = self.cluster.nodes[node].child
        until(lambda: ensure(process.poll() is not None, f"node {node} runs though its syncs fail"))
        self.cluster.start(node)

    def _crash(self, nodes: list[int]) -> None:
        for node in nodes:
            self.cluster.kill(node)
        self._linger()
        for node in nodes:
            self.cluster.start(node)

    def _drop_packets(self, links: list[tuple[int, int]]) -> None:
        """The sender gets no error: its packets go to a hardware address that nobody has."""
        for sender, receiver in links:
            host = network.peer_host(receiver)
            network.ip(f"-n node{sender} neighbour replace {host} lladdr 02:00:00:00:00:00 dev peers")
        self._linger()
        for sender, receiver in links:
            network.ip(f"-n node{sender} neighbour delete {network.peer_host(receiver)} dev peers")

    def _victims(self, count: int) -> list[int]:
        return random.sample([node for node in self.cluster.running() if node != self.spared], count)

    def _sides(self) -> tuple[list[int], list[int]]:
        nodes = self.cluster.running()
        random.shuffle(nodes)
        count = random.randint(1, len(nodes) // 2)
        return nodes[:count], nodes[count:]

    def _linger(self) -> None:
        time.sleep(random.uniform(*self.seconds))
