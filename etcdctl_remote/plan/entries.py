"""The entries of a journal, read back: each is checked here, and what is damaged is passed over.

A journal lies beside its inventory for years: laptops die in mid-line, disks fill, people edit and merge.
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
    int: "pid exit changes number total revision before after acknowledged lost",
    (int, float): "clock seconds longest_gap",
    dict: "arguments",
    list: "stages hosts",
}
"""What a field holds in whatever event it stands, if anything; other fields are a newer release's."""
_FIELDS = {name: kind for kind, names in _KINDS.items() for name in names.split()}
_NEEDED = {
    "revision": ("at", "cluster_id", "revision"),
    "reached": ("at", "release"),
    "defragmented": ("host", "before", "after", "seconds"),
    "backup": ("manifest",),
}
"""What later runs go by, beside `run` and `event`."""
_BEGINS, _ENDS = '{"run": ', "}"
"""How our lines do: one that only begins so was cut off."""
SHOWN = 60
"""Characters of a damaged line that are shown, to find it by."""
BLOCK = 1 << 16
"""Bytes that are read at once."""


def quiet(line: str) -> None:
    """Tell nobody."""


def entries(lines: Iterable[str], tell: Tell = quiet) -> Iterator[Entry]:
    """Read these lines, but for those that are damaged: `tell` is told of them at the end, or where no more is read.

    Not of one that was cut off, as a dead laptop leaves its last one.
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
            more = f", and {len(damaged) - 1} more" * (len(damaged) > 1)
            tell(f"passed over a damaged line of the journal: {damaged[0]!r}{more}")


def entry(line: str) -> Entry | None:
    """Read one line; None if it is no entry: cut off, no object, or with fields of another kind."""
    try:
        found = json.loads(line)
    except (ValueError, RecursionError):
        return None
    return found if isinstance(found, dict) and _sound(found) else None


def backwards(path: Path) -> Iterator[str]:
    """Read a file's lines, the last one first, with no more in memory than a few of them; none if there is no file."""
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
            f"{path} cannot be read: {error.strerror}", "make it yours, or move it away"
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
