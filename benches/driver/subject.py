"""A subject of `benches/compare`: its options, its parts, and the servers that a part starts."""

import shutil
from argparse import ArgumentParser, ArgumentTypeError, Namespace, RawDescriptionHelpFormatter
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from .cluster import START_SECONDS, Build, Cluster, filling_machine, positive, program, running
from .etcd import EtcdCluster
from .processes import DATA, Failure, require, scratch, session
from .results import note


@dataclass(frozen=True)
class Option:
    name: str
    default: object
    meaning: str
    parse: Callable[[str], object] = positive


ETCD = Option("etcd", "etcd", "the program of etcd, as a path or a name in PATH", str)


def some_of(names: Collection[str]) -> Callable[[str], list[str]]:
    """Parses names that are separated by commas, and returns them in the order of `names`."""

    def parse(text: str) -> list[str]:
        chosen = text.split(",")
        if not set(chosen) <= set(names):
            raise ArgumentTypeError(f"choose from {','.join(names)}")
        return [name for name in names if name in chosen]

    return parse


def tool(name: str) -> str:
    """The absolute path of a program that a part needs."""
    path = shutil.which(name)
    if path is None:
        raise Failure(f"{name} was not found: install it, or see --help")
    return str(Path(path).absolute())


@dataclass(frozen=True)
class Run:
    """The run of one part. Its directory and all that is on its stack end with it."""

    options: Namespace
    directory: Path
    stack: ExitStack

    def builds(self, *settings: str) -> list[Build]:
        """The program to measure, after the old one if there is any."""
        new = Build("new", self.options.program, settings)
        if self.options.old is None:
            return [new]
        return [Build("old", self.options.old, settings), new]

    def cluster(self, *settings: str, size: int = 3, has_tls: bool = False) -> Cluster:
        """Nodes of the program to measure, with one shard each."""
        return self.stack.enter_context(running(self.builds(*settings)[-1], self.directory, has_tls, size))

    def clusters(self, *settings: str) -> list[Cluster]:
        """Three nodes of each build, with one shard each."""
        return [self.stack.enter_context(running(build, self.directory)) for build in self.builds(*settings)]

    def filling_machine(self, *settings: str) -> Cluster:
        """Three nodes of the program to measure that use all cores, as the peers do."""
        return self.stack.enter_context(filling_machine(self.builds(*settings)[-1], self.directory, 3))

    def etcd(self) -> EtcdCluster:
        etcd = EtcdCluster(Path(tool(self.options.etcd)), self.directory, self.stack)
        require("etcd has a leader", etcd.has_leader, START_SECONDS)
        return etcd


@dataclass(frozen=True)
class Subject:
    """A part is a function whose name and docstring appear in the help.

    `rounds`, `seconds` and `keys` are the defaults of the common options; a subject has only those that it sets.
    """

    parts: Sequence[Callable[[Run], None]]
    options: Sequence[Option] = ()
    rounds: int | None = None
    seconds: int | None = None
    keys: int | None = None
    takes_old_build: bool = False

    def named_parts(self) -> dict[str, Callable[[Run], None]]:
        return {part.__name__.replace("_", "-"): part for part in self.parts}

    def parser(self, command: str, description: str) -> ArgumentParser:
        parser = ArgumentParser(command, description=description, formatter_class=RawDescriptionHelpFormatter)
        parts = self.named_parts()
        parser.set_defaults(old=None, only=list(parts))
        if self.takes_old_build:
            parser.add_argument("old", metavar="OLD", type=program, nargs="?", help="a cartwheel to compare with")
        parser.add_argument("program", metavar="PROGRAM", type=program, help="the cartwheel to measure")
        if len(parts) > 1:
            parser.epilog = "\n".join(["parts:", *(f"  {name:14}{part.__doc__}" for name, part in parts.items())])
            parser.add_argument("--only", type=some_of(parts), metavar="PART,…", help="default: all parts")
        common = [
            Option("rounds", self.rounds, "turns of each side"),
            Option("seconds", self.seconds, "length of each load"),
            Option("keys", self.keys, "keys that the loads use"),
            Option("directory", DATA, "where the stores are", Path),
        ]
        for option in [each for each in common if each.default] + list(self.options):
            meaning = f"{option.meaning} (default: %(default)s)" if option.default else option.meaning
            parser.add_argument(f"--{option.name}", type=option.parse, default=option.default, help=meaning)
        return parser

    def measure(self, options: Namespace) -> bool:
        """Whether all parts have succeeded. A failure costs only the figures of its part."""
        has_succeeded = True
        parts = self.named_parts()
        with session(options.directory) as parent:
            for name in options.only:
                note(f"\n## {name}\n")
                try:
                    with scratch(parent, name) as directory, ExitStack() as stack:
                        parts[name](Run(options, directory, stack))
                except (Failure, OSError) as failure:
                    note(f"FAILED {name}: {failure}")
                    has_succeeded = False
        return has_succeeded
