"""The figures and the targets as tables in Markdown, and as JSON."""

import json
from collections.abc import Iterator
from dataclasses import asdict, dataclass

from .cluster import MEMORY_BUDGET
from .results import TITLES, Result, Results, rounded

# Values up to this size have half of the factors as their targets.
SMALL_VALUE_BYTES = 100


@dataclass(frozen=True)
class Target:
    name: str
    measured: float
    bound: float
    is_upper: bool = False

    @property
    def is_met(self) -> bool:
        return self.measured <= self.bound if self.is_upper else self.measured >= self.bound


def rate_targets(results: Results, scale: float) -> Iterator[Target]:
    for scenario, base, base_name, factor in [
        ("join", ("join", "old"), "old", 8 * scale),
        ("join", ("join", "valkey"), "Valkey", scale),
        ("loaded", ("loaded", "old"), "old", 20 * scale),
        ("rebuild", ("loaded", "old"), "old join beside them", 20 * scale),
        ("backup", ("join", "new"), "new idle join", 0.5),
        ("restore", ("join", "new"), "new idle join", 0.5),
        ("large", ("large", "old"), "old", 2),
    ]:
        new, other = results.get(scenario, "new"), results.get(*base)
        if new and other:
            yield Target(
                f"{TITLES[scenario]}: MB/s, new / {base_name}", new.rate / other.rate, factor
            )


def limits(title: str, result: Result) -> Iterator[Target]:
    if result.p99_before_ms is not None and result.p99_during_ms is not None:
        bound = max(3 * result.p99_before_ms, result.p99_before_ms + 10)
        yield Target(f"{title}: median p99, ms", result.p99_during_ms, bound, is_upper=True)
    if result.failed_requests is not None:
        yield Target(f"{title}: failed requests", result.failed_requests, 0, is_upper=True)
    if result.command_memory and result.node_memory:
        peak = max(result.command_memory, result.node_memory) >> 20
        yield Target(f"{title}: peak MiB of a process", peak, MEMORY_BUDGET >> 20, is_upper=True)


def targets(results: Results, value_bytes: int) -> list[Target]:
    scale = 0.5 if value_bytes <= SMALL_VALUE_BYTES else 1
    found = list(rate_targets(results, scale))
    new, old = results.get("join", "new"), results.get("join", "old")
    if new and old:
        name, ratio = f"{TITLES['join']}: CPU s/GB, new / old", new.cpu_per_gb / old.cpu_per_gb
        found.append(Target(name, ratio, 0.25 / scale, is_upper=True))
    for scenario, store, result in results.rows():
        if store == "new":
            found += limits(TITLES[scenario], result)
    order = list(TITLES.values())
    return sorted(found, key=lambda target: order.index(target.name.partition(":")[0]))


def table(headings: list[str], rows: list[list[str]]) -> list[str]:
    head, *body = [f"| {' | '.join(cells)} |" for cells in [headings, *rows]]
    return ["", head, "|---" * len(headings) + "|", *body] if rows else []


def figures_row(scenario: str, store: str, result: Result) -> list[str]:
    figures = [rounded(figure) for figure in (result.seconds, result.rate, result.cpu_per_gb)]
    return [TITLES[scenario], store, f"{result.size / 1e6:.0f}", *figures, result.details()]


def target_row(target: Target) -> list[str]:
    bound = f"{'≤' if target.is_upper else '≥'} {round(target.bound, 2):g}"
    verdict = "met" if target.is_met else "MISSED"
    return [target.name, f"{round(target.measured, 2):g}", bound, verdict]


def as_markdown(results: Results, value_bytes: int) -> str:
    rows = results.rows()
    headings = ["scenario", "store", "MB", "s", "MB/s", "CPU s/GB", "remarks"]
    lines = table(headings, [figures_row(*row) for row in rows])
    lines += ["", "MB are those of keys and values. CPU is that of all servers, requests included."]
    if any(result.is_window for _, _, result in rows):
        lines.append("A window is a part of a transfer: from its first records, for a fixed time.")
    if results.drop:
        lines.append(f"After the idle join of the new build: {results.drop}.")
    verdicts = [target_row(target) for target in targets(results, value_bytes)]
    lines += table(["target", "measured", "bound", "verdict"], verdicts)
    lines += [f"\nFAILED {failure}" for failure in results.failures]
    return "\n".join(lines)


def as_json(results: Results, value_bytes: int) -> str:
    figures = [
        {"scenario": scenario, "store": store, "mb_per_second": result.rate}
        | {"cpu_seconds_per_gb": result.cpu_per_gb, **asdict(result)}
        for scenario, store, result in results.rows()
    ]
    verdicts = [asdict(each) | {"is_met": each.is_met} for each in targets(results, value_bytes)]
    whole = {"value_bytes": value_bytes, "figures": figures, "targets": verdicts}
    return json.dumps(asdict(results) | whole, indent=2) + "\n"
