"""Sizes, durations and lists as a person, or etcdctl, writes them."""

import math
import re
from collections.abc import Iterable, Sequence
from datetime import timedelta
from fractions import Fraction

_NUMBER = r"([0-9]{1,20}(?:\.[0-9]{1,9})?) ?"
_SIZE = re.compile(rf"{_NUMBER}(?:b|([kmgt])(i?b?))", re.I | re.A)  # `512b`, `8G`, `8 GiB`, `1.5GB`
_TERM = re.compile(rf"{_NUMBER}([a-zµ]+) ?")  # one number with its unit: `1h30m` has two terms
_SECONDS_BY_SPELLINGS = {
    "us µs": "1e-6",
    "ms msec millisecond milliseconds": "1e-3",
    "s sec secs second seconds": "1",
    "m min mins minute minutes": "60",
    "h hr hrs hour hours": "3600",
    "d day days": "86400",
    "w week weeks": "604800",
    "y year years": "31536000",
}
_SECONDS = {
    unit: Fraction(length) for units, length in _SECONDS_BY_SPELLINGS.items() for unit in units.split()
}
_BYTES = {"B": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40, "MB": 10**6, "GB": 10**9}


def read_size(text: str) -> int | None:
    """Read a size with a unit, in bytes. As in coreutils, `8G` and `8GiB` are binary, and `8GB` is decimal."""
    match = _SIZE.fullmatch(text)
    if match is None:
        return None
    number, prefix, suffix = match.groups()
    power = "KMGT".index(prefix.upper()) + 1 if prefix else 0
    base = 1000 if suffix in ("b", "B") else 1024
    return math.ceil(Fraction(number) * Fraction(base) ** power)


def read_duration(text: str, unit: str) -> int | None:
    """Read `250ms`, `1h30m` or `7 days` in `unit`, such as `ms`; None if it is invalid, or no whole number of those."""
    terms = _TERM.findall(text)
    leftover = _TERM.sub("", text)
    if not terms or leftover or any(word not in _SECONDS for _, word in terms):
        return None
    count = sum(Fraction(number) * _SECONDS[word] for number, word in terms) / _SECONDS[unit]
    return int(count) if count.denominator == 1 else None


def size(count: float) -> str:
    """Write bytes with a binary unit: `20 KiB`, `1.5 GiB`."""
    if abs(count) < 1024:
        return f"{count:.0f} B"
    for unit in ("KiB", "MiB", "GiB", "TiB"):
        count /= 1024
        if abs(count) < 1024 or unit == "TiB":
            break
    return f"{count:.1f}".removesuffix(".0") + f" {unit}"


def exact_size(count: int) -> str:
    """Write bytes in the largest unit that gives a whole number, as `read_size` reads it: `10G`, `500MB`."""
    whole = {unit: count // length for unit, length in _BYTES.items() if not count % length}
    unit = min(whole, key=lambda unit: whole[unit])
    return f"{whole[unit]}{unit}"


def go_duration(milliseconds: float) -> str:
    """Write the time of one request as Go's `time.Duration` prints itself: `812.4µs`, `2.192932ms`, `1.5s`."""
    if milliseconds < 1:
        return _without_trailing_zeros(milliseconds * 1e3) + "µs"
    if milliseconds < 1000:
        return _without_trailing_zeros(milliseconds) + "ms"
    return _without_trailing_zeros(milliseconds * 1e-3) + "s"


def _without_trailing_zeros(number: float) -> str:
    return f"{number:.9f}".rstrip("0").removesuffix(".")


def seconds(count: float) -> str:
    """Write a duration: `0.8 s`, `75 s`."""
    return f"{count:.1f} s" if count < 10 else f"{count:.0f} s"


def age(span: timedelta) -> str:
    """Write an age roughly: `45 min`, `26 h`, `12 d`."""
    minutes = max(0, int(span.total_seconds() // 60))
    if minutes < 120:
        return f"{minutes} min"
    return f"{minutes // 60} h" if minutes < 60 * 72 else f"{minutes // (60 * 24)} d"


def pluralize(count: int, noun: str) -> str:
    """Write `1 node`, `3 nodes`."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def join_words(things: Iterable[object]) -> str:
    """Join things as a sentence does: `n1, n2 and n3`. Each is named once."""
    *others, last = dict.fromkeys(map(str, things)) or [""]
    return f"{', '.join(others)} and {last}" if others else last


def join_first(words: Sequence[str], limit: int) -> str:
    """Name the first few, and count the rest: `n1, n2 and 3 more`."""
    more = f" and {len(words) - limit} more" if len(words) > limit else ""
    return ", ".join(words[:limit]) + more
