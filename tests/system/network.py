"""Two networks between the namespaces of the nodes: one for clients, one for peers.

So a partition leaves clients connected to both sides, and the bytes between peers can be counted alone.
The namespace `nodeN` has the devices `clients` and `peers`, whose other ends are `clientsN` and `peersN`.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

# A node's id is the last byte of its addresses.
NODE_MAX = 253
INSIDE = "SYSTEM_TEST_IS_INSIDE"
# Nothing of a test is visible outside of these namespaces, and all its processes end with it.
UNSHARE = "unshare --user --map-root-user --net --mount --pid --fork --kill-child --mount-proc"


def client_host(node: int) -> str:
    return f"10.0.1.{node}"


def peer_host(node: int) -> str:
    return f"10.0.2.{node}"


def enter() -> None:
    """Starts this program again in namespaces of its own, and creates the networks there."""
    if INSIDE not in os.environ:
        os.execvpe(
            "unshare", [*UNSHARE.split(), sys.executable, *sys.argv], os.environ | {INSIDE: "1", "no_proxy": "*"}
        )
    subprocess.run(["mount", "-t", "tmpfs", "cartwheel", "/run"], check=True)
    ip("link set lo up")
    # Without an address of its own, a bridge may take that of a new node's device, which cuts off the clients.
    ip("link add clients address 02:00:00:00:00:01 up type bridge")
    ip("link add peers up type bridge")
    ip(f"address add {client_host(NODE_MAX + 1)}/24 dev clients")


def connect(node: int) -> None:
    """Creates the namespace of a node, unless it exists."""
    if Path(f"/run/netns/node{node}").exists():
        return
    ip(f"netns add node{node}")
    ip(f"-n node{node} link set lo up")
    for name, host in (("clients", client_host(node)), ("peers", peer_host(node))):
        ip(f"link add {name}{node} up master {name} type veth peer name {name} netns node{node}")
        ip(f"-n node{node} address add {host}/24 dev {name}")
        ip(f"-n node{node} link set {name} up")


def peer_bytes() -> int:
    """The bytes that all nodes have sent to peers, with the headers of all protocols."""
    return sum(map(int, re.findall(r"peers\d+: *(\d+)", Path("/proc/net/dev").read_text())))


def ip(command: str) -> None:
    subprocess.run(["ip", *command.split()], check=True)
