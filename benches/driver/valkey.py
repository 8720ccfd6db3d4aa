"""Servers of Valkey on loopback, as peers."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from .processes import Failure, Process, free_ports, require, scratch


class Server:
    def __init__(self, process: Process, port: int) -> None:
        self.process = process
        self.port = port

    def call(self, *words: bytes) -> str:
        request = b"*%d\r\n" % len(words)
        request += b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)
        with (
            socket.create_connection(("127.0.0.1", self.port), timeout=60) as connection,
            connection.makefile("rb") as replies,
        ):
            connection.sendall(request)
            line = replies.readline().decode().strip()
            if not line or line.startswith("-"):
                raise Failure(f"{words[0].decode()} has failed: {line}")
            return replies.read(int(line[1:])).decode() if line.startswith("$") else line[1:]

    def reports(self, line: str) -> bool:
        self.process.check()
        with suppress(ConnectionError):
            return line in self.call(b"INFO").splitlines()
        return False


@contextmanager
def serving(program: str, parent: Path, *options: object) -> Iterator[Server]:
    port = free_ports(1)[0]
    with scratch(parent, "valkey") as directory:
        command: list[object] = [program, "--bind", "127.0.0.1", "--port", port, "--dir", directory]
        # By default a primary waits five seconds for more replicas.
        command += ["--save", "", "--repl-diskless-sync-delay", 0, *options]
        with Process(command, directory / "valkey.log") as process:
            server = Server(process, port)
            require("Valkey serves", lambda: server.reports("loading:0"), 30)
            yield server


@contextmanager
def replicated(program: str, parent: Path, *options: object) -> Iterator[list[Server]]:
    """A primary and then its two replicas, all of which sync each write."""
    start = partial(serving, program, parent, "--appendonly", "yes", "--appendfsync", "always", *options)
    with start() as primary, start() as one, start() as other:
        for replica in (one, other):
            replica.call(b"REPLICAOF", b"127.0.0.1", b"%d" % primary.port)
            for line in ("master_link_status:up", "aof_rewrite_in_progress:0"):
                require("the replica is in sync", partial(replica.reports, line), 60)
        yield [primary, one, other]
