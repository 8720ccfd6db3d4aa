"""The check of a history of register calls, by the simulator's checker of linearizability."""

import json
import subprocess
import time
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from driver.results import note

from validation.violations import expect

CHECKER_SECONDS = 1200


def now() -> tuple[int, int]:
    return divmod(time.monotonic_ns(), 10**9)


def tally(names: Iterable[str]) -> str:
    return ", ".join(f"{count} {name}" for name, count in Counter(names).most_common()) or "none"


def check_history(calls: list[Any], checker: Path, directory: Path) -> None:
    def check(name: str, calls: list[Any]) -> subprocess.CompletedProcess[str]:
        lines = "".join(json.dumps(call) + "\n" for call in calls)
        (directory / f"{name}.jsonl").write_text(lines)
        return subprocess.run([checker], input=lines, capture_output=True, text=True, timeout=CHECKER_SECONDS)

    served = [call for call in calls if "error" not in call]
    results = (call["told"] for call in served)
    note(f"history: {tally(told if isinstance(told, str) else next(iter(told)) for told in results)}")
    note(f"history: errors: {tally(call['error'] for call in calls if 'error' in call)}")
    verdict = check("history", calls)
    note(f"history: {(verdict.stdout + verdict.stderr).strip()}")
    expect(verdict.returncode == 0, "the checker refuses the history")
    # The last calls of a key are a get and an increment, so this repeat of the get is stale by one write.
    read = next(call for call in reversed(served) if call["does"] == "Get")
    own = [call for call in calls if call["key"] == read["key"]]
    refusal = check("tampered", [*own, read | {"asked": now(), "ended": now()}]).stderr
    is_red = "not linearizable" in refusal and "no verdict" not in refusal
    note(f"history: with one stale read added, the checker is {'red' if is_red else 'not red'}")
    expect(is_red, "the checker misses a stale read")
