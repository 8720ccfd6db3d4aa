"""The measurements of a soak over time: whether they keep growing, and their plot."""

from dataclasses import dataclass, field

GROWTH_MAX = 0.1
# The first cycle of faults fills the caches, and the others are judged.
CYCLES = 4
WIDTH, HEIGHT, MARGIN = 400, 110, 50


@dataclass
class Series:
    name: str
    # Growth up to this amount is no finding.
    noise: float
    points: list[tuple[float, float]] = field(default_factory=list)

    def levels(self, quantile: float = 0.5) -> list[float]:
        """A quantile of each cycle but the first, which ignores the peaks that faults cause."""
        values = [value for _, value in self.points]
        parts = [values[len(values) * n // CYCLES : len(values) * (n + 1) // CYCLES] for n in range(1, CYCLES)]
        return [sorted(part or [0])[int(quantile * len(part))] for part in parts]

    def keeps_growing(self) -> bool:
        """The median of a sawtooth may rise by chance, so its troughs or its crests must rise too."""
        return self.rises(0.5) and (self.rises(0.1) or self.rises(0.9))

    def rises(self, quantile: float) -> bool:
        first, middle, last = self.levels(quantile)
        return first < middle < last and last - first > max(self.noise, GROWTH_MAX * first)

    def panel(self, left: int, top: int) -> str:
        end = max((minute for minute, _ in self.points), default=0) or 1
        peak = max((value for _, value in self.points), default=0) or 1
        line = " ".join(f"{WIDTH * x / end:.1f},{HEIGHT * (1 - y / peak):.1f}" for x, y in self.points)
        return f"""<g transform="translate({left},{top})">
<text y="-8" font-weight="bold">{self.name}{": keeps growing" * self.keeps_growing()}</text>
<rect x="{WIDTH / CYCLES}" width="{WIDTH - WIDTH / CYCLES}" height="{HEIGHT}" fill="#f2f2f2"/>
<path d="M0,0V{HEIGHT}H{WIDTH}" fill="none" stroke="#888"/>
<polyline points="{line}" fill="none" stroke="{"#c22" if self.keeps_growing() else "#26a"}"/>
<g text-anchor="end"><text x="-5" y="10">{peak:.0f}</text><text x="-5" y="{HEIGHT}">0</text>
<text x="{WIDTH}" y="{HEIGHT + 15}">{end:.0f} min</text></g></g>
"""


def plot(series: list[Series]) -> str:
    across, down = WIDTH + MARGIN, HEIGHT + MARGIN
    panels = "".join(each.panel(MARGIN + n % 2 * across, 30 + n // 2 * down) for n, each in enumerate(series))
    size = f'width="{2 * across + 20}" height="{(len(series) + 1) // 2 * down + 10}"'
    return f"""<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12">
<rect width="100%" height="100%" fill="white"/>
{panels}</svg>
"""
