"""The attempts of one request: their limits, and the error that they add up to."""

import time
from collections import Counter
from collections.abc import Sequence

from ..errors import Attempt, Error, NotAllowed, OutcomeUnknown, Refusal, WrongCluster
from . import frames, refusals
from .health import jitter
from .steps import Failure

# Dedup ids expire, so a later retry of a write could bring back a value that was replaced.
WRITE_TIME_MAX = 60.0


class Attempts:
    def __init__(self, deadline: float, retries: int, *, is_write: bool = False) -> None:
        self.deadline = min(deadline, time.monotonic() + WRITE_TIME_MAX) if is_write else deadline
        self.is_write = is_write
        self.retries = retries
        self.is_repeat = False
        """Whether the write was sent before, or may have been."""
        self.failed: list[Attempt] = []
        self.tried: list[str] = []
        self.unconnected: dict[str, Failure] = {}
        """The endpoints that accepted no connection in this round."""
        self._backoff = 0.02

    def flags(self) -> int:
        return frames.REPEATED if self.is_repeat else frames.REQUEST

    def note(self, endpoint: str, failure: Failure, *, may_be_applied: bool) -> Attempt:
        """Describes a failed attempt. If it is in doubt, all further attempts are repeats."""
        in_doubt = self.is_write and may_be_applied
        self.is_repeat |= in_doubt
        return Attempt(endpoint, failure.error, str(failure), failure.refusal, in_doubt)

    def fail(self, endpoint: str, failure: Failure, *, may_be_applied: bool) -> None:
        self.failed.append(self.note(endpoint, failure, may_be_applied=may_be_applied))

    def allows(self, pause: float) -> bool:
        return time.monotonic() + pause < self.deadline

    def retry(self, refusal: Refusal | None = None) -> float | None:
        """Uses up a retry, and returns the pause before it; `None` if the request must end.

        Without a refusal there is no pause, since the next attempt goes to another node.
        """
        if self.retries == 0 or (refusal is not None and not refusals.is_retryable(refusal)):
            return None
        # A rate limit slows a caller down until its deadline: a large batch needs many rounds.
        if refusal is None or refusal.name != "RateLimited":
            self.retries -= 1
        self.unconnected.clear()
        pause = 0.0
        if refusal is not None:
            pause = refusals.retry_after(refusal) + self._backoff * (1 + jitter())
            self._backoff = min(self._backoff * 4, 1.0)
        return pause if self.allows(pause) else None


def error_of(attempts: Sequence[Attempt]) -> Error:
    """The error of a request: that of its last attempt, unless any attempt is in doubt."""
    deciding = _deciding(attempts)
    refusal = deciding[-1].refusal
    is_settled = refusal is not None and refusals.is_definite(refusal)
    # A refused login says more than another endpoint that is down.
    refused = [attempt for attempt in deciding if issubclass(attempt.error, NotAllowed)]
    last = refused[-1] if refused and not is_settled else deciding[-1]
    error = last.error(_listed(attempts))
    error.attempts, error.refusal = tuple(attempts), last.refusal
    if is_settled or error.outcome_is_unknown or not any(attempt.in_doubt for attempt in attempts):
        return error
    unknown = OutcomeUnknown(f"the write may have been applied: {error}")
    unknown.attempts, unknown.refusal, unknown.__cause__ = error.attempts, error.refusal, error
    return unknown


def _deciding(attempts: Sequence[Attempt]) -> Sequence[Attempt]:
    """Leaves out the attempts at other clusters, unless every endpoint belongs to one.

    `WrongCluster` ends watches and locks, which must outlast an outage of their own cluster.
    """
    latest = {attempt.endpoint: attempt.error for attempt in attempts}
    if all(error is WrongCluster for error in latest.values()):
        return attempts
    return [attempt for attempt in attempts if attempt.error is not WrongCluster]


def _listed(attempts: Sequence[Attempt]) -> str:
    counts = Counter(f"{attempt.endpoint}: {attempt.message}" for attempt in attempts)
    return "; ".join(text if n == 1 else f"{text} ({n} times)" for text, n in counts.items())
