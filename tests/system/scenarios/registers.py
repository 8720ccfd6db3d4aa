"""Registers, locks and bounded counters under kills, pauses, partitions, wiped disks, wrong clocks and a join."""

import fcntl
import json
import os
import random
import secrets
import struct
import subprocess
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from cartwheel_client import TEXT, BoundExceeded, Bucket, Client, ConditionFailed, Error
from cartwheel_client._core import messages
from driver.cluster import positive, program
from driver.processes import Failure, Process
from driver.results import note

from background import in_processes, in_threads
from faults.schedules import inject_around_join
from nodes import Nodes, founded
from traffic.register_calls import record_calls, stop
from validation.history import check_history, now, tally
from validation.violations import expect, until

PATIENCE = 120
BUCKET = "registers"
HOLDERS, LEASE, HOLDER_PAUSE = 16, 1, 3
CALLERS, LIMIT = 30, 10


def connect(endpoints: list[str], **options: Any) -> Bucket[str]:
    return Client(endpoints, **options).bucket(BUCKET, TEXT)


def mixed_clients(endpoints: list[str]) -> list[Bucket[str]]:
    """Clients that stay on either side of a cut, and clients whose retries race with their earlier attempts."""
    loyal = [connect([endpoint], timeout=1) for endpoint in endpoints]
    return loyal + [connect(endpoints, timeout=2, attempt_timeout=seconds) for seconds in (0.02, 0.05, 0.3)]


@dataclass
class Register:
    """A key, with what the clients have last seen of it. Calls are the JSON of the simulator's `RegisterCall`."""

    key: str = field(default_factory=lambda: secrets.token_hex(6))
    calls: list[Any] = field(default_factory=list)
    unknown: int = 0
    version: int = 0
    value: str = "0"

    def choose(self) -> tuple[Any, Any]:
        put, add = {"Put": [str(secrets.randbits(60)), None]}, {"Add": [1, random.choice([None, int(self.value) + 1])]}
        does = random.choice(["Get", "Get", "Get", put, put, put, add, add, "Delete"])
        conditions = ["Anything", {"Version": 0}, {"Version": self.version}, {"Value": self.value}]
        return does, random.choice(conditions) if does in (put, "Delete") else "Anything"

    def send(self, bucket: Bucket[str], does: Any, condition: dict[str, Any]) -> Any:
        match does:
            case "Get":
                found = bucket.get(self.key)
                self.version, self.value = found.version, found.value() or "0"
                return {"Found": [found.version, found.value()]}
            case {"Put": [value, _]}:
                return {"Written": [bucket.put(self.key, value, **condition).version, None]}
            case {"Add": [delta, bound]}:
                # `Counter.add` drops the version, which the checker needs.
                operation = {"Increment": delta} if bound is None else {"IncrementWithin": (delta, bound)}
                reply = bucket._run(bucket._operations._apply(self.key, operation, lambda reply: reply, {}))
                return {"Written": [messages.written(reply).version, messages.total(reply)]}
        return {"Written": [bucket.delete(self.key, **condition).version, None]}

    def call(self, bucket: Bucket[str], does: Any, expects: Any = "Anything") -> bool:
        """Whether the call has got a verdict."""
        condition = {} if expects == "Anything" else {f"if_{name.lower()}": it for name, it in expects.items()}
        call = {"key": self.key, "does": does, "expects": expects, "asked": now()}
        try:
            told = self.send(bucket, does, condition)
        except ConditionFailed as error:
            told = {"Found": [error.version, error.value]}
        except BoundExceeded as error:
            told = {"AtBound": error.total}
        except Error as error:
            told = "Unknown" if error.outcome_is_unknown else "Refused"
            call["error"] = name_of(error)
            self.unknown += error.outcome_is_unknown
        self.calls.append(call | {"told": told, "ended": now()})
        return "error" not in call


def name_of(error: Error) -> str:
    return type(error).__name__ + (f"/{error.refusal.name}" if error.refusal else "")


def record_history(endpoints: list[str]) -> list[Any]:
    return record_calls(Register, mixed_clients(endpoints) * 2, (connect([endpoint]) for endpoint in endpoints))


def guarded(path: Path, token: int, new_total: int | None = None) -> int | None:
    """Reads or writes the total in a file; `None` if the file has seen a higher token."""
    with path.open("r+b", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        highest, total = struct.unpack("QQ", file.read())
        if token < highest:
            return None
        os.pwrite(file.fileno(), struct.pack("QQ", token, new_total or total), 0)
        return total


def hold_locks(endpoints: list[str], path: Path) -> list[tuple[int, float, float, str]]:
    """The token, the two times around the acquisition, and the result of each turn."""
    bucket, turns = connect(endpoints, attempt_timeout=0.3), []
    while not stop.wait(random.uniform(0, 0.2)):
        asked = time.monotonic()
        with suppress(Error), bucket.lock("file", lease=LEASE, wait=0.02) as lock:
            granted, total = time.monotonic(), guarded(path, lock.token)
            if total is not None and total % 50 == 5 and random.random() < 0.6:
                subprocess.run(["sh", "-c", f"kill -STOP $PPID; sleep {HOLDER_PAUSE}; kill -CONT $PPID"], check=True)
            time.sleep(0.005)
            is_added = total is not None and guarded(path, lock.token, total + 1) is not None
            turns.append((lock.token, asked, granted, "added" if is_added else "usurped" if lock.is_held else "stale"))
    return turns


def check_locks(turns: list[tuple[int, float, float, str]], path: Path) -> None:
    results, (_, total) = Counter(turn[3] for turn in turns), struct.unpack("QQ", path.read_bytes())
    note(f"locks: {len(turns)} held, {results['added']} added, total {total}, {results['stale']} stale tokens refused")
    expect(total == results["added"], "the file has lost an update")
    expect(results["stale"], "no stale token has reached the file, so the run proves too little")
    expect(not results["usurped"], f"the lock was granted within another lease {results['usurped']} times")
    expect(len({turn[0] for turn in turns}) == len(turns), "two holders have the same token")
    last_asked = 0.0
    for token, asked, granted, _ in sorted(turns):
        expect(granted > last_asked, f"a later holder has a token below {token}")
        last_asked = max(last_asked, asked)


def race_for_limits(endpoints: list[str]) -> list[list[int | str]]:
    def enter(bucket: Bucket[str]) -> int | str:
        try:
            return bucket.counter(f"limit-{len(rounds)}").add(bound=LIMIT)
        except Error as error:
            return "full" if isinstance(error, BoundExceeded) else "unknown" if error.outcome_is_unknown else "refused"

    buckets, rounds = mixed_clients(endpoints), []
    while not stop.wait(0.1):
        rounds.append(in_threads(enter, random.choices(buckets, k=CALLERS)))
    return rounds


def check_limits(rounds: list[list[int | str]]) -> None:
    places = set(range(1, LIMIT + 1))
    for number, verdicts in enumerate(rounds):
        totals = [verdict for verdict in verdicts if isinstance(verdict, int)]
        expect(len(places.intersection(totals)) == len(totals), f"limit-{number} has admitted too many: {verdicts}")
        taken = LIMIT if "full" in verdicts else max(totals, default=0)
        expect(len(totals) + verdicts.count("unknown") >= taken, f"limit-{number} has admitted too few: {verdicts}")
    exact = sum("full" in verdicts and "unknown" not in verdicts for verdicts in rounds)
    note(f"limits: {len(rounds)} rounds of {CALLERS} callers, of which {exact} had to admit exactly {LIMIT}")
    expect(exact, "no round has had known outcomes, so the run proves too little")


def torture(cluster: Nodes, options: Namespace) -> None:
    file = cluster.directory / "guarded"
    file.write_bytes(bytes(16))
    with in_processes(HOLDERS + 2) as pool:
        history = pool.apply_async(record_history, [cluster.running_endpoints()])
        limits = pool.apply_async(race_for_limits, [cluster.running_endpoints()])
        holders = [pool.apply_async(hold_locks, [cluster.running_endpoints(), file]) for _ in range(HOLDERS)]
        try:
            inject_around_join(cluster, options.seconds)
        except Failure as failure:
            expect(False, str(failure))
        stop.set()
        check_locks([turn for holder in holders for turn in holder.get(PATIENCE)], file)
        check_limits(limits.get(PATIENCE))
        check_history(history.get(PATIENCE), options.checker, cluster.directory)


def overload(cluster: Nodes, options: Namespace) -> None:
    def increment(endpoint: str) -> None:
        # A retry would hide a failure.
        counter = connect([endpoint], retries=0, attempt_timeout=5).counter("hot")
        while time.monotonic() < end:
            try:
                totals.append(counter.add())
            except Error as error:
                errors.append(name_of(error))

    totals, errors, end = [], [], time.monotonic() + options.seconds
    load = f"bench --bucket={BUCKET} --keep --keys=3000 --connections=6 --depth=64 --seconds={options.seconds} -o json"
    with ExitStack() as stack:
        for _ in range(2 * len(os.sched_getaffinity(0))):
            stack.enter_context(Process(["sh", "-c", "while :; do :; done"], cluster.directory / "hogs.log"))
        command = [options.program, *load.split(), "--endpoint", cluster.endpoints()]
        bench = stack.enter_context(Process(command, cluster.directory / "bench.log"))
        in_threads(increment, cluster.running_endpoints() * 17)
        bench.finish(PATIENCE)
    report = json.loads(bench.log.read_text().splitlines()[-1])
    note(f"hot key: {len(totals)} increments, errors: {tally(errors)}")
    note(f"distinct keys: {report['operations']} requests, {report['errors']} errors, slowest {report['max_ms']} ms")
    for member in cluster.ask("counters"):
        note(f"node {member['node']}: {member['coordinators']['consensus']}")
    expect(not errors and not report["errors"], "requests have failed")
    expect(errors or sorted(totals) == list(range(1, len(totals) + 1)), "an increment is lost or doubled")


def arguments(add: Callable[..., object]) -> None:
    add("checker", metavar="CHECKER", type=program, help="the simulator's program `linearizable`")
    add("--seconds", type=positive, default=120, help="least length of the load")
    add("--overload", action="store_true", help="no faults, but overloaded cores: no request may fail")


def run(options: Namespace) -> None:
    with founded(options, 3) as cluster:
        cluster.run("bucket", "create", BUCKET, "--linearizable")
        for endpoint in cluster.running_endpoints():
            until(partial(connect([endpoint]).get, "any"), PATIENCE)
        (overload if options.overload else torture)(cluster, options)
