"""The figures of a run."""

from dataclasses import dataclass, field

TITLES = {
    "join": "join of an idle cluster",
    "loaded": "join beside 1 000 requests/s",
    "rebuild": "rebuild beside 1 000 requests/s",
    "backup": "backup",
    "restore": "restore",
    "large": "puts of 100 kB",
}


def note(text: str) -> None:
    print(text, flush=True)


def table(headings: list[str], rows: list[list[str]]) -> list[str]:
    head, *body = [f"| {' | '.join(cells)} |" for cells in [headings, *rows]]
    return ["", head, "|---" * len(headings) + "|", *body] if rows else []


def rounded(figure: float) -> str:
    return f"{figure:.1f}" if figure >= 1 else f"{figure:.2g}"


@dataclass
class Result:
    """Bytes of keys and values that were moved, and what that took."""

    size: float
    seconds: float
    cpu_seconds: float
    # Whether the measurement ended before the transfer did.
    is_window: bool = False
    # The median of the clients' p99 of each second.
    p99_before_ms: float | None = None
    p99_during_ms: float | None = None
    failed_requests: int | None = None
    # Peak resident bytes of the command, and of the node that had the most.
    command_memory: int | None = None
    node_memory: int | None = None
    remarks: list[str] = field(default_factory=list)

    @property
    def rate(self) -> float:
        return self.size / 1e6 / self.seconds

    @property
    def cpu_per_gb(self) -> float:
        return self.cpu_seconds / (self.size / 1e9)

    def details(self) -> str:
        parts = []
        if self.is_window:
            parts.append("window")
        if self.p99_before_ms is not None:
            parts.append(f"p99 {self.p99_before_ms:.1f} ms before, {self.p99_during_ms:.1f} during")
        if self.failed_requests is not None:
            parts.append(f"{self.failed_requests} failed requests")
        if self.command_memory and self.node_memory:
            memory = f"command {self.command_memory >> 20} MiB, node {self.node_memory >> 20} MiB"
            parts.append(f"peak memory: {memory}")
        return "; ".join(parts + self.remarks)


@dataclass
class Drop:
    """From the end of a join until the former owners have dropped what they handed over."""

    seconds: float
    cpu_seconds: float
    handed_over: float
    returned: int
    is_complete: bool

    def __str__(self) -> str:
        return (
            f"former owners {'dropped their data in' if self.is_complete else 'NOT DONE after'} "
            f"{self.seconds:.1f} s and {self.cpu_seconds:.1f} CPU s; {self.returned / 1e6:.0f} MB "
            f"of disk returned for {self.handed_over / 1e6:.0f} MB handed over"
        )


@dataclass
class Results:
    # By scenario, then by "old", "new" or "valkey".
    figures: dict[str, dict[str, Result]] = field(default_factory=dict)
    drop: Drop | None = None
    failures: list[str] = field(default_factory=list)

    def get(self, scenario: str, store: str) -> Result | None:
        return self.figures.get(scenario, {}).get(store)

    def rows(self) -> list[tuple[str, str, Result]]:
        pairs = [(scenario, store) for scenario in TITLES for store in ("old", "new", "valkey")]
        return [(*pair, result) for pair in pairs if (result := self.get(*pair))]

    def add(self, scenario: str, store: str, result: Result) -> None:
        self.figures.setdefault(scenario, {})[store] = result
        figures = (
            f"{store}, {TITLES[scenario]}: {rounded(result.rate)} MB/s, "
            f"{result.cpu_per_gb:.1f} CPU s/GB "
            f"({result.size / 1e6:.0f} MB in {result.seconds:.1f} s)"
        )
        note(f"{figures} {result.details()}".rstrip())

    def fail(self, what: str, cause: Exception) -> None:
        self.failures.append(f"{what}: {cause}")
        note(f"FAILED {self.failures[-1]}")
