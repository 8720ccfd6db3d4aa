"""The three ways to check: at once, at the end of the scenario, and eventually."""

import time
from collections.abc import Callable
from typing import Any

from cartwheel_client import Error
from driver.processes import Failure
from driver.results import note

# Longer than the GC of a million tombstones takes with default settings.
PATIENCE = 1200
REPORT_SECONDS = 60

violations: list[str] = []


def ensure(holds: object, violation: str) -> None:
    if not holds:
        raise Failure(violation)


def expect(holds: object, violation: str) -> None:
    """Like `ensure`, but the scenario goes on, and fails at its end."""
    if not holds:
        violations.append(violation)
        note(f"VIOLATION: {violation}")


def until(attempt: Callable[[], Any], limit: float = PATIENCE) -> Any:
    """Repeats an attempt for `limit` seconds, until no check and no request of it fails. Returns its result."""
    began, report_at = time.monotonic(), REPORT_SECONDS
    while True:
        try:
            return attempt()
        except (Failure, Error) as error:
            waited = time.monotonic() - began
            ensure(waited < limit, f"after {limit} s: {error}")
            if waited > report_at:
                note(f"waiting for {report_at} s: {error}")
                report_at += REPORT_SECONDS
        time.sleep(0.2)
