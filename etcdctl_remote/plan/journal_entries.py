"""Read the entries of a journal back. Each is checked here, and damaged ones are skipped.

A journal lives beside its inventory for years. Crashes, full disks, edits and merges can all damage its lines.
"""

import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from pathlib import Path
from typing import Any

from ..errors import UsageError
from ..local import presence

Entry = dict[str, Any]
Tell = Callable[[str], None]

_NAMES_BY_TYPE: dict[type | tuple[type, ...], str] = {
    str: "run at event task cluster who boot host step title text error message release cluster_id name sha256 manifest why "
    "kind code member_id log_id decision data wal taken_at lost_keys url",
    int: "pid exit changes number total revision before after acknowledged lost fell_from",
    bool: "accepted ci drilled copies_store",
    (int, float): "clock seconds longest_gap",
    dict: "arguments",
    list: "stages hosts runs added gone",
}
"""The names of all events' fields, by type. Other fields are not checked: a newer version may have written them."""
_FIELD_TYPES = {name: kind for kind, names in _NAMES_BY_TYPE.items() for name in names.split()}
_REQUIRED_FIELDS = {
    "revision": ("at", "cluster_id", "revision"),
    "baseline": ("at", "cluster_id", "revision", "name", "accepted", "fell_from"),
    "newer-data": ("at", "host", "cluster_id", "member_id", "log_id", "revision", "decision"),
    "stray-data": ("host", "cluster_id", "data", "wal"),
    "reached": ("at", "release"),
    "defragmented": ("host", "before", "after", "seconds"),
    "backup": ("manifest",),
    "location": ("at", "url", "added", "gone"),
    "stored": ("taken_at", "drilled", "lost_keys", "copies_store"),
}
"""The fields that later runs rely on, besides `run` and `event`."""
_LINE_START = '{"run": '
_LINE_END = "}"
SHOWN = 60
"""Characters of a damaged line that are shown, so that the user can find it."""
BLOCK = 1 << 16
"""Bytes that are read at once."""
_MAKE_READABLE = "make it readable for your user, or move it away"


@dataclass(frozen=True)
class Baseline:
    """A revision that a task has seen. Under this cluster ID, a lower one means that data was lost."""

    cluster_id: int
    revision: int
    name: str = ""
    """The name of the backup that has this revision; empty if the task only asked the members."""
    accepted: bool = False
    """Whether it replaces all earlier baselines, as a sound backup's does. If not, it counts only if it is higher."""
    fell_from: int = 0
    """The revision that the cluster had reached before it lost its history; 0 if it has lost none."""

    @property
    def is_sighting(self) -> bool:
        """Whether a task that took no backup saw that the revision has fallen."""
        return bool(self.fell_from) and not self.name


class DataDecision(StrEnum):
    """What has become of a member's newer data. The journal stores the values: never change one."""

    OPEN = "open"
    GIVEN_UP = "given-up"
    """The operator has accepted the other members' data, so this member must be replaced."""
    AGREES = "agrees"
    """The member served the accepted data, so nothing is left to do."""


@dataclass(frozen=True)
class NewerMember:
    """A member that was seen with acknowledged writes which the other members lacked."""

    host: str
    cluster_id: int
    member_id: int
    log_id: str
    """Identifies the member's write-ahead log. A restore by hand keeps the cluster and member IDs, but changes `log_id`."""
    revision: int
    """The revision of its database; 0 if unknown."""
    at: datetime
    """When this was recorded."""
    decision: DataDecision = DataDecision.OPEN


@dataclass(frozen=True)
class StrayData:
    """A member was seen with its data in other directories than the inventory's."""

    host: str
    cluster_id: int
    data: str
    wal: str
    """The directory of its log; empty if that is in `data`."""


def journal_path(inventory: Path) -> Path:
    return inventory.with_suffix(".journal.jsonl")


def read_lines(path: Path) -> Iterator[str]:
    """Yield a journal's lines; none if there is no such file. UsageError if it cannot be read."""
    try:
        if presence.exists(path):
            with path.open(encoding="utf-8", errors="replace") as file:
                yield from (line.rstrip("\n") for line in file)
    except OSError as error:
        raise UsageError(f"{path} cannot be read: {error.strerror}", _MAKE_READABLE) from error


def entries_of(inventory: Path, event: str) -> Iterator[Entry]:
    """Yield the entries of one event in an inventory's journal. Other lines are not even parsed."""
    with suppress(UsageError):  # tasks that write report a journal that cannot be read
        lines = (line for line in read_lines(journal_path(inventory)) if f'"{event}"' in line)
        yield from (entry for entry in entries(lines) if entry["event"] == event)


def own_runs(inventory: Path) -> set[str]:
    return {start["run"] for start in entries_of(inventory, "start")}


def known_runs(inventory: Path) -> set[str]:
    """Return the IDs of a folder's own runs, and of other folders' runs whose values its inventory has had."""
    runs = set[str]()
    with suppress(UsageError):  # as above
        for past in entries(read_lines(journal_path(inventory))):
            runs |= {past["run"], *map(str, past.get("runs") or ())}
    return runs


def recorded_backups(lines: Iterable[str]) -> tuple[tuple[str, ...], frozenset[str]]:
    """Return the names of the backups taken from here, in order, and the checksums of all recorded manifests.

    An entry of `backup.verify` adds only a checksum: it does not show when that backup was taken.
    """
    backup_runs: set[str] = set()
    names: list[str] = []
    checksums: set[str] = set()
    for entry in entries(line for line in lines if '"backup"' in line):  # parse only lines that can matter
        if entry["event"] == "start" and entry.get("task") == "backup":
            backup_runs.add(entry["run"])
        elif entry["event"] == "backup":
            checksums.add(entry["manifest"])
            if entry["run"] in backup_runs:
                names.append(entry.get("name") or "")
    return tuple(names), frozenset(checksums)


def quiet(line: str) -> None:
    """Discard a report of damaged lines."""


def entries(lines: Iterable[str], tell: Tell = quiet) -> Iterator[Entry]:
    """Yield the entries of these lines. Damaged lines are skipped, and reported to `tell` when reading stops.

    A truncated line is not reported: that is what a crash leaves behind.
    """
    damaged: list[str] = []
    try:
        for line in lines:
            parsed = entry(line)
            if parsed is not None:
                yield parsed
            elif line.strip() and not _is_truncated(line):
                damaged.append(line[:SHOWN])
    finally:
        if damaged:
            others = f", and {len(damaged) - 1} more" if len(damaged) > 1 else ""
            tell(f"skipped a damaged line of the journal: {damaged[0]!r}{others}")


def _is_truncated(line: str) -> bool:
    return line.startswith(_LINE_START) and not line.endswith(_LINE_END)


def entry(line: str) -> Entry | None:
    """Read one line; None if it is truncated, is not a JSON object, or has a field of the wrong type."""
    try:
        parsed = json.loads(line)
    except ValueError, RecursionError:
        return None
    return parsed if isinstance(parsed, dict) and _is_valid_entry(parsed) else None


def read_backwards(path: Path) -> Iterator[str]:
    """Yield a file's lines, the last one first, without loading the whole file; none if there is no file."""
    try:
        if not presence.exists(path):
            return
        with path.open("rb") as file:
            offset = file.seek(0, os.SEEK_END)
            rest = b""  # the end of a line that begins in an earlier block
            while offset:
                size = min(offset, max(BLOCK, len(rest)))  # reads grow with a very long line
                offset = file.seek(offset - size)
                rest, *whole_lines = (file.read(size) + rest).split(b"\n")
                yield from (line.decode("utf-8", "replace") for line in reversed(whole_lines))
            yield rest.decode("utf-8", "replace")
    except OSError as error:
        raise UsageError(f"{path} cannot be read: {error.strerror}", _MAKE_READABLE) from error


def _is_valid_entry(fields: Mapping[str, Any]) -> bool:
    for name, value in fields.items():
        if value is not None and name in _FIELD_TYPES and not isinstance(value, _FIELD_TYPES[name]):
            return False
    event = fields.get("event")
    if fields.get("run") is None or event is None:
        return False
    if not all(_is_valid_time(fields.get(name)) for name in ("at", "taken_at")):
        return False
    if any(fields.get(name) is None for name in _REQUIRED_FIELDS.get(event, ())):
        return False
    arguments = (fields.get("arguments") or {}).values()
    return all(map(_is_valid_argument, arguments)) and all(map(_is_valid_stage, fields.get("stages") or ()))


def _is_valid_time(at: str | None) -> bool:
    try:
        return at is None or datetime.fromisoformat(at).tzinfo is not None
    except ValueError:
        return False


def _is_valid_argument(value: object) -> bool:
    if isinstance(value, list):
        return all(isinstance(item, str) for item in value)
    return not isinstance(value, dict)


def _is_valid_stage(stage: object) -> bool:
    steps = stage.get("steps") if isinstance(stage, dict) else None
    return isinstance(steps, list) and all(isinstance(step, dict) for step in steps)
