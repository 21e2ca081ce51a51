"""Find a member's data when its unit points etcd to another directory. Pure.

An edited unit or a drop-in may name a directory that this member never used. The data is then still where we put it, and
must not be reported as lost. So the host also reports the directories in the inventory and in the unit's check for data.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from ...desired.inventory import value_checks
from ...desired.layout import Layout
from ...values import untrusted
from ..host.file_state import PathState
from ..host.unit_state import Directories, WrongDataDir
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
    place = next(_with_member(others, marked), None)
    if place is None:
        return None, None
    wrong_paths = " and ".join(untrusted.clean(path) for path in (in_unit.data, in_unit.wal) if path)
    return place, WrongDataDir(wrong_paths or "no directory", untrusted.clean(drop_in))


def former_directories(locations: Sequence[DataLocation], marked: tuple[int, int] | None) -> tuple[str, ...]:
    """Name the directories with an older state of a member that now uses the directory in its unit."""
    if not locations or not locations[0].holds_member(marked):
        return ()
    in_unit, *others = locations
    older = (other for other in _with_member(others, marked) if other.ids and other.ids == in_unit.ids)
    paths = (path for other in older for path in (other.data, other.wal))
    return tuple(path for path in dict.fromkeys(paths) if path not in ("", in_unit.data, in_unit.wal))


def _with_member(others: Sequence[DataLocation], marked: tuple[int, int] | None) -> Iterator[DataLocation]:
    return (other for other in others if other.holds_member(marked) and _are_valid(other.data, other.wal))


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
    in_use = directories_in(host.unit.flags or ())
    return in_use.data if host.installed and in_use and in_use.data != host.installed.data else ""


def directories_in(flags: Sequence[str]) -> Directories | None:
    """Read the directories on etcd's command line, as `--name=value` or `--name value`; None unless they are valid."""
    words = [word for flag in flags for word in flag.split("=", 1)]
    following = dict(pairwise(words))
    data = following.get("--data-dir", "").rstrip("/")
    wal = following.get("--wal-dir", "").rstrip("/").removesuffix("/wal")
    return Directories(data, wal) if data and _are_valid(data, wal) else None


def find_stray(paths: Layout, host: HostState) -> Directories | None:
    """Return where a member has its data, unless the inventory's `paths` name that place.

    A process that is ready shows this, whatever its unit says by now. Without one, the unit does.
    """
    if host.installed is None or host.old_unit:
        return None
    expected = Directories(paths.data, paths.wal or "")
    in_unit = Directories(host.installed.data, host.installed.wal)
    in_use = host.unit.directories if host.unit.active == "active" and host.unit.digest else None
    if in_use is None:
        return in_unit if host.data is Data.MEMBER and in_unit != expected else None
    # The host resolves a second name of the log's directory, such as a link, only for the unit.
    is_expected = in_use.data == expected.data and expected.wal in (in_use.wal, in_unit.wal)
    return None if is_expected else in_use


def _are_valid(*paths: str) -> bool:
    try:
        return all(value_checks.check_remote_path(path) == path for path in paths if path)
    except ValueError:
        return False
