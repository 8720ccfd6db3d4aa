"""A new replica of a Valkey or Redis primary, with as many keys and values of the same size."""

import random
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from .clients import Data
from .processes import Failure, Process, free_ports, poll, require, scratch
from .results import Result

BATCH_BYTES = 1 << 20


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

    def fill(self, data: Data) -> None:
        batch = max(1, BATCH_BYTES // data.record_bytes)
        for first in range(0, data.keys, batch):
            words = [b"MSET"]
            for number in range(first, min(first + batch, data.keys)):
                words += [b"data-%010d" % number, random.randbytes(data.value_bytes)]
            self.call(*words)


@contextmanager
def serving(program: str, parent: Path, *options: object) -> Iterator[Server]:
    port = free_ports(1)[0]
    with scratch(parent, "valkey") as directory:
        command = [program, "--bind", "127.0.0.1", "--port", port, "--dir", directory]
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


def new_replica(program: str, data: Data, parent: Path, limit: float) -> Result:
    with serving(program, parent) as primary, serving(program, parent) as replica:
        primary.fill(data)
        processes = (primary.process, replica.process)
        began, cpu_before = time.monotonic(), sum(each.cpu_seconds() for each in processes)
        replica.call(b"REPLICAOF", b"127.0.0.1", b"%d" % primary.port)
        if not poll(lambda: replica.reports("master_link_status:up"), limit, pause=0.05):
            raise Failure(f"the replica is not in sync after {limit:g} s")
        seconds = time.monotonic() - began
        # The CPU time of the fork counts only once the primary has reaped it.
        require("the fork ends", lambda: primary.reports("rdb_bgsave_in_progress:0"), 30)
        cpu_seconds = sum(each.cpu_seconds() for each in processes) - cpu_before
        if (keys := int(replica.call(b"DBSIZE"))) != data.keys:
            raise Failure(f"the replica has {keys} of {data.keys} keys")
    return Result(data.size, seconds, cpu_seconds, remarks=[f"a new replica of {Path(program).name}"])
