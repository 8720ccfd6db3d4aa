"""Load in the background that checks each reply."""

import random
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from threading import Event, Lock
from typing import Any

from cartwheel_client import Bucket, Client, Error
from driver.processes import Failure, poll

from background import in_background
from traffic import feed
from traffic.protocols import ERRORS, TIMEOUT, Http, Native, Redis
from traffic.tables import IndexedItems, Invocations, Table
from traffic.workloads import Counters, Elements, Ordered, Sequence, Session, Sloppy, Values, Workload

PATIENCE = 60


class Load:
    """Threads that count and log failed requests. A wrong reply ends its thread, and fails the `running` block."""

    def __init__(self, directory: Path) -> None:
        self.log = directory / "errors.log"
        self.failed: Counter[str] = Counter()
        self.violations: list[Exception] = []
        self.works: list[Callable[[Event], None]] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        try:
            with in_background(*(partial(self.guard, work) for work in self.works)):
                yield
        finally:
            self.raise_violation()

    def guard(self, work: Callable[[Event], None], stop: Event) -> None:
        try:
            work(stop)
        except Exception as violation:
            self.violations.append(violation)

    def raise_violation(self) -> None:
        if self.violations:
            raise self.violations[0]

    def attempt(self, name: str, work: Callable[[], None]) -> bool:
        try:
            work()
        except ERRORS as error:
            self.failed[name] += 1
            with self.log.open("a") as log:
                print(time.strftime("%T"), name, repr(error), file=log)
            return False
        return True


@dataclass
class Figures:
    """The steps of some time. A latency is the seconds from the time at which a step was due until its end."""

    latencies: list[float] = field(default_factory=list)
    failed: int = 0

    def __add__(self, later: "Figures") -> "Figures":
        return Figures(self.latencies + later.latencies, self.failed + later.failed)

    def __str__(self) -> str:
        return f"{len(self.latencies)} updates, p99 {self.p99_ms():.1f} ms, {self.failed} failed"

    def p99_ms(self) -> float:
        return 1000 * sorted(self.latencies)[len(self.latencies) * 99 // 100] if self.latencies else float("nan")


class SessionLoad(Load):
    """`rate` requests per second on one bucket, at fixed times, so a stall counts for all that it delays."""

    SESSIONS, KEYS = 20, 500

    def __init__(
        self, endpoints: list[str], directory: Path, rate: int, bucket_name: str = "default", **client_options: Any
    ) -> None:
        super().__init__(directory)
        self.bucket_name = bucket_name
        bucket = Client(endpoints, **client_options).bucket(bucket_name)
        keys = self.KEYS // self.SESSIONS
        self.sessions = [Session(f"load-{n}", bucket, keys, is_strict=n % 2 == 0) for n in range(self.SESSIONS)]
        self.works = [partial(self.repeat, number) for number in range(self.SESSIONS)]
        # A step has two requests.
        self.period = 2 * self.SESSIONS / rate
        self.figures = Figures()

    def repeat(self, number: int, stop: Event) -> None:
        session = self.sessions[number]
        due = time.monotonic() + self.period * number / self.SESSIONS
        while not stop.wait(max(0, due - time.monotonic())):
            self.attempt(session.name, session.step)
            self.figures.latencies.append(time.monotonic() - due)
            due += self.period

    def during(self, work: Callable[..., object], *arguments: Any) -> Figures:
        """Runs the load until `work` returns."""
        self.figures = Figures()
        self.failed.clear()
        with self.running():
            work(*arguments)
        self.figures.failed = self.failed.total()
        return self.figures

    def check(self, endpoints: list[str], r: str = "all") -> int:
        """Reads each key from r of its owners, and returns the number of keys with a value."""
        existing = 0
        with Client(endpoints) as client:
            for session in self.sessions:
                for key in session.keys:
                    if session.judge(key, client.bucket(self.bucket_name).get(key, r=r, strict=True).values):
                        existing += 1
        return existing


def workloads(endpoints: list[str], keys: int, protocols: dict[str, Callable[[], Any]]) -> list[Workload]:
    def bucket(name: str, **policy: Any) -> Bucket[bytes]:
        with Client(endpoints, timeout=PATIENCE) as client:
            client.create_bucket(name, **policy)
        return Client(random.sample(endpoints, len(endpoints)), timeout=TIMEOUT).bucket(name)

    policies = {feed.BUCKET: {"feed": True}, "buffered": {"durability": "buffered", "dw": 2}}
    bucket("redis", linearizable=True, redis_database=0)
    ordered = Native(bucket("ordered", strict=True, ordered=True, ttl="30d"))
    rotations = [endpoints[first:] + endpoints[:first] for first in range(len(endpoints))]
    return [
        *(Values(name, Native(bucket(name, strict=True, **policy)), keys) for name, policy in policies.items()),
        *(Values(f"registers-{name}", connect(), keys) for name, connect in protocols.items()),
        Ordered("ordered", ordered, keys, [Client(each, timeout=TIMEOUT).bucket("ordered") for each in rotations]),
        Values("lww", Native(bucket("lww", conflict="lww", strict=True), has_contexts=False), keys),
        Sloppy("sloppy", bucket("sloppy"), keys),
        Elements("sets", bucket("sets", type="set", strict=True), keys),
        Counters("counters", bucket("counters", type="counter", strict=True), keys),
    ]


class MixedLoad(Load):
    """Every kind of bucket, three protocols, and a feed. A step is a write, mostly with the read before it."""

    def __init__(self, endpoints: list[str], directory: Path, rate: int, may_crash: bool) -> None:
        super().__init__(directory)
        self.table = partial(Table, endpoints=endpoints, may_crash=may_crash)
        protocols = {
            "native": lambda: Native(Client(endpoints, timeout=TIMEOUT).bucket("redis")),
            "http": partial(Http, endpoints, may_crash),
            "redis": partial(Redis, endpoints, may_crash),
        }
        # Each key is written about twice a minute.
        self.workloads, sequence = workloads(endpoints, 2 * rate, protocols), Sequence()
        self.threads = [(each.name, each.lock, each.step) for each in self.workloads]
        for name, connect in protocols.items():
            self.threads.append((f"sequence-{name}", Lock(), partial(sequence.increment, connect())))
        self.works = [self.follow, *(partial(self.repeat, *thread) for thread in self.threads)]
        self.rate = rate
        self.reader, self.cursor_bytes = feed.Reader(directory / "copy.db", endpoints), 0
        self.done, self.checked = Counter(), Counter()
        self.latencies: list[float] = []

    @contextmanager
    def with_tables(self) -> Iterator[None]:
        """Adds the DynamoDB API for the rest of a `running` block."""
        added = [
            IndexedItems("items", self.table("items").create("tag"), 2 * self.rate),
            Invocations("invocations", self.table("invocations").create(), 2 * self.rate),
        ]
        threads = [(each.name, each.lock, each.step) for each in added]
        self.workloads += added
        self.threads += threads
        with in_background(*(partial(self.guard, partial(self.repeat, *thread)) for thread in threads)):
            yield

    def repeat(self, name: str, lock: Lock, step: Callable[[], None], stop: Event) -> None:
        while not stop.wait(random.uniform(0, 2 * len(self.threads) / self.rate)):
            with lock:
                began = time.monotonic()
                if self.attempt(name, step):
                    self.done[name] += 1
                    self.latencies.append(time.monotonic() - began)

    def follow(self, stop: Event) -> None:
        def is_done(batch: Any) -> bool:
            self.cursor_bytes = len(batch.cursor)
            return stop.is_set()

        self.reader.copy(is_done, heartbeat=0.5)

    def check(self) -> None:
        """Checks that each workload makes progress, reads all keys, and compares the feed's copy."""
        self.checked = self.done.copy()
        if not poll(lambda: not self.stalled(), PATIENCE):
            raise Failure(f"no request of {self.stalled()} has succeeded for {PATIENCE} s: see {self.log}")
        for workload in self.workloads:
            with workload.lock:
                if not poll(partial(self.attempt, workload.name, workload.check_all), PATIENCE):
                    raise Failure(f"the keys of {workload.name} can't be read for {PATIENCE} s: see {self.log}")
        with self.workloads[0].lock:
            if not poll(lambda: not self.feed_differences(), PATIENCE, pause=0.5):
                raise Failure(f"the feed's copy differs from its bucket: {self.feed_differences()[:5]}")

    def stalled(self) -> list[str]:
        self.raise_violation()
        return [name for name, *_ in self.threads if self.done[name] == self.checked[name]]

    def feed_differences(self) -> list[Any]:
        self.raise_violation()
        copied = self.workloads[0]
        try:
            states = zip(copied.keys, copied.store.bucket.get_many(copied.keys, r="all"), strict=True)
        except Error as error:
            return [error]
        return [key for key, state in states if set(state.values) != self.reader.states.get(key.encode(), set())]

    def take_p99(self) -> float | None:
        """The 99th percentile of the successful steps since the last call, in milliseconds."""
        taken, self.latencies = self.latencies, []
        return Figures(taken).p99_ms() if taken else None

    def take_context_bytes(self) -> int:
        """The size of the longest context since the last call."""
        longest = 0
        for store in (each.store for each in self.workloads if isinstance(each.store, Native)):
            longest, store.context_bytes = max(longest, store.context_bytes), 0
        return longest

    def report(self) -> str:
        return f"{self.done.total()} steps, {self.failed.total()} failed, {self.reader.kinds.total()} feed events"
