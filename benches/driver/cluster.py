"""A cluster of real processes, for the benchmarks and for the tests that choose each node's program or machine."""

import json
import os
import re
import secrets
import shutil
import subprocess
import time
from argparse import ArgumentTypeError
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from .processes import Failure, Process, environment, free_ports, poll, require, scratch

PARTITIONS = 256
MEMORY_BUDGET = 2 << 30
START_SECONDS = 60
STOP_SECONDS = 120
# An idle node takes about a hundredth of a core; a flush or a compaction takes far more.
IDLE_CORES_PER_NODE = 0.04
IDLE_SECONDS = 1.5


@dataclass(frozen=True)
class Build:
    name: str
    program: Path
    settings: tuple[str, ...] = ()

    def cluster_version(self) -> int:
        """The newest cluster version that the program speaks."""
        asked = subprocess.run([self.program, "--version"], capture_output=True, text=True, timeout=30)
        found = re.search(r"cluster versions \d+ to (\d+)", asked.stdout)
        return int(found[1]) if found else 1


def program(text: str) -> Path:
    if not (os.path.isfile(text) and os.access(text, os.X_OK)):
        raise ArgumentTypeError(f"{text} is no program")
    return Path(text).resolve()


def positive(text: str) -> int:
    if int(text) <= 0:
        raise ArgumentTypeError(f"{text} is not above 0")
    return int(text)


class Cluster:
    """Nodes on loopback, numbered from 1, which are killed at the end of a `with` block.

    Nodes and commands run in `directory`. A subclass may override `address`, `bridge`, `data`, `config` and `wrapper`.
    """

    def __init__(self, build: Build, directory: Path, size: int, has_tls: bool = False) -> None:
        self.build = build
        self.directory = directory.resolve()
        self.has_tls = has_tls
        self.id = secrets.token_hex(16)
        self.founding_version = build.cluster_version()
        self.ports = dict(enumerate(free_ports(size), 1))
        self.founders = list(self.ports)
        self.nodes: dict[int, Process] = {}
        self.variables = environment(CARTWHEEL_ENDPOINTS=self.endpoints())
        self.directory.mkdir(exist_ok=True)
        if has_tls:
            self.run("cert", "ca")
            self.run("cert", "client", "admin")
            for node in self.founders:
                self.run("cert", "node", node, "127.0.0.1")
            self.variables["CARTWHEEL_TLS"] = str(self.directory / "admin")

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.nodes.values():
            process.kill()

    def address(self, node: int) -> str:
        return f"127.0.0.1:{self.ports[node]}"

    def bridge(self, node: int) -> str:
        return f"127.0.0.1:{self.ports[node] + 1}"

    def endpoints(self, without: int | None = None) -> str:
        return ",".join(self.address(node) for node in self.founders if node != without)

    def data(self, node: int) -> Path:
        return self.directory / f"data-{node}"

    def addresses(self, node: int) -> str:
        """A node's addresses, as the fields of a TOML table."""
        return f'client = "{self.address(node)}", bridge = "{self.bridge(node)}"'

    def members(self) -> str:
        """The founders, as the items of a TOML array."""
        return ", ".join(f"{{ id = {node}, {self.addresses(node)} }}" for node in self.founders)

    def config(self, node: int) -> str:
        """The text of a node's configuration file, which the settings of the build override."""
        # Release 1.0 refuses the setting.
        version = f", founding_version = {self.founding_version}" if self.founding_version > 1 else ""
        lines = [
            f'node = {{ id = {node}, data_dir = "{self.data(node).name}", shards = 1, {self.addresses(node)} }}',
            f'memory = {{ budget = "{MEMORY_BUDGET >> 20}MiB" }}',
            f'cluster = {{ id = "{self.id}", secret = "{self.id}", members = [{self.members()}]{version} }}',
        ]
        if self.has_tls:
            for setting, file in (("ca", "ca.crt"), ("certificate", "node.crt"), ("key", "node.key")):
                lines.append(f'tls.{setting} = "node-{node}/{file}"')
        return "\n".join(lines)

    def wrapper(self, node: int) -> list[str]:
        """A command that runs the rest of its arguments, such as `env`."""
        return []

    def run(self, *words: object, limit: float = 60, stdin: str = "") -> str:
        """The output of a command for this cluster."""
        command = [str(word) for word in words]
        try:
            done = subprocess.run(
                [self.build.program, *command],
                env=self.variables,
                cwd=self.directory,
                input=stdin,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=limit,
            )
        except subprocess.TimeoutExpired:
            raise Failure(f"`{' '.join(command)}` has not ended within {limit:g} s") from None
        if done.returncode:
            raise Failure(f"`{' '.join(command)}` has failed: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    def ask(self, *words: object, limit: float = 60) -> Any:
        return json.loads(self.run(*words, "-o", "json", limit=limit))

    def bench(self, load: str, seconds: int, *flags: object) -> Any:
        """The report of `bench` for a load such as "put 6 64": workload, connections, depth. "cpu" is that of all."""
        workload, connections, depth = load.split()
        words = [f"--workload={workload}", f"--connections={connections}", f"--depth={depth}", f"--seconds={seconds}"]
        # The deletion of the keys would count as the cost of this run or of the next.
        report = self.ask("bench", *words, "--timeout=60000", "--keep", *flags, limit=seconds + 3600)
        if report["server_cpu_us_per_op"] is None:
            raise Failure(f"no CPU time of {self.build.program}: a node has stopped, or no operation has succeeded")
        return report | {"cpu": report["server_cpu_us_per_op"] + report["client_cpu_us_per_op"]}

    def spawn(self, name: str, *words: object, **options: Any) -> Process:
        return Process([self.build.program, *words], self.directory / f"{name}.log", env=self.variables, **options)

    def found(self) -> None:
        for node in self.founders:
            self.start(node)
        require("the cluster serves", self.is_serving, START_SECONDS)

    def start(self, node: int, *settings: str) -> Process:
        """Starts a node with the current build, without waiting for it. The node ends with the calling thread."""
        config = self.directory / f"node-{node}.toml"
        config.write_text(self.config(node))
        command = [*self.wrapper(node), self.build.program, "serve", "--config", config]
        command += [f"--set={setting}" for setting in (*self.build.settings, *settings)]
        if self.founders == [node] and not self.data(node).exists():
            command.append("--bootstrap")
        self.nodes[node] = Process(command, self.directory / f"node-{node}.log", cwd=self.directory)
        return self.nodes[node]

    def start_in_vain(self, node: int) -> tuple[int, str]:
        """Starts a node that must exit by itself, and returns its exit code and its output."""
        log = self.directory / f"node-{node}.log"
        earlier = log.stat().st_size if log.exists() else 0
        self.start(node)
        with self.nodes.pop(node) as process:
            require(f"node {node} exits", lambda: process.child.poll() is not None, START_SECONDS)
        return process.child.returncode, log.read_bytes()[earlier:].decode(errors="replace")

    def stop(self, node: int) -> None:
        """Sends SIGTERM, and waits until the node has drained and exited without an error."""
        self.nodes[node].check()
        with self.nodes.pop(node) as process:
            process.child.terminate()
            process.finish(STOP_SECONDS)

    def kill(self, node: int) -> None:
        """Crashes a node. Fails if the node has already exited with an error."""
        process = self.nodes.pop(node)
        if process.child.poll():
            raise process.failure()
        process.kill()

    def stage_new_node(self) -> int:
        """Starts a node that gets its share of the data with the next commit."""
        node = max(self.ports) + 1
        self.ports[node] = free_ports(1)[0]
        self.start(node)
        require(f"all know node {node}", lambda: self.all_know(node), START_SECONDS)
        self.run("cluster", "join", node)
        return node

    def wipe(self, node: int) -> None:
        self.kill(node)
        shutil.rmtree(self.data(node))

    def check(self) -> None:
        for process in self.nodes.values():
            process.check()

    def cpu_seconds(self) -> float:
        return sum(process.cpu_seconds() for process in self.nodes.values())

    def all_know(self, node: int) -> bool:
        """A command may reach any founder, and gossip takes a while to tell them all."""
        self.check()
        views = (self.ask("cluster", "status", "--endpoint", self.address(n)) for n in self.founders)
        return all(any(member["node"] == node and member["is_up"] for member in view["members"]) for view in views)

    def is_serving(self) -> bool:
        """Whether every node replies, and none rebuilds."""
        self.check()
        try:
            statuses = [member["status"] for member in self.ask("status")]
        except Failure:
            return False
        replied = [status for status in statuses if status and status["rebuild"] is None]
        return len(replied) == len(self.nodes)

    def active_version(self, node: int) -> int:
        """The cluster version that a node knows to be active."""
        return int(self.ask("cluster", "status", "--endpoint", self.address(node))["version"])

    def view(self) -> tuple[int, int]:
        """The epoch and the phase of the layout."""
        self.check()
        view = self.ask("cluster", "status")["view"]
        return view["epoch"], view["phase"]

    def repairs(self) -> dict[int, Any]:
        """The state of anti-entropy on each node that replies; the builds name its field apart."""
        members = self.ask("repair")["members"]
        replies = {each["node"]: each.get("reply") or each.get("repair") for each in members}
        return {node: reply for node, reply in replies.items() if reply}

    def jobs(self, kind: str) -> dict[int, Any]:
        replies = [member["reply"] for member in self.ask("jobs") if member["reply"]]
        return {reply["node"]: job for reply in replies for job in reply["jobs"] if job["kind"] == kind}

    def share(self, node: int) -> float:
        """The part of all keys that a node owns."""
        slices = self.repairs().get(node, {}).get("slices", [])
        return len({each["partition"] for each in slices if each["n"] == 3}) / PARTITIONS

    def repair(self, limit: float) -> None:
        """Waits until every node has all that its peers have now."""
        began = time.monotonic()

        def is_complete() -> bool:
            elapsed_ms = (time.monotonic() - began) * 1000
            peers = [peer for reply in self.repairs().values() for peer in reply["peers"]]
            ages = [peer["complete_ms"] for peer in peers]
            return bool(ages) and all(age is not None and age <= elapsed_ms for age in ages)

        self.run("repair", "now")
        require("repair is complete", is_complete, limit)

    def is_idle(self) -> bool:
        before = self.cpu_seconds()
        time.sleep(IDLE_SECONDS)
        return self.cpu_seconds() - before < IDLE_CORES_PER_NODE * len(self.nodes) * IDLE_SECONDS

    def owes_compaction(self) -> bool:
        """A node idles for 10 to 20 s before it compacts the slices that it has dropped."""
        return any(any(self.data(node).rglob("cartwheel.dropped-*")) for node in self.nodes)

    def compacts(self) -> bool:
        return any(any(self.data(node).rglob("cartwheel.compacting")) for node in self.nodes)

    def settle(self, limit: float) -> bool:
        """Whether flushes, compactions and cleanup have ended within `limit` seconds."""
        return poll(lambda: self.is_idle() and not self.owes_compaction(), limit, pause=0)


@contextmanager
def running(build: Build, parent: Path, has_tls: bool = False, size: int = 3) -> Iterator[Cluster]:
    """A new cluster of nodes with one shard each, which leaves neither processes nor files behind."""
    with scratch(parent, build.name) as directory, Cluster(build, directory, size, has_tls) as cluster:
        cluster.found()
        yield cluster


@contextmanager
def filling_machine(build: Build, parent: Path, size: int) -> Iterator[Cluster]:
    """Like `running`, with nodes that share all cores and half of the memory, as in `cartwheel dev`."""
    shards = min(max(len(os.sched_getaffinity(0)) // size, 1), 16)
    build = replace(build, settings=(f"node.shards={shards}", f"memory.budget={50 // size}%", *build.settings))
    with scratch(parent, build.name) as directory, Cluster(build, directory, size) as cluster:
        cluster.found()
        yield cluster
