"""The CPU time of each thread of a process, and how many threads of one name work at once."""

from collections import Counter, defaultdict
from pathlib import Path
from threading import Event, Thread

# A thread that ends loses the time since its last sample.
INTERVAL_SECONDS = 0.1


class ThreadSampler:
    """Samples the threads during a `with` block."""

    def __init__(self, proc: Path) -> None:
        self.tasks = proc / "task"
        self.most_at_once: Counter[str] = Counter()
        self.last: dict[str, tuple[str, float]] = {}
        self.sample()
        self.first = dict(self.last)
        self.stop = Event()
        self.thread = Thread(target=self.run)

    def __enter__(self) -> "ThreadSampler":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop.set()
        self.thread.join()
        self.sample()

    def run(self) -> None:
        while not self.stop.wait(INTERVAL_SECONDS):
            self.sample()

    def sample(self) -> None:
        working: Counter[str] = Counter()
        for task in self.tasks.iterdir():
            try:
                stat, schedule = (task / "stat").read_text(), (task / "schedstat").read_text()
            except OSError:
                continue
            name, _, rest = stat.partition("(")[2].rpartition(") ")
            self.last[task.name] = name, int(schedule.split()[0]) / 1e9
            # A thread that runs, or waits only for a core.
            working[name] += rest.startswith("R")
        self.most_at_once |= working

    def seconds_by_name(self) -> dict[str, list[float]]:
        found = defaultdict(list)
        for task, (name, seconds) in self.last.items():
            found[name].append(seconds - self.first.get(task, (name, 0))[1])
        return found
