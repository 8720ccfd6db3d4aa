"""Three members of etcd with default settings, reached through their JSON gateway."""

import json
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from .processes import Failure, Process, free_ports


class EtcdCluster:
    def __init__(self, server: Path, directory: Path, stack: ExitStack) -> None:
        self.server, self.directory, self.stack = server, directory, stack
        self.ports = dict(enumerate(free_ports(3), 1))
        self.nodes: dict[int, Process] = {}
        for node in self.ports:
            self.start(node)

    def address(self, node: int) -> str:
        return f"127.0.0.1:{self.ports[node]}"

    def peer_address(self, node: int) -> str:
        return f"127.0.0.1:{self.ports[node] + 1}"

    def wrapper(self, node: int) -> list[str]:
        """A command that runs the rest of its arguments, such as `env`."""
        return []

    def start(self, node: int) -> None:
        client, peer = f"http://{self.address(node)}", f"http://{self.peer_address(node)}"
        members = ",".join(f"{member}=http://{self.peer_address(member)}" for member in self.ports)
        flags = [f"--name={node}", f"--data-dir={self.directory}/etcd-{node}", f"--initial-cluster={members}"]
        flags += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        flags += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
        command = [*self.wrapper(node), self.server, *flags]
        self.nodes[node] = self.stack.enter_context(Process(command, self.directory / f"etcd-{node}.log"))

    def cpu_seconds(self) -> float:
        return sum(process.cpu_seconds() for process in self.nodes.values())

    def post(self, node: int, path: str, body: object, limit: float) -> Any:
        with closing(HTTPConnection(self.address(node), timeout=limit)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(body))
            reply = connection.getresponse()
            if reply.status != 200:
                raise HTTPException(reply.read())
            return json.load(reply)

    def has_leader(self) -> bool:
        with suppress(OSError, HTTPException):
            return all("leader" in self.post(node, "maintenance/status", {}, 1) for node in self.nodes)
        return False

    def leader(self) -> int:
        for node in self.nodes:
            status = self.post(node, "maintenance/status", {}, 5)
            if status.get("leader") == status["header"]["member_id"]:
                return node
        raise Failure("etcd has no leader")
