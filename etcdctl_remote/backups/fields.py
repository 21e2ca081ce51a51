"""Validate the values of a manifest. Each function returns the value, or raises ValueError or TypeError. Pure."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any, TypeVar

from ..values.untrusted import matching

T = TypeVar("T", str, bool)

YEARS = range(2000, 9000)
"""Years that are safe for date arithmetic: adding an hour at the end of the calendar would overflow."""
LONGEST = 1e9
"""The longest plausible duration, in seconds."""


def text(key: str, value: object, pattern: re.Pattern[str], *, empty: bool = False) -> str:
    """Return a text that matches a pattern in full."""
    found = matching(pattern, value)
    if not found and not (empty and value == ""):
        raise ValueError(f"its {key} cannot be {value!r}")
    return found


def hex(key: str, value: object, digits: int) -> int:
    """Read a hex number of at most `digits` digits, as etcdctl writes ids."""
    return int(text(key, value, re.compile(f"[0-9a-f]{{1,{digits}}}")), 16)


def either(value: object, *may: T) -> T:
    """Return one of these."""
    for each in may:
        if type(value) is type(each) and value == each:
            return each
    raise ValueError(f"{value!r} is not one of {', '.join(map(repr, may))}")


def several(value: object) -> list[Any]:
    """Return a list."""
    if not isinstance(value, list):
        raise TypeError(f"{value!r} is not a list")
    return value


def seconds(value: object) -> float:
    """Return how long something took."""
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= LONGEST:
        raise ValueError(f"{value!r} is not a valid duration")
    return float(value)


def time(value: object) -> datetime:
    """Read a time. It must have a time zone."""
    found = datetime.fromisoformat(value) if isinstance(value, str) else None
    if found is None or found.tzinfo is None:
        raise ValueError(f"{value!r} is not a time with a time zone")
    if found.year not in YEARS:
        raise ValueError(f"{value!r} is not a plausible time for a backup")
    return found.astimezone(UTC)


def written(time: datetime) -> str:
    """Write an instant as `time` reads it."""
    return time.astimezone(UTC).isoformat()
