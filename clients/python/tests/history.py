"""A checker for the history of a bucket that keeps siblings, where every put has a unique value."""

from collections import Counter
from dataclasses import dataclass, field
from typing import Literal


@dataclass
class Write:
    key: str
    value: bytes | None
    """`None` for a delete."""
    replaces: list[bytes]
    """The values of the read whose context the write carried."""
    outcome: Literal["acknowledged", "unknown", "refused"] = "unknown"


@dataclass
class History:
    writes: list[Write] = field(default_factory=list)
    reads: list[tuple[str, list[bytes]]] = field(default_factory=list)

    def violations(self, final: dict[str, list[bytes]]) -> list[str]:
        """`final` has the values of each key once all faults are over."""
        found = []
        for key, values in [*self.reads, *final.items()]:
            possible = {write.value for write in self._of(key, "acknowledged", "unknown")}
            found += [f"{key}: invented {value!r}" for value in values if value not in possible]
            found += [f"{key}: duplicate {v!r}" for v, n in Counter(values).items() if n > 1]
        for key, values in final.items():
            found += self._final_violations(key, set(values))
        return found

    def _final_violations(self, key: str, final: set[bytes]) -> list[str]:
        acknowledged, unknown = self._of(key, "acknowledged"), self._of(key, "unknown")
        replaced = {value for write in acknowledged for value in write.replaces}
        perhaps_replaced = {value for write in unknown for value in write.replaces}
        written = {write.value for write in acknowledged if write.value is not None}
        lost = written - replaced - perhaps_replaced - final
        return [f"{key}: lost {v!r}" for v in lost] + [
            f"{key}: back {v!r}" for v in final & replaced
        ]

    def _of(self, key: str, *outcomes: str) -> list[Write]:
        return [write for write in self.writes if write.key == key and write.outcome in outcomes]
