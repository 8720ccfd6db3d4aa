"""Loads that take turns, and the table of their medians and ratios."""

from collections.abc import Callable, Mapping, Sequence
from statistics import median
from typing import TypeVar

from .results import note, table

RATE = "operations/s"
CPU = "CPU µs/op"
P50 = "p50 ms"
P99 = "p99 ms"

Outcome = TypeVar("Outcome")
# The name of a load, and of a side that takes it. The first side of a load is the base of its ratios.
Turn = tuple[str, str]
# The figures of one turn, by the headings of their columns.
Figures = dict[str, float]
Turns = dict[Turn, Callable[[], Figures]]


def alternate(turns: Mapping[Turn, Callable[[], Outcome]], rounds: int) -> dict[Turn, list[Outcome]]:
    """Every second round runs backwards, so a machine that becomes steadily slower is equally slow for all sides."""
    outcomes: dict[Turn, list[Outcome]] = {turn: [] for turn in turns}
    order = list(turns)
    for number in range(rounds):
        for turn in order:
            outcomes[turn].append(turns[turn]())
        order.reverse()
        note(f"round {number + 1} of {rounds} is complete")
    return outcomes


def shown(figure: float) -> str:
    return f"{figure:.0f}" if figure >= 1000 else f"{figure:.4g}"


def medians(rounds: Sequence[Figures]) -> Figures:
    return {heading: median(each[heading] for each in rounds) for heading in rounds[0]}


def ratio(heading: str, own: Sequence[Figures], base: Sequence[Figures]) -> str:
    """The ratio of the medians; in brackets the least, the median and the greatest ratio within a round."""
    for figures in (*own, *base):
        if figures.get(heading, 0) <= 0:
            return ""
    of_medians = medians(own)[heading] / medians(base)[heading]
    if len(own) == 1:
        return f"{of_medians:.3f}"
    ratios = [one[heading] / other[heading] for one, other in zip(own, base, strict=True)]
    return f"{of_medians:.3f} ({min(ratios):.2f}, {median(ratios):.2f}, {max(ratios):.2f})"


def report(outcomes: Mapping[Turn, Sequence[Figures]]) -> None:
    """Prints the medians of each turn, and the ratios of each side to the first side of its load."""
    headings = list({heading: None for rounds in outcomes.values() for heading in rounds[0]})
    bases: dict[str, str] = {}
    rows, has_spread = [], False
    for (load, side), rounds in outcomes.items():
        figures = medians(rounds)
        rows.append([load, side, *(shown(figures[each]) if each in figures else "" for each in headings)])
        base = bases.setdefault(load, side)
        if base != side:
            rows.append([load, f"{side} / {base}", *(ratio(each, rounds, outcomes[load, base]) for each in headings)])
            has_spread |= len(rounds) > 1
    note("\n".join(table(["load", "side", *headings], rows)))
    if has_spread:
        note("\nA ratio is that of the medians; brackets have the least, the median and the greatest ratio of a round.")


def compare(turns: Turns, rounds: int) -> None:
    report(alternate(turns, rounds))
