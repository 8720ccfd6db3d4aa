"""How fast one or two builds move data: in a backup, a restore, a join and a rebuild.

The steps run in this order on one cluster, which each join enlarges:

  backup   a backup to a directory, and its restore into a new cluster
  join     a join of the idle cluster, and the cleanup after it
  loaded   a join beside 1000 requests a second
  rebuild  a rebuild beside 1000 requests a second

MB are those of keys and values. CPU is that of all servers, client requests included.
The clients' p99 is the median of the p99 of each second.
"""

from driver import moves
from driver.clients import Data
from driver.cluster import Cluster, running
from driver.loads import Meter
from driver.moves import Move, moved
from driver.processes import scratch
from driver.results import note
from driver.rounds import Figures, Turn, report
from driver.subject import Option, Run, Subject, some_of

STEPS = ("backup", "join", "loaded", "rebuild")
SETTLE_SECONDS = 180


class Series:
    """The steps of one build."""

    def __init__(self, run: Run, cluster: Cluster, outcomes: dict[Turn, list[Figures]]) -> None:
        self.options = run.options
        self.cluster = cluster
        self.outcomes = outcomes
        self.data = Data(run.options.megabytes, run.options.value_bytes)
        self.last_move: Move | None = None

    def add(self, load: str, figures: Figures) -> None:
        self.outcomes[load, self.cluster.build.name] = [figures]
        note(f"{self.cluster.build.name}, {load}: {figures['MB/s']:.1f} MB/s")

    def copy(self, cluster: Cluster, *words: object) -> Figures:
        """A backup or a restore. The CPU of the command counts too, since the data passes through it."""
        for node in cluster.nodes.values():
            node.reset_peak_memory()
        meter = Meter(cluster)
        with cluster.spawn(str(words[0]), *words) as process:
            command_cpu, command_memory = process.finish(self.options.timeout)
        figures = moved(self.data.size, meter.seconds(), meter.cpu_seconds() + command_cpu)
        node_memory = max(node.peak_memory() for node in cluster.nodes.values())
        return figures | {"peak MiB of the command": command_memory >> 20, "of a node": node_memory >> 20}

    def backup(self) -> None:
        with scratch(self.cluster.directory, "backup") as directory:
            self.add("backup", self.copy(self.cluster, "backup", "create", directory / "backup"))
            with running(self.cluster.build, directory) as empty:
                restored = self.copy(empty, "restore", directory / "backup")
                self.data.probe(empty)
                self.add("restore", restored)

    def join(self) -> None:
        node = self.cluster.stage_new_node()
        stored = moves.founders_bytes(self.cluster)
        self.last_move = Move.join(self.cluster, self.data, node)
        # Later steps wait for the end of this join anyway, so a window would save no time.
        window = self.options.window if self.options.steps[-1] == "join" else self.options.timeout
        figures = self.last_move.measure(window, self.options.timeout)
        self.add("join of an idle cluster", figures)
        if not self.last_move.is_window:
            self.add("cleanup after it", moves.drop(self.cluster, stored, figures["MB"] * 1e6))

    def beside_clients(self, is_join: bool) -> None:
        node = self.cluster.stage_new_node() if is_join else max(self.cluster.nodes)
        begin = Move.join if is_join else Move.rebuild
        self.last_move, figures = moves.beside_clients(
            self.cluster, self.data, node, begin, self.options.window, self.options.timeout
        )
        self.add(f"{'join' if is_join else 'rebuild'} beside 1000 requests/s", figures)

    def all_steps(self) -> None:
        # A thousand keys a second is far below any working cluster.
        self.data.fill(self.cluster, self.options.timeout + self.data.keys / 1000)
        self.cluster.repair(self.options.timeout)
        for step in self.options.steps:
            # A transfer may have outlasted its window.
            if self.last_move:
                self.last_move.finish(self.options.timeout)
            if not self.cluster.settle(SETTLE_SECONDS):
                note(f"the nodes are NOT IDLE before the step {step}")
            if step == "backup":
                self.backup()
            elif step == "join":
                self.join()
            else:
                self.beside_clients(is_join=step == "loaded")


def transfers(run: Run) -> None:
    outcomes: dict[Turn, list[Figures]] = {}
    try:
        for build in run.builds():
            with running(build, run.directory) as cluster:
                Series(run, cluster, outcomes).all_steps()
    finally:
        # A run that fails or is interrupted keeps the figures that it has.
        loads = [load for load, _ in outcomes]
        report({turn: outcomes[turn] for turn in sorted(outcomes, key=lambda turn: loads.index(turn[0]))})


SUBJECT = Subject(
    [transfers],
    [
        Option("steps", ",".join(STEPS), "some of the steps", some_of(STEPS)),
        Option("megabytes", 1000, "keys and values on each of three nodes"),
        Option("value-bytes", 1000, "size of a value"),
        Option("window", 20, "seconds after which a transfer is judged by its records so far"),
        Option("timeout", 180, "seconds for a backup, or for a join that later steps wait for"),
    ],
    takes_old_build=True,
)
