"""List the data on the hosts that no unit names. Only reads; a host's answer is untrusted.

That is the folders that a task has moved aside, and the *stray* directories in which a task has seen a member run.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from ... import scripts
from ...desired.layout import Layout
from ...engine.session.session import Session
from ...engine.session.stray_records import read_strays
from ...observed.host.unit_state import UnitConfig
from ...observed.state import ClusterState
from ...plan.journal_entries import StrayData
from ...plan.steps.data import ASIDE
from ...remote.host import Command, Host
from .stored.on_nodes import parse_time

_ENDING = r"\.[A-Za-z0-9][A-Za-z0-9._-]{0,99}"
_PLACES = f"{_ENDING}|(?:{_ENDING})?/{ASIDE}{_ENDING}"
"""What a move adds to a directory's path: `.DATE`, `/moved-aside.NAME`, or both."""


@dataclass(frozen=True)
class MovedFolder:
    """A member's data that was moved aside, or that its unit no longer names."""

    node: str
    path: str
    wal: str = ""
    """The folder of its log; empty if the log is in `path`, or is missing."""
    written: datetime | None = None
    """When its database was last written, by the host's clock; None if it has none."""
    stray: StrayData | None = None
    """The record of a stray directory."""

    @property
    def name(self) -> str:
        if self.stray:  # srv-etcd for /srv/etcd: `etcd` alone would not tell it from the data directory
            return re.sub("[^A-Za-z0-9._]+", "-", self.path[1:])
        return self.path.rpartition("/")[2]

    def __str__(self) -> str:
        """Name the folder as `--from` takes it."""
        return f"{self.node}:{self.name}"


def read_moved_folders(session: Session, state: ClusterState) -> dict[str, list[MovedFolder]]:
    """List the folders of each observed host, in one round trip. A host that does not answer is left out."""
    strays = read_strays(session.cluster)

    def read(host: Host) -> list[MovedFolder]:
        return read_folders_of(host, member_paths(session, state, host.name), strays)

    folders, _ = session.fleet.among(state.hosts).ask_all(read, "look for data that was moved aside")
    return folders


def member_paths(session: Session, state: ClusterState, node: str) -> UnitConfig | Layout:
    """Say where a node's data and log lie. After a `destroy`, only the inventory knows that."""
    return state.installed.get(node) or session.cluster.paths


def read_folders_of(
    host: Host, paths: UnitConfig | Layout, strays: Sequence[StrayData] = ()
) -> list[MovedFolder]:
    """List one host's folders, the last written first, and then those of its `strays` that still have data."""
    by_path = {stray.data: stray for stray in strays if stray.host == host.name}  # the last record counts
    words = (paths.data, paths.wal or "")
    about = "look for data that was moved aside"
    answer = host.run(Command(scripts.load("backups/list_aside"), (*words, *by_path), about, writes=False))
    return [*parse_folders(host.name, answer.text, *words), *_parse_strays(answer.text, by_path)]


def _parse_strays(text: str, by_path: Mapping[str, StrayData]) -> Iterator[MovedFolder]:
    for path, unix_time in re.findall("^([^\t\n]+)\t([0-9]*)\t$", text, re.M):
        if stray := by_path.get(path):
            yield MovedFolder(stray.host, path, stray.wal, parse_time(unix_time), stray)


def parse_folders(node: str, text: str, data: str, wal: str) -> list[MovedFolder]:
    """Parse lines of `FOLDER<tab>UNIX_TIME<tab>LOG_FOLDER`. Leave out any path that no move can have made."""
    moved = f"(?:{_PLACES})"
    row = re.compile(f"({re.escape(data)}{moved})\t([0-9]*)\t({re.escape(wal)}{moved})?")
    rows = (match.groups(default="") for match in map(row.fullmatch, text.split("\n")) if match)
    folders = [
        MovedFolder(node, path, wal=log_folder if wal else "", written=parse_time(unix_time))
        for path, unix_time, log_folder in rows
    ]
    return sorted(folders, key=recency, reverse=True)


def recency(folder: MovedFolder) -> tuple[float, str]:
    """Order folders by their last write."""
    return folder.written.timestamp() if folder.written else 0, folder.name
