"""The figures as a bar chart in SVG."""

from itertools import groupby

from .results import TITLES, Result, Results, rounded

STORES = {
    "old": ("Cartwheel, old build", "#e69f00"),
    "new": ("Cartwheel, new build", "#0072b2"),
    "valkey": ("Valkey, a new replica", "#009e73"),
}
WIDTH, BAR_WIDTH, ROW_HEIGHT, GAP = 760, 210, 14, 12
# The heading of each panel, with its left edge.
PANELS = {"MB/s": 215, "CPU s/GB, all servers": 490}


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
