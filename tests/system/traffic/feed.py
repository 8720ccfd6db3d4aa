"""A reader of the change feed, which keeps the SQLite copy of docs/using/WATCH.md."""

import re
import sqlite3
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from threading import Event
from typing import Any

from cartwheel_client import Changes, Client, StaleCursor
from driver.processes import Failure

BUCKET = "copied"
# The events in a batch of a catch-up.
LIMIT = 20
GUIDE = Path(__file__).resolve().parents[3] / "docs/using/WATCH.md"

guide: dict[str, Any] = {}
exec(re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.S)[0], guide)


class Reader:
    """The guide's program, which takes this object for its bucket, so that the events can be counted."""

    def __init__(self, path: Path, endpoints: list[str]) -> None:
        self.path, self.bucket = path, Client(endpoints).bucket(BUCKET)
        self.states: dict[bytes, set[bytes]] = {}
        self.kinds, self.repeats, self.drops_a_batch = Counter(), 0, False

    def watch(self, **options: Any) -> Iterator[Changes[bytes]]:
        try:
            for batch in self.bucket.watch(**options):
                if self.drops_a_batch and batch.events:
                    batch, self.drops_a_batch = replace(batch, events=[]), False
                for event in batch.events:
                    self.kinds[event.kind] += 1
                    self.repeats += self.states.get(event.key) == set(event.object.values)
                    self.states[event.key] = set(event.object.values)
                yield batch
        except StaleCursor as error:
            raise Failure(f"the {self.path.stem} reader has to start over: {error}") from None

    def copy(self, is_done: Callable[[Changes[bytes]], bool], **options: Any) -> set[tuple[bytes, bytes]]:
        with closing(sqlite3.connect(self.path)) as db:
            db.execute("PRAGMA synchronous = OFF")
            next(filter(is_done, guide["mirror"](self, db, **options)))
            return set(db.execute("SELECT * FROM copy"))

    def follow(self, stop: Event) -> None:
        self.copy(lambda _: stop.is_set(), heartbeat=0.5)

    def differences(self, rows: set[tuple[bytes, bytes]]) -> set[bytes]:
        return {key for key, _ in rows ^ self.copy(lambda batch: batch.is_caught_up, heartbeat=0, limit=LIMIT)}

    def report(self) -> str:
        share = self.repeats / max(self.kinds.total(), 1)
        return f"{self.path.stem} reader: {dict(self.kinds)}, {self.repeats} delivered twice ({share:.1%})"
