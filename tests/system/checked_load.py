"""Load on every kind of bucket, over all three protocols and a feed, that checks each reply in bounded memory."""

import http.client
import json
import random
import secrets
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from socket import create_connection
from threading import Event, Lock
from typing import Any

from cartwheel_client import Bucket, Client, Error
from cartwheel_client._core.settings import address
from driver.processes import Failure, poll

VALUE_BYTES, TIMEOUT, PATIENCE = 1000, 5, 60
# The default of repair.max_write_age_ms: a write of unknown outcome may take effect for this many seconds.
WRITE_AGE_MAX = 180


def script(name: str) -> Any:
    """A script of this folder, as a module."""
    loader = SourceFileLoader(name, str(Path(__file__).with_name(name)))
    module = module_from_spec(spec_from_loader(name, loader))
    loader.exec_module(module)
    return module


feed = script("torture-feed")


class ErrorReply(Exception):
    """An error from the HTTP port or the Redis port."""


ERRORS = (Error, ErrorReply, OSError, http.client.HTTPException)


class Native:
    def __init__(self, bucket: Bucket[bytes], has_contexts: bool = True) -> None:
        self.bucket, self.has_contexts = bucket, has_contexts
        self.context, self.context_bytes = b"", 0

    def get(self, key: str) -> set[bytes]:
        found = self.bucket.get(key, strict=True)
        self.context, self.context_bytes = found.context, max(self.context_bytes, len(found.context))
        return set(found.values)

    def put(self, key: str, value: bytes | None) -> None:
        """Replaces the values of the last get; `None` deletes them."""
        options = {"context": self.context} if self.has_contexts else {}
        if value is None:
            self.bucket.delete(key, **options)
        else:
            self.bucket.put(key, value, **options)

    def increment(self, key: str) -> int:
        return self.bucket.counter(key).add()


class Port:
    """A client of the bucket `redis`, with a connection to each node, over a protocol without retries of its own."""

    def __init__(self, endpoints: list[str], may_crash: bool) -> None:
        self.addresses, self.connections = [address(endpoint) for endpoint in endpoints], {}
        # A node that drains answers each request that it has started, so a closed connection leaves no doubt.
        self.unstarted = ConnectionRefusedError if may_crash else ConnectionError

    def ask(self, *request: Any) -> Any:
        for node in random.sample(self.addresses, len(self.addresses)):
            try:
                connection = self.connections.pop(node, None) or self.connect(*node)
                reply = self.exchange(connection, *request)
            except self.unstarted:
                continue
            self.connections[node] = connection
            return reply
        raise ConnectionError("no node accepts a request")


class Http(Port):
    def connect(self, host: str, port: int) -> Any:
        return http.client.HTTPConnection(host, port + 2, timeout=2 * TIMEOUT)

    def exchange(self, connection: Any, method: str, key: str, body: bytes | None = None) -> bytes | None:
        headers = {"Content-Type": "application/json"} if method == "POST" else {}
        connection.request(method, f"/v1/buckets/redis/keys/{key}", body, headers)
        response = connection.getresponse()
        reply = response.read()
        if (method, response.status) == ("GET", 404):
            return None
        if response.status >= 300:
            raise ErrorReply(response.status, reply)
        return reply

    def get(self, key: str) -> set[bytes]:
        return {self.ask("GET", key)} - {None}

    def put(self, key: str, value: bytes | None) -> None:
        self.ask("PUT" if value else "DELETE", key, value)

    def increment(self, key: str) -> int:
        return json.loads(self.ask("POST", key, b'{"increment": 1}'))["total"]


class Redis(Port):
    def connect(self, host: str, port: int) -> Any:
        connection = create_connection((host, port + 3), 2 * TIMEOUT)
        return connection, connection.makefile("rb")

    def exchange(self, connection: Any, *words: bytes) -> bytes | None:
        sender, replies = connection
        sender.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
        if not (line := replies.readline()):
            raise ConnectionError("the node has closed the connection")
        if line.startswith(b"-"):
            raise ErrorReply(line)
        if not line.startswith(b"$"):
            return line[1:-2]
        return None if line == b"$-1\r\n" else replies.read(int(line[1:]) + 2)[:-2]

    def get(self, key: str) -> set[bytes]:
        return {self.ask(b"GET", key.encode())} - {None}

    def put(self, key: str, value: bytes | None) -> None:
        self.ask(*([b"SET", key.encode(), value] if value else [b"DEL", key.encode()]))

    def increment(self, key: str) -> int:
        return int(self.ask(b"INCR", key.encode()))


class Workload:
    """The only writer of its keys. A check precedes each write, so that no write hides a loss."""

    def __init__(self, name: str, store: Any, keys: int) -> None:
        self.name, self.store, self.lock = name, store, Lock()
        self.keys = [f"{name}-{number}" for number in range(keys)]
        self.acknowledged: dict[str, Any] = {}
        self.in_doubt: dict[str, dict[Any, float]] = defaultdict(dict)

    def step(self) -> None:
        key = random.choice(self.keys)
        self.check(key)
        self.write(key)

    def check_all(self) -> None:
        for key in list(self.acknowledged):
            self.check(key)

    @contextmanager
    def writing(self, key: str, value: Any) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        except ERRORS as error:
            if getattr(error, "outcome_is_unknown", True):
                self.in_doubt[key][value] = began
            raise
        self.acknowledged[key] = value
        self.in_doubt[key] = {value: at for value, at in self.in_doubt[key].items() if at > began - WRITE_AGE_MAX}

    def expect(self, key: str, found: set[Any]) -> None:
        if not found <= {self.acknowledged.get(key), *self.in_doubt[key]}:
            shown = [f"{value!r:.20}" for value in found]
            raise Failure(f"{key} has {shown}, but its last acknowledged write is {self.acknowledged.get(key)!r:.20}")


class Values(Workload):
    def check(self, key: str) -> None:
        self.expect(key, self.store.get(key) or {None})

    def write(self, key: str) -> None:
        deletes = self.acknowledged.get(key) and random.random() < 0.2
        # Some values are large enough for blob files.
        size = VALUE_BYTES * (8 if random.random() < 0.05 else 1)
        value = None if deletes else secrets.token_hex(size // 2).encode()
        with self.writing(key, value):
            self.store.put(key, value)


class Sloppy(Workload):
    """Writes of new keys that fallbacks may acknowledge, which a read must see only after hinted handoff."""

    def step(self) -> None:
        key = f"{self.name}-{secrets.token_hex(8)}"
        # Most keys expire unread, as work for tombstone GC.
        is_checked = len(self.acknowledged) < len(self.keys)
        self.store.put(key, key.encode(), ttl="1h" if is_checked else "10s")
        if is_checked:
            self.acknowledged[key] = key.encode()

    def check(self, key: str) -> None:
        if not poll(lambda: self.store.get(key, strict=True), PATIENCE):
            raise Failure(f"{key} is missing, but its write was acknowledged")
        del self.acknowledged[key]
        self.store.delete(key)


class Elements(Workload):
    """Each key of the workload is an element of one of ten sets."""

    def check(self, key: str) -> None:
        self.expect(key, {self.store.set(key[-1]).contains(key.encode()) or None})

    def write(self, key: str) -> None:
        elements, adds = self.store.set(key[-1]), not self.acknowledged.get(key)
        with self.writing(key, adds or None):
            (elements.add if adds else elements.remove)(key.encode())


class Counters(Workload):
    def __init__(self, name: str, store: Any, keys: int) -> None:
        super().__init__(name, store, keys)
        self.acknowledged, self.sent = Counter(), Counter()

    def check(self, key: str) -> None:
        if not self.acknowledged[key] <= (total := self.store.counter(key).get()) <= self.sent[key]:
            raise Failure(f"{key} is {total} after {self.sent[key]} increments, {self.acknowledged[key]} acknowledged")

    def write(self, key: str) -> None:
        self.sent[key] += 1
        self.store.counter(key).add()
        self.acknowledged[key] += 1


class Sequence:
    """One register that all protocols increment at once: totals are distinct, and follow real time."""

    def __init__(self) -> None:
        self.lock, self.sent, self.highest, self.recent = Lock(), 0, 0, {}

    def increment(self, store: Any) -> None:
        with self.lock:
            self.sent += 1
            before = self.highest
        total = store.increment("sequence")
        with self.lock:
            if not before < total <= self.sent:
                raise Failure(f"the register has the total {total} after the total {before} and {self.sent} increments")
            if self.recent.get(total % 10_000) == total:
                raise Failure(f"two increments of the register have got the total {total}")
            self.recent[total % 10_000], self.highest = total, max(self.highest, total)


def workloads(endpoints: list[str], keys: int, protocols: dict[str, Callable[[], Any]]) -> list[Workload]:
    def bucket(name: str, **policy: Any) -> Bucket[bytes]:
        with Client(endpoints, timeout=PATIENCE) as client:
            client.create_bucket(name, **policy)
        return Client(random.sample(endpoints, len(endpoints)), timeout=TIMEOUT).bucket(name)

    policies = {
        feed.BUCKET: {"feed": True},
        "refuse": {"conflict": "refuse"},
        "ordered": {"ordered": True, "ttl": "30d"},
        "buffered": {"durability": "buffered", "dw": 2},
    }
    bucket("redis", linearizable=True, redis_database=0)
    return [
        *(Values(name, Native(bucket(name, strict=True, **policy)), keys) for name, policy in policies.items()),
        *(Values(f"registers-{name}", connect(), keys) for name, connect in protocols.items()),
        Values("lww", Native(bucket("lww", conflict="lww", strict=True), has_contexts=False), keys),
        Sloppy("sloppy", bucket("sloppy"), keys),
        Elements("sets", bucket("sets", type="set", strict=True), keys),
        Counters("counters", bucket("counters", type="counter", strict=True), keys),
    ]


class Load:
    """A thread for each workload, and a reader of the feed. A step is a write, mostly with the read before it."""

    def __init__(self, endpoints: list[str], directory: Path, rate: int, may_crash: bool) -> None:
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
        self.pause, self.log = len(self.threads) / rate, directory / "errors.log"
        self.reader, self.cursor_bytes = feed.Reader(directory / "copy.db", endpoints), 0
        self.done, self.checked, self.failed = Counter(), Counter(), Counter()
        self.latencies: list[float] = []
        self.violations: list[Exception] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        works = [self.follow, *(partial(self.repeat, *thread) for thread in self.threads)]
        with feed.in_background(*(partial(self.guard, work) for work in works)):
            yield
        self.raise_violation()

    def guard(self, work: Callable[[Event], None], stop: Event) -> None:
        try:
            work(stop)
        except Exception as violation:
            self.violations.append(violation)

    def raise_violation(self) -> None:
        if self.violations:
            raise self.violations[0]

    def repeat(self, name: str, lock: Lock, step: Callable[[], None], stop: Event) -> None:
        while not stop.wait(random.uniform(0, 2 * self.pause)):
            with lock:
                began = time.monotonic()
                if self.attempt(name, step):
                    self.done[name] += 1
                    self.latencies.append(time.monotonic() - began)

    def attempt(self, name: str, work: Callable[[], None]) -> bool:
        try:
            work()
        except ERRORS as error:
            self.failed[name] += 1
            with self.log.open("a") as log:
                print(time.strftime("%T"), name, repr(error), file=log)
            return False
        return True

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
        taken, self.latencies = sorted(self.latencies), []
        return 1000 * taken[len(taken) * 99 // 100] if taken else None

    def take_context_bytes(self) -> int:
        """The size of the longest context since the last call."""
        longest = 0
        for store in (each.store for each in self.workloads if isinstance(each.store, Native)):
            longest, store.context_bytes = max(longest, store.context_bytes), 0
        return longest

    def report(self) -> str:
        return f"{self.done.total()} steps, {self.failed.total()} failed, {self.reader.kinds.total()} feed events"
