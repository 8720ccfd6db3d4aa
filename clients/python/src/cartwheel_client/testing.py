"""A throw-away local cluster for tests. Needs a Unix system."""

import contextlib
import json
import os
import random
import select
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

# A node's ports: clients, other nodes, HTTP, Redis and DynamoDB. The next node's are ten higher.
_NODE_PORTS, _NODE_DISTANCE = 5, 10
# Below the ports that the kernel gives to outgoing connections.
_PORTS = "10000-30000"
_PATIENCE = 120.0


def find_program() -> str:
    """The program in the environment variable `CARTWHEEL`, or else `cartwheel` on the PATH."""
    name = os.environ.get("CARTWHEEL") or "cartwheel"
    if (program := shutil.which(name)) is None:
        raise FileNotFoundError(f"can't find {name}: set CARTWHEEL to the path of `cartwheel`")
    return os.path.abspath(program)


def free_port(nodes: int = 1) -> int:
    """The first client port for this many nodes, from the range in `CARTWHEEL_TEST_PORTS`."""
    low, high = map(int, os.environ.get("CARTWHEEL_TEST_PORTS", _PORTS).split("-"))
    span = nodes * _NODE_DISTANCE
    for _ in range(1000):
        first = random.SystemRandom().randrange(low, high - span)
        clients = range(first, first + span, _NODE_DISTANCE)
        if all(_is_free(port + offset) for port in clients for offset in range(_NODE_PORTS)):
            return first
    raise OSError(f"no free ports between {low} and {high}")


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def _environment() -> dict[str, str]:
    """Without the variables that point the program to a real cluster."""
    return {name: text for name, text in os.environ.items() if not name.startswith("CARTWHEEL_")}


class LocalCluster:
    """Nodes on this machine, numbered from 1, which run inside a `with` block."""

    def __init__(
        self,
        directory: str | os.PathLike[str],
        *,
        nodes: int = 3,
        cuttable: bool = False,
        tls: bool = False,
        settings: Mapping[str, object] | None = None,
    ) -> None:
        """`directory` takes the data; `settings` maps names like `gossip.round_ms` to values.

        With `tls`, the cluster has users, and `directory/admin` has the certificate of `admin`.
        """
        if tls and cuttable:
            raise ValueError("`tls` and `cuttable` exclude each other")
        self.directory = Path(directory).absolute()
        self.program = find_program()
        self.endpoints: list[str] = []
        self._nodes, self._is_cuttable, self._has_tls = nodes, cuttable, tls
        self._settings = [f"--set={name}={value}" for name, value in (settings or {}).items()]
        self._children: list[subprocess.Popen[bytes]] = []
        self._running: dict[int, int] = {}
        self._originals: set[int] = set()

    def __enter__(self) -> "LocalCluster":
        self.directory.mkdir(parents=True, exist_ok=True)
        start = self._start_with_tls if self._has_tls else self._start_dev
        try:
            start(free_port(self._nodes))
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for child in self._children:
            child.terminate()
        while self._children:
            with self._children.pop() as child:
                try:
                    child.wait(_PATIENCE)
                except subprocess.TimeoutExpired:
                    child.kill()

    @property
    def http_urls(self) -> list[str]:
        """The address of each node's HTTP port."""
        addresses = (endpoint.rpartition(":") for endpoint in self.endpoints)
        scheme = "https" if self._has_tls else "http"
        return [f"{scheme}://{host}:{int(port) + 2}" for host, _, port in addresses]

    def run(self, *arguments: str, stdin: str = "") -> str:
        """Runs `cartwheel` with these arguments against this cluster, and returns its output."""
        environment = _environment() | {"CARTWHEEL_ENDPOINTS": ",".join(self.endpoints)}
        if self._has_tls:
            environment["CARTWHEEL_TLS"] = str(self.directory / "admin")
        command = [self.program, *arguments]
        done = subprocess.run(
            command, env=environment, input=stdin, capture_output=True, text=True, timeout=_PATIENCE
        )
        if done.returncode != 0:
            raise RuntimeError(f"{command} exited with {done.returncode}: {done.stderr}")
        return done.stdout

    def create_bucket(self, name: str, *options: str) -> None:
        """Creates a bucket with the options of `cartwheel bucket create`, and waits until every
        running node knows it."""
        self.run("bucket", "create", name, "--timeout=30000", *options)
        for node in self._running:
            self._wait_for_bucket(node, name)

    def kill(self, node: int) -> None:
        """Crashes a node. One node must never be killed, or `cartwheel dev` would exit."""
        if self._originals == {node}:
            raise ValueError(f"node {node} is the last one that was never killed")
        self._originals.discard(node)
        os.kill(self._running.pop(node), signal.SIGKILL)

    def stop(self, node: int) -> None:
        """Stops a node with SIGTERM, and waits until it has drained and exited."""
        # `cartwheel dev` exits with the last of its nodes, and so do its relays between nodes.
        if self._is_cuttable and self._originals == {node}:
            raise ValueError(f"node {node} is the last one that was never stopped")
        self._originals.discard(node)
        process, deadline = self._running.pop(node), time.monotonic() + _PATIENCE
        os.kill(process, signal.SIGTERM)
        while self._exists(process):
            if time.monotonic() > deadline:
                raise TimeoutError(f"node {node} still runs {_PATIENCE} seconds after SIGTERM")
            time.sleep(0.02)

    def restart(self, node: int) -> None:
        """Starts a killed or stopped node, and waits until it accepts requests."""
        self._serve(node)
        self._wait_for_bucket(node, "default")

    @contextlib.contextmanager
    def paused(self, node: int) -> Iterator[None]:
        """Freezes a node: its connections stay open, but it sends nothing."""
        process = self._running[node]
        os.kill(process, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(process, signal.SIGCONT)

    @contextlib.contextmanager
    def cut(self, *nodes: int) -> Iterator[None]:
        """Cuts these nodes off from the others within a moment; clients still reach both sides."""
        if not self._is_cuttable:
            raise ValueError("a network partition needs `cuttable=True`")
        file = self.directory / "cut"
        file.write_text(",".join(map(str, nodes)))
        try:
            yield
        finally:
            file.unlink()

    def _start_dev(self, port: int) -> None:
        arguments = ["dev", "-o", "json", f"--data={self.directory}", f"--port={port}"]
        arguments += [f"--nodes={self._nodes}", *(["--cuttable"] if self._is_cuttable else [])]
        nodes = json.loads(self._first_line(self._spawn(arguments, "dev.log")))
        self.endpoints = [node["client"] for node in nodes]
        self._running = {node["node"]: node["process_id"] for node in nodes}
        self._originals = set(self._running)

    def _start_with_tls(self, port: int) -> None:
        self.endpoints = [f"127.0.0.1:{port + n * _NODE_DISTANCE}" for n in range(self._nodes)]
        folders = f"--dir={self.directory}", f"--data={self.directory / 'data'}"
        self.run("cluster", "init", "--tls", *folders, *self.endpoints)
        for node in range(1, self._nodes + 1):
            self._serve(node, *(["--bootstrap"] if self._nodes == 1 else []))
        for node in self._running:
            self._wait_for_bucket(node, "default")

    def _serve(self, node: int, *flags: str) -> None:
        name = "cartwheel.toml" if self._has_tls else "config.toml"
        config = self.directory / f"node-{node}" / name
        arguments = ["serve", f"--config={config}", "--stop-on-stdin-close", *flags]
        self._running[node] = self._spawn(arguments, f"node-{node}/log").pid

    def _spawn(self, arguments: list[str], log: str) -> "subprocess.Popen[bytes]":
        with open(self.directory / log, "ab") as errors:
            child = subprocess.Popen(
                [self.program, *arguments, *self._settings],
                env=_environment(),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
            )
        self._children.append(child)
        return child

    def _exists(self, process: int) -> bool:
        # A child exists until its parent has polled it.
        for child in self._children:
            child.poll()
        try:
            os.kill(process, 0)
        except ProcessLookupError:
            return False
        return True

    def _first_line(self, dev: "subprocess.Popen[bytes]") -> bytes:
        assert dev.stdout is not None
        line = dev.stdout.readline() if select.select([dev.stdout], [], [], _PATIENCE)[0] else b""
        if not line:
            log = (self.directory / "dev.log").read_text()
            raise RuntimeError(f"`cartwheel dev` did not start:\n{log}")
        return line

    def _wait_for_bucket(self, node: int, name: str) -> None:
        deadline = time.monotonic() + _PATIENCE
        endpoint = f"--endpoint={self.endpoints[node - 1]}"
        while time.monotonic() < deadline:
            with contextlib.suppress(RuntimeError):
                if json.dumps(name) in self.run("bucket", "list", "-o", "json", endpoint):
                    return
            time.sleep(0.05)
        raise TimeoutError(f"node {node} does not serve the bucket {name}")
