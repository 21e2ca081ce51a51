"""Find a member's data when its unit points etcd to another directory. Pure.

An edited unit or a drop-in may name a directory that this member never used. The data is then still where we put it, and
must not be reported as lost. So the host also reports the directories in the inventory and in the unit's check for data.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from ...desired.inventory import value_checks
from ...values import untrusted
from ..host.file_state import PathState
from ..host.unit_state import WrongDataDir
from ..state import Data, HostState
from .directory import log_ids, read_contents


@dataclass(frozen=True)
class DataLocation:
    """One data directory with its log directory, and what they hold."""

    data: str
    wal: str
    holds: tuple[Data, Data]  # what the data directory holds, and what the log directory holds
    ids: tuple[int, int] | None
    """The cluster id and member id in the log."""

    def holds_member(self, marked: tuple[int, int] | None) -> bool:
        """Whether it holds a member's data and log. If the host's marker has ids (`marked`), the log must have the same."""
        data_holds, wal_holds = self.holds
        whole = data_holds is Data.MEMBER and (not self.wal or wal_holds is Data.MEMBER)
        return whole and (marked is None or self.ids is None or self.ids == marked)


def places(answer: Mapping[str, Sequence[str]]) -> tuple[DataLocation, ...]:
    """Read the data directories that the host has reported. The first is the one that the unit names."""
    return tuple(_place(lines) for name, lines in answer.items() if name.startswith("place "))


def _place(lines: Sequence[str]) -> DataLocation:
    named = dict(line.split("=", 1) for line in lines[:2] if "=" in line)  # data=PATH and wal=PATH
    facts = lines[2:]
    return DataLocation(named.get("data", ""), named.get("wal", ""), read_contents(facts), log_ids(facts))


def find_real_data(
    locations: Sequence[DataLocation], marked: tuple[int, int] | None, drop_in: str
) -> tuple[DataLocation | None, WrongDataDir | None]:
    """Return where the data is, and where the unit points instead. Both are None if they agree or there is no data.

    `marked` has the cluster id and member id in the host's marker. `drop_in` is the file that sets the directories, if any.
    """
    if not locations or locations[0].holds_member(marked):
        return None, None
    in_unit, *others = locations
    place = next((other for other in others if other.holds_member(marked) and _has_valid_paths(other)), None)
    if place is None:
        return None, None
    wrong_paths = " and ".join(untrusted.clean(path) for path in (in_unit.data, in_unit.wal) if path)
    return place, WrongDataDir(wrong_paths or "no directory", untrusted.clean(drop_in))


def former_directories(locations: Sequence[DataLocation], marked: tuple[int, int] | None) -> tuple[str, ...]:
    """Name the directories with an older state of a member that now uses the directory in its unit."""
    if not locations or not locations[0].holds_member(marked):
        return ()
    in_unit, *others = locations
    paths: list[str] = []
    for other in others:
        if other.ids and other.ids == in_unit.ids and other.holds_member(marked) and _has_valid_paths(other):
            paths += (other.data, other.wal)
    return tuple(path for path in dict.fromkeys(paths) if path not in ("", in_unit.data, in_unit.wal))


def directory(host: HostState, path: str) -> PathState | None:
    """Return the state of a directory. For a link that is its target's, if `PATH/.` was observed and exists."""
    entry = host.paths.get(path)
    return host.paths.get(f"{path}/.", entry) if entry and entry.kind == "link" else entry


def is_link(host: HostState, path: str) -> bool:
    return path in host.paths and host.paths[path].kind == "link"


def has_other_files(host: HostState, path: str) -> bool:
    """Whether a directory of data or log, observed as `PATH/.`, also holds files that are not etcd's."""
    return f"{path}/." in host.paths and bool(host.paths[f"{path}/."].foreign_entries)


def other_data_dir(host: HostState) -> str:
    """Return the data directory of the running process, if its unit names another one."""
    flags = dict(flag.split("=", 1) for flag in host.unit.flags or () if "=" in flag)
    in_use = flags.get("--data-dir", "").rstrip("/")
    return in_use if host.installed and in_use and in_use != host.installed.data else ""


def _has_valid_paths(place: DataLocation) -> bool:
    try:
        return all(value_checks.check_remote_path(path) == path for path in (place.data, place.wal) if path)
    except ValueError:
        return False
