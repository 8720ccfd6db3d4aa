"""The workloads of the checked load, each of which checks its replies in bounded memory."""

import random
import secrets
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import cycle
from threading import Lock
from typing import Any

from cartwheel_client import Bucket
from driver.processes import Failure, poll

from traffic.protocols import ERRORS
from validation.single_writer import SingleWriter

VALUE_BYTES, PATIENCE = 1000, 60
# The default of repair.max_write_age_ms: a write of unknown outcome may take effect for this many seconds.
WRITE_AGE_MAX = 180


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


class Ordered(Values):
    """Also lists the common prefix of its keys through each of `clients`."""

    def __init__(self, name: str, store: Any, keys: int, clients: list[Bucket[bytes]]) -> None:
        super().__init__(name, store, keys)
        self.clients = clients

    def check_all(self) -> None:
        super().check_all()
        has_value = any(value and not self.in_doubt[key] for key, value in self.acknowledged.items())
        for bucket in self.clients:
            names = list(bucket.scan(delimiter="-"))
            if has_value and names != [f"{self.name}-".encode()]:
                raise Failure(f"the bucket {self.name} lists {names[:5]}, and not its one prefix")


class Session:
    """Reads that must see the session's writes: by strict quorums, or else by the context of the last write."""

    def __init__(self, name: str, store: Bucket[bytes], keys: int, is_strict: bool) -> None:
        self.name, self.store = name, store
        self.keys = [f"{name}-{number}" for number in range(keys)]
        self.is_strict, self.writes = is_strict, 0
        self.turns = cycle(self.keys)
        self.models: dict[str, SingleWriter] = defaultdict(SingleWriter)
        self.contexts: dict[str, bytes] = defaultdict(bytes)

    def step(self) -> None:
        key = next(self.turns)
        found = self.store.get(key, strict=True) if self.is_strict else self.store.get(key, context=self.contexts[key])
        seen = self.judge(key, found.values)
        self.writes += 1
        value = None if seen and random.random() < 0.2 else self.writes
        self.models[key].send(value)
        if value is None:
            written = self.store.delete(key, found.context, strict=self.is_strict)
        else:
            written = self.store.put(key, b"%0100d" % value, context=found.context, strict=self.is_strict)
        self.models[key].acknowledge(value, seen)
        self.contexts[key] = written.context

    def judge(self, key: str, values: list[bytes]) -> set[int]:
        found = set(map(int, values))
        if violation := self.models[key].violation(found):
            raise Failure(f"{key}: {violation}")
        return found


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
