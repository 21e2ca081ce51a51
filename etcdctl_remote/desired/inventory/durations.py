"""Durations as an operator types them: `30d`, `12h`, `2w`, `90m`."""

from datetime import timedelta

from ...errors import UsageError
from ...values.quantities import read_duration

_UNITS = {"w": timedelta(weeks=1), "d": timedelta(days=1), "h": timedelta(hours=1), "m": timedelta(minutes=1)}
_LONGEST = 99_999 * _UNITS["w"]  # the limit of five digits
FORMS = "a whole number and a unit: 90m (minutes), 12h (hours), 30d (days), 2w (weeks)"
INTERVALS = ("5m", "6m", "10m", "12m", "15m", "20m", "30m", "1h", "2h", "3h", "4h", "6h", "8h", "12h", "1d")
"""How often the hosts can take a backup. Each divides an hour or a day, so that all timers fire at the same times."""


def parse_duration(text: str, flag: str, least: timedelta = timedelta()) -> timedelta:
    """Read the value of a flag such as `--within`; UsageError names the accepted forms.

    The unit is required: a bare number could mean days or seconds.
    """
    seconds = read_duration(text.strip(), "s")
    if seconds is not None and seconds < least.total_seconds():
        raise UsageError(f"{flag} {text} is too short", f"the minimum is {duration(least)}")
    if seconds is None or seconds % 60:
        raise UsageError(f"{flag} {text!r} is not a duration in whole minutes", f"use {FORMS}")
    if seconds > _LONGEST.total_seconds():
        raise UsageError(f"{flag} {text!r} is too long", "use at most five digits, for example 400d (days)")
    return timedelta(seconds=seconds)


def duration(span: timedelta) -> str:
    """Write a duration in the largest unit that gives a whole number, as `parse_duration` reads it."""
    for name, unit in _UNITS.items():
        if span and not span % unit:
            return f"{span // unit}{name}"
    return f"{span // _UNITS['m']}m"
