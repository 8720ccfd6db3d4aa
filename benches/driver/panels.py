"""A chart in SVG with a panel for each cost, against a size."""

WIDTH, HEIGHT, MARGIN, COLUMNS = 220, 100, 60, 3


def panel(index: int, name: str, unit: str, sizes: list[float], costs: list[float]) -> str:
    left, top = MARGIN // 2 + index % COLUMNS * (WIDTH + MARGIN), 35 + index // COLUMNS * (HEIGHT + MARGIN)
    peak = 1.2 * max(costs) or 1
    line, labels = [], []
    for size, cost in zip(sizes, costs, strict=True):
        x, y = WIDTH * size / max(sizes), HEIGHT * (1 - cost / peak)
        line.append(f"{x:.1f},{y:.1f}")
        labels.append(f'<circle cx="{x:.1f}" cy="{y:.1f}" r="2.5" fill="#26a"/>')
        labels.append(f'<text x="{x:.1f}" y="{y - 6:.1f}">{cost:.{1 if cost < 100 else 0}f}</text>')
        labels.append(f'<text x="{x:.1f}" y="{HEIGHT + 15}">{size:g}</text>')
    return f"""<g transform="translate({left},{top})">
<text y="-10" font-weight="bold">{name}</text>
<path d="M0,0V{HEIGHT}H{WIDTH}" fill="none" stroke="#888"/>
<polyline points="{" ".join(line)}" fill="none" stroke="#26a"/>
<g text-anchor="middle">{"".join(labels)}\
<text x="{WIDTH * 2 // 3}" y="{HEIGHT + 15}" fill="#888">{unit}</text></g></g>
"""


def chart(unit: str, sizes: list[float], costs: dict[str, list[float]]) -> str:
    panels = [panel(index, name, unit, sizes, each[: len(sizes)]) for index, (name, each) in enumerate(costs.items())]
    width, height = COLUMNS * (WIDTH + MARGIN), -(-len(panels) // COLUMNS) * (HEIGHT + MARGIN)
    return f"""<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" font-family="sans-serif" \
font-size="12">
<rect width="100%" height="100%" fill="white"/>
{"".join(panels)}</svg>"""
