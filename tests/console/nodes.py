"""Clusters of real processes on loopback."""

import contextlib
import os
import random
import signal
import socket
import ssl
import subprocess
import time
import urllib.request
from pathlib import Path

PROGRAM = Path(os.environ.get("CARTWHEEL") or Path(__file__).parents[2] / "target/debug/cartwheel").resolve()
DEADLINE_SECONDS = 60
# Below the ephemeral ports, so that no outgoing connection takes the port of a node while the node is down.
PORTS = range(17000, 17500, 4)
# The developer's own settings must not reach the nodes or the commands.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("CARTWHEEL")}


def is_free(port):
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("127.0.0.1", port))
        return True
    return False


def free_ports(count):
    """Client ports, each followed by two free ports for the bridge and for HTTP."""
    candidates = (port for port in random.sample(PORTS, len(PORTS)) if all(map(is_free, range(port, port + 3))))
    return [next(candidates) for _ in range(count)]


def wait_until(is_done, what):
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.1)


class Cluster:
    """Nodes with the ids 1 to `size`, made by `cluster init`."""

    def __init__(self, directory, size, has_tls):
        self.directory = directory
        self.has_tls = has_tls
        self.ports = dict(enumerate(free_ports(size), start=1))
        self.processes = {}
        self.addresses = [f"127.0.0.1:{port}" for port in self.ports.values()]
        flags = ["--tls", "--data", directory / "data"] if has_tls else []
        init = [PROGRAM, "cluster", "init", *flags, "--dir", directory, *self.addresses]
        subprocess.run(init, env=ENVIRONMENT, check=True, timeout=DEADLINE_SECONDS)

    @contextlib.contextmanager
    def running(self):
        try:
            for node in self.ports:
                self.start(node)
            self.wait_until_healthy()
            yield self
        finally:
            for node in list(self.processes):
                self.kill(node)

    def start(self, node):
        configuration = f"node-{node}/cartwheel.toml" if self.has_tls else f"node-{node}.toml"
        flags = ["--bootstrap"] if len(self.ports) == 1 else []
        with open(self.directory / f"node-{node}.log", "ab") as log:
            self.processes[node] = subprocess.Popen(
                [PROGRAM, "serve", "--config", configuration, "--stop-on-stdin-close", *flags],
                # The pipe closes even if the test is killed, so no node outlives it.
                stdin=subprocess.PIPE,
                cwd=self.directory,
                # A small reserve, since a nearly full disk would make the verdict "degraded".
                env=ENVIRONMENT | {"CARTWHEEL_NODE__SHARDS": "1", "CARTWHEEL_STORAGE__RESERVE_BYTES": "1000000"},
                stdout=log,
                stderr=log,
            )

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.communicate()

    @contextlib.contextmanager
    def killed(self, node):
        self.kill(node)
        try:
            yield
        finally:
            self.start(node)
            self.wait_until_healthy()

    @contextlib.contextmanager
    def frozen(self, node):
        self.processes[node].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.processes[node].send_signal(signal.SIGCONT)
            self.wait_until_healthy()

    def url(self, node=1):
        return f"{'https' if self.has_tls else 'http'}://127.0.0.1:{self.ports[node] + 2}"

    def attempt(self, *arguments, stdin=""):
        """Runs a command as the administrator, through node 1."""
        login = {"CARTWHEEL_TLS": str(self.directory / "admin")} if self.has_tls else {}
        return subprocess.run(
            [PROGRAM, *arguments],
            env=ENVIRONMENT | login | {"CARTWHEEL_ENDPOINTS": self.addresses[0]},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=DEADLINE_SECONDS,
            check=False,
        )

    def run(self, *arguments, stdin=""):
        result = self.attempt(*arguments, stdin=stdin)
        assert result.returncode == 0, f"{arguments}: {result.stderr}"
        return result.stdout

    def is_ready(self, node):
        assert self.processes[node].poll() is None, (self.directory / f"node-{node}.log").read_text()
        trust = ssl.create_default_context(cafile=self.directory / "ca/ca.crt") if self.has_tls else None
        direct = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust)
        )
        with contextlib.suppress(OSError), direct.open(f"{self.url(node)}/health/ready", timeout=5):
            return True
        return False

    def wait_until_healthy(self):
        wait_until(lambda: all(map(self.is_ready, self.ports)), "all nodes are ready")
        wait_until(lambda: self.attempt("health").returncode == 0, "the cluster is healthy")
