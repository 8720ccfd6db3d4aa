"""Durations: seconds, a `timedelta`, or the text that the command line and HTTP take."""

import re
from datetime import timedelta

_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
_PART = "([0-9]+)(ms|s|m|h|d)"


def seconds(name: str, duration: object) -> float:
    if isinstance(duration, int | float) and not isinstance(duration, bool):
        return duration
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if isinstance(duration, str) and re.fullmatch(f"(?:{_PART})+", duration):
        return sum(int(number) * _UNITS[unit] for number, unit in re.findall(_PART, duration))
    raise ValueError(f'{name} must be seconds, a timedelta, or a text such as "90s" or "1h30m"')


def ttl_ms(ttl: object) -> int:
    """A time to live in milliseconds; zero for "never"."""
    if ttl == "never":
        return 0
    if not 0 < (length := seconds("ttl", ttl)) < 2**64 // 1000:
        raise ValueError(f'ttl must be positive or "never", not {ttl!r}')
    return max(round(length * 1000), 1)
