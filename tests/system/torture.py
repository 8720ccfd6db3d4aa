"""The faults, histories and command line that torture-registers and torture-redis share."""

import json
import multiprocessing
import os
import random
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time
from argparse import ArgumentParser, Namespace
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

from cartwheel_client.testing import LocalCluster
from driver.cluster import positive, program
from driver.processes import DATA, LIBC, PR_SET_PDEATHSIG, Process, require
from driver.results import note

# The checker's search doubles with each write of unknown outcome.
UNKNOWN_MAX, CALLS_MAX = 7, 2000
PATIENCE = 120

FORK = multiprocessing.get_context("fork")
stop = FORK.Event()
violations: list[str] = []


def expect(holds: object, violation: str) -> None:
    if not holds:
        violations.append(violation)
        note(f"VIOLATION: {violation}")


def in_threads(work: Callable[[Any], Any], items: list[Any]) -> list[Any]:
    with ThreadPoolExecutor(len(items)) as threads:
        return list(threads.map(work, items))


def now() -> tuple[int, int]:
    return divmod(time.monotonic_ns(), 10**9)


def tally(names: Iterable[str]) -> str:
    return ", ".join(f"{count} {name}" for name, count in Counter(names).most_common()) or "none"


def record_calls(new_register: Callable[[], Any], clients: list[Any], last_clients: Iterable[Any]) -> list[Any]:
    """Calls until `stop` is set. Each of the last clients then reads and increments every key."""
    registers = [new_register() for _ in range(40)]
    hot = registers[:4]

    def work(client: Any) -> None:
        while not stop.wait(random.uniform(0, 0.01)):
            slot = random.randrange(len(hot))
            # A hot key is overwritten before a loss shows, so some calls go to keys that rest during whole faults.
            register = hot[slot] if random.random() < 0.97 else random.choice(registers)
            if register.unknown < UNKNOWN_MAX and len(register.calls) < CALLS_MAX:
                register.call(client, *register.choose())
            elif register is hot[slot]:
                hot[slot] = fresh = new_register()
                registers.append(fresh)

    in_threads(work, clients)
    for client in last_clients:
        for register in registers:
            for does in ("Get", {"Add": [1, None]}):
                require(f"the key {register.key} is served again", partial(register.call, client, does), 15)
    return [call for register in registers for call in register.calls]


def check_history(calls: list[Any], checker: Path, directory: Path) -> None:
    def check(name: str, calls: list[Any]) -> subprocess.CompletedProcess[str]:
        lines = "".join(json.dumps(call) + "\n" for call in calls)
        (directory / f"{name}.jsonl").write_text(lines)
        return subprocess.run([checker], input=lines, capture_output=True, text=True, timeout=10 * PATIENCE)

    served = [call for call in calls if "error" not in call]
    results = (call["told"] for call in served)
    note(f"history: {tally(told if isinstance(told, str) else next(iter(told)) for told in results)}")
    note(f"history: errors: {tally(call['error'] for call in calls if 'error' in call)}")
    verdict = check("history", calls)
    note(f"history: {(verdict.stdout + verdict.stderr).strip()}")
    expect(verdict.returncode == 0, "the checker refuses the history")
    # The last calls of a key are a get and an increment, so this repeat of the get is stale by one write.
    read = next(call for call in reversed(served) if call["does"] == "Get")
    own = [call for call in calls if call["key"] == read["key"]]
    refusal = check("tampered", [*own, read | {"asked": now(), "ended": now()}]).stderr
    is_red = "not linearizable" in refusal and "no verdict" not in refusal
    note(f"history: with one stale read added, the checker is {'red' if is_red else 'not red'}")
    expect(is_red, "the checker misses a stale read")


class Faults:
    """Node 1 is never killed, since `cartwheel dev` would end with its last node. Cuts spare the links of node 4."""

    def __init__(self, cluster: LocalCluster) -> None:
        self.cluster, self.directory = cluster, cluster.directory
        source = Path(__file__).with_name("machine.c")
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", self.directory / "machine.so", source], check=True)
        for node in (2, 3):
            (self.directory / f"machine-{node}").write_bytes(bytes(16))
        # Only a restart loads the library.
        with self.down(2, 3):
            pass

    @contextmanager
    def down(self, *nodes: int) -> Iterator[None]:
        for node in nodes:
            self.cluster.kill(node)
        time.sleep(0.5)
        yield
        for node in nodes:
            library, machine = str(self.directory / "machine.so"), str(self.directory / f"machine-{node}")
            with patch.dict(os.environ, LD_PRELOAD=library, SYSTEM_TEST_MACHINE=machine):
                self.cluster.restart(node)

    def is_whole(self) -> bool:
        with suppress(RuntimeError):
            return all(each["status"] and not each["status"]["rebuild"] for each in ask(self.cluster, "status"))
        return False

    def epoch(self) -> int:
        return ask(self.cluster, "cluster", "status")["view"]["epoch"]

    def kill(self) -> None:
        with self.down(*random.choice([[2], [3], [2, 3]])):
            linger()

    def pause(self) -> None:
        with self.cluster.paused(random.randint(1, 3)):
            linger()

    def cut(self) -> None:
        with self.cluster.cut(random.randint(1, 3)):
            linger()

    def cut_one_way(self) -> None:
        (self.directory / "cut").write_text("{}>{}".format(*random.sample([1, 2, 3], 2)))
        linger()
        (self.directory / "cut").unlink()

    def wipe(self) -> None:
        require("the last rebuild has ended", self.is_whole, PATIENCE)
        with self.down(node := random.randint(2, 3)):
            shutil.rmtree(self.directory / f"node-{node}/data")

    def wrong_clock(self) -> None:
        with (self.directory / f"machine-{random.randint(2, 3)}").open("r+b") as file:
            os.pwrite(file.fileno(), struct.pack("q", random.choice([-3600, -5, -1, 1, 5, 3600])), 0)
            linger()
            random.choice([self.pause, self.cut])()
            os.pwrite(file.fileno(), bytes(8), 0)

    def inject(self, seconds: float) -> None:
        """Each kind of fault comes at least once."""
        kinds = [self.kill, self.pause, self.cut, self.cut_one_way, self.wipe, self.wrong_clock]
        end, done = time.monotonic() + seconds, []
        while time.monotonic() < end:
            for fault in random.sample(kinds, len(kinds)):
                with (self.directory / "faults.log").open("a") as log:
                    print(f"{time.monotonic():.3f} {time.strftime('%T')} {fault.__name__}", file=log)
                fault()
                done.append(fault.__name__)
                time.sleep(random.uniform(0, 1.5))
        note(f"faults: {tally(done)}")
        require("all nodes serve", self.is_whole, PATIENCE)

    def run(self, seconds: int) -> None:
        self.inject(seconds / 2)
        command = [self.cluster.program, "dev", "add", "--data", self.directory]
        before = self.epoch()
        with Process(command, self.directory / "join.log") as join:
            require("the join begins", lambda: self.epoch() > before or join.check(), PATIENCE)
            note("faults: node 4 joins")
            self.inject(seconds / 2)
            join.finish(PATIENCE)


def linger() -> None:
    time.sleep(random.uniform(0.3, 2.5))


def ask(cluster: LocalCluster, *words: str) -> Any:
    return json.loads(cluster.run(*words, "-o", "json"))


def die_with_parent() -> None:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def arguments(description: str) -> ArgumentParser:
    parser = ArgumentParser(description=description)
    add = parser.add_argument
    add("program", metavar="PROGRAM", type=program, help="cartwheel")
    add("checker", metavar="CHECKER", type=program, help="the simulator's program `linearizable`")
    add("--seconds", type=positive, default=120, metavar="N", help="least length of the load (default: 120)")
    add("--directory", type=Path, default=DATA, help="where the stores are (default: data/)")
    return parser


@contextmanager
def running(options: Namespace, cuttable: bool = True) -> Iterator[LocalCluster]:
    """A cluster whose files stay after a violation."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    os.environ["CARTWHEEL"] = str(options.program)
    options.directory.mkdir(parents=True, exist_ok=True)
    directory = tempfile.mkdtemp(prefix="torture.", dir=options.directory)
    note(f"logs: {directory}")
    with LocalCluster(directory, cuttable=cuttable) as cluster:
        yield cluster
    if violations:
        sys.exit(1)
    shutil.rmtree(directory)
    note("no violation")
