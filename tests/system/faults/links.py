"""Packet loss, cuts, rate limits and delays on the devices of network.py, each for one `with` block."""

import json
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

from driver.processes import Process

import network
from validation.violations import ensure, until

# Classic BPF, from linux/filter.h and linux/pkt_cls.h. A filter needs neither netem nor a firewall.
LOAD_WORD, LOAD_HALF, IF_EQUAL, IF_AT_LEAST, RETURN = 0x20, 0x28, 0x15, 0x35, 0x06
RANDOM, DESTINATION_HOST, DESTINATION_PORT = 0xFFFFF038, 30, 36
PASS, DROP = 0, 2

# The load, its offset, the comparison, and its operand.
Match = tuple[int, int, int, int]


def at_random(share: float) -> Match:
    return LOAD_WORD, RANDOM, IF_AT_LEAST, int((1 - share) * 2**32)


def to_port(port: int) -> Match:
    return LOAD_HALF, DESTINATION_PORT, IF_EQUAL, port


def to_peer(node: int) -> Match:
    return LOAD_WORD, DESTINATION_HOST, IF_EQUAL, int(IPv4Address(network.peer_host(node)))


@dataclass(frozen=True)
class Device:
    name: str
    # The node whose namespace has the device; `None` for the namespace of the clients and the switches.
    node: int | None = None

    @contextmanager
    def dropping(self, match: Match) -> Iterator[None]:
        """Drops packets on arrival: TCP would learn at once of a drop at the sender. Fails if none was dropped."""
        load, offset, comparison, operand = match
        code = f"4,{load} 0 0 {offset},{comparison} 0 1 {operand},{RETURN} 0 0 {DROP},{RETURN} 0 0 {PASS}"
        with self._qdisc("ingress"):
            self._run(f"tc filter add dev {self.name} ingress protocol ip bpf direct-action bytecode", code)
            yield
            ensure(self._count("drops"), f"{self} has dropped no packet")

    @contextmanager
    def limited(self, bytes_per_second: int) -> Iterator[None]:
        """Limits the sending, with a buffer for 50 ms."""
        with self._qdisc("root", f"tbf rate {bytes_per_second}bps burst 16k latency 50ms"):
            yield

    def has_reached_limit(self) -> bool:
        return self._count("overlimits") > 0

    @contextmanager
    def delayed(self, ms: float, directory: Path, senders: Iterable[int] = ()) -> Iterator[None]:
        """Passes the packets from `senders`, or else all, through delay.c, which is compiled into `directory`."""
        sources = [network.peer_host(node) for node in senders] or ["0.0.0.0/0"]
        relay, tun = directory / "delay", f"late-{self.name}"
        if not relay.exists():
            subprocess.run(["cc", "-O2", "-o", relay, Path(__file__).with_name("delay.c")], check=True)
        command = [*self._wrapper(), relay, tun, round(ms * 1000)]
        with Process(command, directory / "delay.log") as process, self._qdisc("ingress"):
            until(lambda: process.check() or self._run(f"ip link set {tun} txqueuelen 8192 up"), 10)
            # Replies leave by another device than the one at which the delayed packets arrive.
            for device in ("all", tun):
                self._run("sh -c", f"echo 0 > /proc/sys/net/ipv4/conf/{device}/rp_filter")
            for source in sources:
                redirect = f"u32 match ip src {source} action mirred egress redirect dev {tun}"
                self._run(f"tc filter add dev {self.name} ingress protocol ip {redirect}")
            yield
            process.check()

    def delayed_bytes(self) -> int:
        """The bytes of the packets that the open `delayed` block has got, with their IP headers."""
        [tun] = json.loads(self._run(f"ip -s -j link show late-{self.name}"))
        return tun["stats64"]["tx"]["bytes"]

    @contextmanager
    def _qdisc(self, parent: str, kind: str = "") -> Iterator[None]:
        self._run(f"tc qdisc add dev {self.name} {parent} {kind}")
        try:
            yield
        finally:
            self._run(f"tc qdisc delete dev {self.name} {parent}")

    def _count(self, counter: str) -> int:
        return sum(qdisc[counter] for qdisc in json.loads(self._run(f"tc -s -j qdisc show dev {self.name}")))

    def _wrapper(self) -> list[str]:
        return ["nsenter", f"--net=/run/netns/node{self.node}"] if self.node else []

    def _run(self, line: str, *words: str) -> str:
        done = subprocess.run([*self._wrapper(), *line.split(), *words], capture_output=True, text=True)
        ensure(done.returncode == 0, f"`{line}` has failed: {done.stderr.strip()}")
        return done.stdout


@contextmanager
def cut_off(nodes: list[int]) -> Iterator[None]:
    """Moves the nodes to a switch of their own, where they reach only each other and the clients."""
    network.ip("link add island up type bridge")
    for node in nodes:
        network.ip(f"link set peers{node} master island")
    yield
    for node in nodes:
        network.ip(f"link set peers{node} master peers")
    network.ip("link delete island")


def at_node(node: int, name: str = "peers") -> Device:
    return Device(name, node)


def at_switch(node: int) -> Device:
    """The device at which a node's packets for its peers arrive."""
    return Device(f"peers{node}")
