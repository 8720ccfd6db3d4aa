"""The figures and the targets of transfers: as tables in Markdown, as JSON, and as a bar chart in SVG."""

import json
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from itertools import groupby

from .cluster import MEMORY_BUDGET
from .results import TITLES, Result, Results, rounded, table

# Values up to this size have half of the factors as their targets.
SMALL_VALUE_BYTES = 100

STORES = {
    "old": ("Cartwheel, old build", "#e69f00"),
    "new": ("Cartwheel", "#0072b2"),
    "valkey": ("Valkey, a new replica", "#009e73"),
}
WIDTH, BAR_WIDTH, ROW_HEIGHT, GAP = 760, 210, 14, 12
# The heading of each panel, with its left edge.
PANELS = {"MB/s": 215, "CPU s/GB, all servers": 490}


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
            yield Target(f"{TITLES[scenario]}: MB/s, new / {base_name}", new.rate / other.rate, factor)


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


def text(x: float, y: float, content: str) -> str:
    return f"<text x='{x:.1f}' y='{y}'>{content}</text>"


def bar(x: int, y: int, width: float, store: str, label: str) -> list[str]:
    shape = f"<rect x='{x}' y='{y}' width='{width:.1f}' height='12' fill='{STORES[store][1]}'/>"
    return [shape, text(x + width + 6, y + 11, label)]


def figures(result: Result) -> tuple[float, float]:
    """Beside clients the CPU is mostly that of their requests, so it gets no bar."""
    return result.rate, result.cpu_per_gb if result.p99_during_ms is None else 0


def as_svg(results: Results) -> str:
    rows = results.rows()
    columns = zip(*(figures(result) for _, _, result in rows), strict=True)
    largest = [max(column) or 1 for column in columns]
    parts = [text(x, 20, f"<tspan font-weight='bold'>{name}</tspan>") for name, x in PANELS.items()]
    y = 28
    for scenario, group in groupby(rows, key=lambda row: row[0]):
        parts.append(text(8, y + 11, TITLES[scenario]))
        for _, store, result in group:
            for x, figure, most in zip(PANELS.values(), figures(result), largest, strict=True):
                if figure:
                    parts += bar(x, y, BAR_WIDTH * figure / most, store, rounded(figure))
            y += ROW_HEIGHT
        y += GAP
    shown = [store for store in STORES if any(row[1] == store for row in rows)]
    for place, store in enumerate(shown):
        parts += bar(215 + 170 * place, y, 12, store, STORES[store][0])
    height = y + ROW_HEIGHT + GAP
    head = (
        f"<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH} {height}' "
        f"font-family='sans-serif' font-size='12'>\n"
        f"<rect width='{WIDTH}' height='{height}' fill='white'/>"
    )
    return "\n".join([head, *parts, "</svg>\n"])
