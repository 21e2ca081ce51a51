"""Read the entries of a journal back. Each is checked here, and damaged ones are skipped.

A journal is kept beside its inventory for years: computers crash in mid-line, disks fill, people edit and merge.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from ..errors import UsageError

Entry = dict[str, Any]
Tell = Callable[[str], None]

_KINDS: dict[type | tuple[type, ...], str] = {
    str: "run at event task cluster who boot host step title text error message release cluster_id name sha256 manifest why "
    "kind code",
    int: "pid exit changes number total revision before after acknowledged lost fell_from",
    bool: "accepted",
    (int, float): "clock seconds longest_gap",
    dict: "arguments",
    list: "stages hosts runs",
}
"""The type of each field, in any event. Unknown fields come from a newer version of this program."""
_FIELDS = {name: kind for kind, names in _KINDS.items() for name in names.split()}
_NEEDED = {
    "revision": ("at", "cluster_id", "revision"),
    "baseline": ("at", "cluster_id", "revision", "name", "accepted", "fell_from"),
    "reached": ("at", "release"),
    "defragmented": ("host", "before", "after", "seconds"),
    "backup": ("manifest",),
}
"""The fields that later runs rely on, besides `run` and `event`."""
_BEGINS, _ENDS = '{"run": ', "}"
"""How our lines begin and end. A line with this beginning but another end was truncated."""
SHOWN = 60
"""Characters of a damaged line that are shown, so that the user can find it."""
BLOCK = 1 << 16
"""Bytes that are read at once."""


def quiet(line: str) -> None:
    """Discard the line."""


def entries(lines: Iterable[str], tell: Tell = quiet) -> Iterator[Entry]:
    """Yield the entries of these lines. Damaged lines are skipped, and reported to `tell` when reading stops.

    A truncated line is not reported: that is what a crash leaves behind.
    """
    damaged: list[str] = []
    try:
        for line in lines:
            found = entry(line)
            if found is not None:
                yield found
            elif line.strip() and not (line.startswith(_BEGINS) and not line.endswith(_ENDS)):
                damaged.append(line[:SHOWN])
    finally:
        if damaged:
            more = f", and {len(damaged) - 1} more" if len(damaged) > 1 else ""
            tell(f"skipped a damaged line of the journal: {damaged[0]!r}{more}")


def entry(line: str) -> Entry | None:
    """Read one line; None if it is truncated, is not a JSON object, or has a field of the wrong type."""
    try:
        found = json.loads(line)
    except (ValueError, RecursionError):
        return None
    return found if isinstance(found, dict) and _sound(found) else None


def backwards(path: Path) -> Iterator[str]:
    """Yield a file's lines, the last one first, without loading the whole file; none if there is no file."""
    try:
        if not path.exists():
            return
        with path.open("rb") as file:
            at, rest = file.seek(0, os.SEEK_END), b""
            while at:
                size = min(at, max(BLOCK, len(rest)))
                at = file.seek(at - size)
                rest, *lines = (file.read(size) + rest).split(b"\n")
                yield from (line.decode("utf-8", "replace") for line in reversed(lines))
            yield rest.decode("utf-8", "replace")
    except OSError as error:
        raise UsageError(
            f"{path} cannot be read: {error.strerror}", "make it readable for your user, or move it away"
        ) from error


def _sound(found: Mapping[str, Any]) -> bool:
    for name, value in found.items():
        if value is not None and name in _FIELDS and not isinstance(value, _FIELDS[name]):
            return False
    if found.get("run") is None or (event := found.get("event")) is None or not _timed(found.get("at")):
        return False
    if any(found.get(name) is None for name in _NEEDED.get(event, ())):
        return False
    asked = (found.get("arguments") or {}).values()
    return all(map(_argument, asked)) and all(map(_stage, found.get("stages") or ()))


def _timed(at: str | None) -> bool:
    try:
        return at is None or datetime.fromisoformat(at).tzinfo is not None
    except ValueError:
        return False


def _argument(value: object) -> bool:
    return not isinstance(value, dict) and (
        not isinstance(value, list) or all(isinstance(one, str) for one in value)
    )


def _stage(found: object) -> bool:
    steps = found.get("steps") if isinstance(found, dict) else None
    return isinstance(steps, list) and all(isinstance(step, dict) for step in steps)
