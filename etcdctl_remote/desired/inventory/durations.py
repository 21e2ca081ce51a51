"""Durations as an operator types them: `30d`, `12h`, `2w`, `90m`."""

from __future__ import annotations

import re
from datetime import timedelta

from ...errors import UsageError

_UNITS = {"w": timedelta(weeks=1), "d": timedelta(days=1), "h": timedelta(hours=1), "m": timedelta(minutes=1)}
_FORM = re.compile(r"([0-9]+)([wdhm])")
_DIGITS = 5
FORMS = "a whole number and a unit: 90m (minutes), 12h (hours), 30d (days), 2w (weeks)"


def parse_duration(text: str, flag: str) -> timedelta:
    """Read the value of a flag such as `--within`; UsageError names the accepted forms.

    The unit is required: a bare number could mean days or seconds.
    """
    match = _FORM.fullmatch(text.strip())
    if match is None:
        raise UsageError(f"{flag} {text!r} is not a duration", f"use {FORMS}")
    if len(match[1]) > _DIGITS:
        raise UsageError(f"{flag} {text!r} is too long", "use at most five digits, for example 400d (days)")
    return int(match[1]) * _UNITS[match[2]]


def duration(span: timedelta) -> str:
    """Write a duration in the largest unit that gives a whole number, as `parse_duration` reads it."""
    return next(
        (f"{span // unit}{name}" for name, unit in _UNITS.items() if span and not span % unit),
        f"{span // _UNITS['m']}m",
    )
