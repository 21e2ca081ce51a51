"""Sizes and durations as a person, or etcdctl, writes them."""

from __future__ import annotations

from datetime import timedelta


def size(count: float) -> str:
    """Write bytes with a binary unit: `20 KiB`, `1.5 GiB`."""
    if abs(count) < 1024:
        return f"{count:.0f} B"
    for unit in ("KiB", "MiB", "GiB", "TiB"):
        count /= 1024
        if abs(count) < 1024 or unit == "TiB":
            break
    return f"{count:.1f}".removesuffix(".0") + f" {unit}"


def go_duration(milliseconds: float) -> str:
    """Write the time of one request as Go's `time.Duration` prints itself: `812.4µs`, `2.192932ms`, `1.5s`."""
    unit, factor = ("µs", 1e3) if milliseconds < 1 else ("ms", 1) if milliseconds < 1000 else ("s", 1e-3)
    return f"{milliseconds * factor:.9f}".rstrip("0").removesuffix(".") + unit


def seconds(count: float) -> str:
    """Write a step's duration: `0.8 s`, `75 s`."""
    return f"{count:.1f} s" if count < 10 else f"{count:.0f} s"


def age(span: timedelta) -> str:
    """Write an age as one says it: `45 min`, `26 h`, `12 d`."""
    minutes = max(0, int(span.total_seconds() // 60))
    if minutes < 120:
        return f"{minutes} min"
    return f"{minutes // 60} h" if minutes < 60 * 72 else f"{minutes // (60 * 24)} d"
