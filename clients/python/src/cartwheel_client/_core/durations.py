"""Durations: seconds, a `timedelta`, or the text that the command line and HTTP take.

The text has the grammar of the Rust crate humantime, in any case. tests/durations.txt has examples.
"""

import re
from datetime import timedelta

_SECOND = 10**9
_NANOSECONDS = {
    unit: length
    for units, length in {
        "ns nsec nanos": 1,
        "us µs usec": 10**3,
        "ms msec millis": 10**6,
        "s sec secs second seconds": _SECOND,
        "m min mins minute minutes": 60 * _SECOND,
        "h hr hrs hour hours": 3600 * _SECOND,
        "d day days": 86_400 * _SECOND,
        "w wk wks week weeks": 604_800 * _SECOND,
        "month months": 2_630_016 * _SECOND,
        "y yr yrs year years": 31_557_600 * _SECOND,
    }.items()
    for unit in units.split()
}
_PART = r"([0-9]+)\s*(?:\.\s*([0-9]+)\s*)?([^0-9\s.]+)\s*"


def seconds(name: str, duration: object) -> float:
    if isinstance(duration, int | float) and not isinstance(duration, bool):
        return duration
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if isinstance(duration, str) and (length := _parse(name, duration.strip())) is not None:
        return length / _SECOND
    raise ValueError(f'{name} must be seconds, a timedelta, or a text such as "90s" or "1h30m"')


def ttl_ms(ttl: object) -> int:
    """A time to live in milliseconds; zero for "never"."""
    if isinstance(ttl, str) and ttl.strip().lower() == "never":
        return 0
    if not 0 < (length := seconds("ttl", ttl)) < 2**64 // 1000:
        raise ValueError(f'ttl must be positive or "never", not {ttl!r}')
    return max(round(length * 1000), 1)


def _parse(name: str, text: str) -> int | None:
    """The nanoseconds of a text, or None if the text is no duration."""
    if not re.fullmatch(f"0|(?:{_PART})+", text):
        return None
    total = 0
    for whole, fraction, unit in re.findall(_PART, text):
        if unit == "M":
            n = f"{whole}.{fraction}" if fraction else whole
            raise ValueError(
                f"{name}: {n}M may mean {n} minutes or {n} months: write {n}m or {n}months"
            )
        if (length := _NANOSECONDS.get(unit.lower())) is None or (fraction and length == 1):
            return None
        # humantime refuses to round, and counts the fractions of hours and above in seconds.
        step = _SECOND if length >= _NANOSECONDS["h"] else 1
        steps, rest = divmod(int(whole + fraction) * length, 10 ** len(fraction) * step)
        if rest:
            return None
        total += steps * step
    return total if total < 2**64 * _SECOND else None
