"""Tail latencies under a fault, judged against those before the fault. A fault begins at the time 0."""

import math
import re
from collections import Counter, defaultdict
from dataclasses import dataclass

from traffic.open_loop import Sample

P99_FACTOR, P999_FACTOR = 5, 10
# Above this healthy p99, the machine is so busy that the relative targets would hide most faults.
HEALTHY_P99_MAX_MS = 50


def percentile(values: list[float], permille: int) -> float:
    """By nearest rank, so the p99.9 of fewer than 1000 values is their maximum."""
    return round(sorted(values)[math.ceil(len(values) * permille / 1000) - 1], 2)


@dataclass
class Tail:
    """Each percentile is that of the worst operation. A failed request counts with the time until its error."""

    requests: int
    errors: int
    p50_ms: float
    p99_ms: float
    p999_ms: float
    generator_lag_p999_ms: float

    @classmethod
    def of(cls, samples: list[Sample]) -> "Tail":
        latencies = defaultdict(list)
        for sample in samples:
            latencies[sample.operation].append(sample.ms)
        worst = [max(percentile(own, permille) for own in latencies.values()) for permille in (500, 990, 999)]
        errors = sum(sample.error is not None for sample in samples)
        return cls(len(samples), errors, *worst, percentile([sample.lag_ms for sample in samples], 999))


@dataclass
class Comparison:
    healthy: Tail
    fault: Tail
    missed: list[str]

    @classmethod
    def of(cls, samples: list[Sample]) -> "Comparison":
        # A request that the fault catches in flight must not raise the healthy percentiles.
        healthy = Tail.of([sample for sample in samples if sample.at + sample.ms / 1000 < 0])
        fault = Tail.of([sample for sample in samples if sample.at + sample.ms / 1000 >= 0])
        targets = {
            "errors": healthy.errors + fault.errors == 0,
            "p99": fault.p99_ms <= P99_FACTOR * healthy.p99_ms,
            "p99.9": fault.p999_ms <= P999_FACTOR * healthy.p999_ms,
            "quiet baseline": healthy.p99_ms <= HEALTHY_P99_MAX_MS,
        }
        return cls(healthy, fault, [target for target, is_met in targets.items() if not is_met])

    def __str__(self) -> str:
        fault, healthy = (f"{tail.p99_ms:.0f} / {tail.p999_ms:.0f}" for tail in (self.fault, self.healthy))
        verdict = f"**misses {', '.join(self.missed)}**" if self.missed else "ok"
        return f"{fault} ({healthy}), {self.healthy.errors + self.fault.errors} errors: {verdict}"


def timeline(samples: list[Sample], slow_ms: float) -> list[str]:
    """A line for each second with slow requests, and for each error text apart from its numbers."""
    seconds, errors, lines = defaultdict(list), defaultdict(list), []
    for sample in samples:
        if sample.ms > slow_ms:
            seconds[math.floor(sample.at)].append(sample)
        if sample.error:
            errors[sample.operation, re.sub(r"\d+", "", sample.error)].append(sample)
    for slow in seconds.values():
        worst = max(slow, key=lambda sample: sample.ms)
        lines.append(
            f"{_summary(slow)} over {slow_ms:.0f} ms; worst {worst.ms:.0f} ms: {worst.operation} {worst.key} "
            f"at {worst.at:+.3f} s, generator lag {worst.lag_ms:.0f} ms"
        )
    return lines + [f"{_summary(failed)} FAILED: {failed[0].error}" for failed in errors.values()]


def _summary(samples: list[Sample]) -> str:
    counts = sorted(Counter(sample.operation for sample in samples).items())
    return f"{samples[0].at:+.2f} to {samples[-1].at:+.2f} s: {', '.join(f'{count} {name}' for name, count in counts)}"
