"""Processes of the benchmark: their start and end, their ports, and what they consume."""

import ctypes
import hashlib
import os
import random
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

POLL_SECONDS = 0.2
PR_SET_PDEATHSIG = 1
# Below the ephemeral ports, so that no outgoing connection takes a port before its server starts.
PORTS = range(20000, 32000, 10)
# A node's other ports, counted from its client port.
HTTP_OFFSET, REDIS_OFFSET, DYNAMODB_OFFSET = 2, 3, 4
LIBC = ctypes.CDLL(None)
DATA = Path(__file__).resolve().parents[2] / "data"

unused_ports = random.sample(PORTS, len(PORTS))


class Failure(Exception):
    """A measurement cannot give a figure."""


def environment(**variables: str) -> dict[str, str]:
    """The caller's environment without its settings for Cartwheel, which would override ours."""
    kept = {name: text for name, text in os.environ.items() if not name.startswith("CARTWHEEL_")}
    return kept | variables


class Process:
    """A child that ends with the benchmark, even if the benchmark is killed."""

    def __init__(self, command: Sequence[object], log: Path, **options: Any) -> None:
        self.log = log
        with log.open("ab") as file:
            self.child = subprocess.Popen(
                [str(word) for word in command],
                stdin=subprocess.DEVNULL,
                preexec_fn=lambda: LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL),
                **{"stdout": file, "stderr": file, "env": environment(), **options},
            )
        self.proc = Path(f"/proc/{self.child.pid}")

    def __enter__(self) -> "Process":
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()

    def failure(self) -> Failure:
        tail = "\n".join(self.log.read_text(errors="replace").splitlines()[-8:])
        return Failure(f"{self.log.stem} has ended with code {self.child.returncode}:\n{tail}")

    def check(self) -> None:
        if self.child.poll() is not None:
            raise self.failure()

    def cpu_seconds(self) -> float:
        """User and system time, with that of ended children: Valkey forks to send a snapshot."""
        self.check()
        fields = (self.proc / "stat").read_text().rpartition(")")[2].split()
        return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")

    def reset_peak_memory(self) -> None:
        (self.proc / "clear_refs").write_text("5")

    def peak_memory(self) -> int:
        self.check()
        return int((self.proc / "status").read_text().split("VmHWM:")[1].split()[0]) * 1024

    def finish(self, limit: float) -> tuple[float, int]:
        """Waits for a successful end, and returns the CPU seconds and the peak resident bytes."""
        deadline = time.monotonic() + limit
        while time.monotonic() < deadline:
            pid, status, usage = os.wait4(self.child.pid, os.WNOHANG)
            if pid:
                self.child.returncode = os.waitstatus_to_exitcode(status)
                if self.child.returncode:
                    raise self.failure()
                return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024
            time.sleep(0.02)
        raise Failure(f"{self.log.stem} has not ended within {limit:g} s")


class Group(list[Process]):
    """The servers of one store."""

    def cpu_seconds(self) -> float:
        return sum(process.cpu_seconds() for process in self)


def free_ports(nodes: int) -> range:
    """The client ports of some nodes. The four ports after each, for the bridge and other protocols, are free too."""
    while unused_ports:
        first = unused_ports.pop()
        ports = range(first, first + nodes * PORTS.step, PORTS.step)
        with suppress(OSError, ValueError):
            for port in ports[1:]:
                unused_ports.remove(port)
            for port, offset in product(ports, range(5)):
                socket.create_server(("127.0.0.1", port + offset)).close()
            return ports
    raise Failure("no port is free")


def poll(condition: Callable[[], bool], limit: float, pause: float = POLL_SECONDS) -> bool:
    """Whether the condition came true within `limit` seconds."""
    deadline = time.monotonic() + limit
    while not condition():
        if time.monotonic() >= deadline:
            return False
        time.sleep(pause)
    return True


def require(what: str, condition: Callable[[], bool], limit: float) -> None:
    if not poll(condition, limit):
        raise Failure(f"waited {limit:g} s in vain until {what}")


def disk_bytes(directory: Path) -> int:
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            # Compactions delete files meanwhile.
            with suppress(FileNotFoundError):
                stat = os.stat(os.path.join(parent, name))
                # Neither preallocated blocks nor holes are data.
                total += min(stat.st_size, stat.st_blocks * 512)
    return total


def snapshot(directory: Path) -> dict[Path, tuple[int, bytes | None]]:
    """The time of the last change of a directory and of all in it, and the hash of each file."""

    def digest(path: Path) -> bytes:
        hashed = hashlib.sha256()
        with path.open("rb") as file:
            while chunk := file.read(1 << 20):
                hashed.update(chunk)
        return hashed.digest()

    paths = [directory, *directory.rglob("*")]
    return {path: (path.stat().st_mtime_ns, digest(path) if path.is_file() else None) for path in paths}


@contextmanager
def scratch(parent: Path, name: str) -> Iterator[Path]:
    with TemporaryDirectory(prefix=f"{name}.", dir=parent) as directory:
        yield Path(directory)


@contextmanager
def session(parent: Path = DATA) -> Iterator[Path]:
    """The directory of a whole run. A signal or a `Failure` ends the run in order, without a traceback."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    parent.mkdir(parents=True, exist_ok=True)
    try:
        with scratch(parent.resolve(), "bench") as directory:
            yield directory
    except KeyboardInterrupt:
        sys.exit(130)
    except Failure as failure:
        sys.exit(str(failure))
