"""Where a member's data is, if its unit sends etcd elsewhere. Pure, but for the shell that looks.

A unit that was edited, or a drop-in, may name a directory in which this member never was: its data lies where we put
it, which the inventory and the unit's own guard tell. Nobody may take it for lost.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from .. import untrusted
from ..desired.inventory import words
from .data_directory import log_ids, read_contents
from .state import Data, HostState, WrongDataDir


@dataclass(frozen=True)
class DataLocation:
    """One place, and what it holds."""

    data: str
    wal: str
    holds: tuple[Data, Data]
    ids: tuple[int, int] | None
    """Of cluster and member, by the log."""

    def member(self, marked: tuple[int, int] | None) -> bool:
        """Whether a member is there, data and log; and the one that the host is `marked` as, if it is."""
        whole = self.holds[0] is Data.MEMBER and (not self.wal or self.holds[1] is Data.MEMBER)
        return whole and (marked is None or self.ids is None or self.ids == marked)


def places(said: Mapping[str, Sequence[str]]) -> tuple[DataLocation, ...]:
    """Read what the shell saw."""
    return tuple(_place(lines) for name, lines in said.items() if name.startswith("place "))


def _place(lines: Sequence[str]) -> DataLocation:
    named = dict(line.split("=", 1) for line in lines[:2] if "=" in line)
    return DataLocation(
        named.get("data", ""), named.get("wal", ""), read_contents(lines[2:]), log_ids(lines[2:])
    )


def found(
    seen: Sequence[DataLocation], marked: tuple[int, int] | None, by: str
) -> tuple[DataLocation | None, WrongDataDir | None]:
    """Return where the member's data is, and where etcd is sent instead; nothing if it is sent there, or has none."""
    if not seen or seen[0].member(marked):
        return None, None
    place = next((each for each in seen[1:] if each.member(marked) and _usable(each)), None)
    if place is None:
        return None, None
    sent = " and ".join(untrusted.clean(path) for path in (seen[0].data, seen[0].wal) if path)
    return place, WrongDataDir(sent or "no directory", untrusted.clean(by))


def former(seen: Sequence[DataLocation], marked: tuple[int, int] | None) -> tuple[str, ...]:
    """Name the directories with an older state of the member that has gone on where etcd was sent."""
    if not seen or not seen[0].member(marked):
        return ()
    first = {seen[0].data, seen[0].wal}
    older = [each for each in seen[1:] if each.ids and each.ids == seen[0].ids and each.member(marked)]
    return tuple(
        dict.fromkeys(
            path
            for each in older
            if _usable(each)
            for path in (each.data, each.wal)
            if path and path not in first
        )
    )


def other_data_dir(host: HostState) -> str:
    """Return the directory that a process says it has its data in, if its unit would have it elsewhere."""
    flags = dict(flag.split("=", 1) for flag in host.unit.flags or () if "=" in flag)
    runs = flags.get("--data-dir", "").rstrip("/")
    return runs if host.told and runs and runs != host.told.data else ""


def _usable(place: DataLocation) -> bool:
    try:
        return all(words.remote_path(path) == path for path in (place.data, place.wal) if path)
    except ValueError:
        return False
