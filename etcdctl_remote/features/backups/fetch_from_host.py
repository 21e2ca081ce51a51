"""Fetch the copy that `--from NODE:NAME` names: a backup of that host's timer, or a folder that was moved aside.

Dangers, and what is done about them:

- The name could lead to another file. It only chooses among the copies that the host lists.
- The host may have forged the copy. Nothing signs it, so the operator confirms it as an unsigned backup.
- A folder's database may lack the last writes. So its log is replayed on a copy. The folder is only read.
"""

import hashlib
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from ...desired.host import schedule
from ...desired.inventory.abilities import is_managed
from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...engine.session.progress import single_stage
from ...engine.session.session import Session
from ...engine.session.stray_records import read_strays
from ...errors import Unreachable, UsageError, mark_unchanged
from ...local import presence
from ...observed.state import ClusterState
from ...values.untrusted import line
from .backup_copies import add_backup_for_log_gap, list_backups, store_of_one_backup
from .damaged_members import choose_temporary_etcd, examine_files, replay_version
from .drill import DrillSite
from .fetch import FetchedBackup, Fetcher, read_members
from .host_copies import MovedFolder, member_paths, read_folders_of
from .locations.folder import folder_of
from .locations.timer_folder import TimerFolder, read_timer_folder
from .salvage.findings import Examination
from .salvage.method import Outcome
from .salvage.salvage import Salvaged, describe, nothing_to_salvage_error, salvage
from .stored import listing
from .stored.local_files import explain_errors

_NAME = re.compile("[A-Za-z0-9._-]{1,200}")
MAX_SHOWN = 20
"""How many copies of each kind an error lists: the newest."""
_COPY_HERE = "to use a file of your own, copy it to this computer, and give the copy's path to `--from`"


@dataclass(frozen=True)
class HostCopy:
    """A copy on a host that the operator has named. It is fetched in the task's own session, under its lock."""

    node: str
    own_name: str
    folder: Path
    """The private folder that it is fetched into."""
    foreign: bool = False  # whether the operator accepts data of another cluster
    record: None = None
    """Always None. It mirrors `FetchedBackup.record`, so that callers can treat both kinds of `ChosenBackup` alike."""

    @property
    def name(self) -> str:
        return f"{self.node}:{self.own_name}"


ChosenBackup = FetchedBackup | HostCopy
"""What `--from` names, before the hosts are connected."""


def parse_host_copy(cluster: ClusterSpec, text: str, folder: Path, *, foreign: bool) -> HostCopy | None:
    """Parse `NODE:NAME`. None if the text names no node in that way, or if it is a URL or an existing file."""
    node, colon, name = text.partition(":")
    if not colon or node not in {spec.name for spec in cluster.nodes}:
        return None
    if is_address(text) or _is_local_file(cluster, text):
        return None
    if not _NAME.fullmatch(name):
        examples = f"{node}:{cluster.name}-20270101T000000Z.db, or {node}:moved-aside.20270101T000000"
        raise UsageError(
            f"--from {line(text, 200)}: expected only the name of a backup or a folder after the node, without a path",
            f"{_COPY_HERE}. A name is that of a timer's backup or of a moved-aside folder, such as {examples}",
        )
    return HostCopy(node, name, folder, foreign)


def _is_local_file(cluster: ClusterSpec, text: str) -> bool:
    stores = [folder_of(place, cluster.source).path for place in cluster.backup.to if not is_address(place)]
    return any(presence.surely(presence.is_file, folder / text) for folder in (Path(), *stores))


def local_snapshot(session: Session, copy: ChosenBackup, *, dry_run: bool = False) -> FetchedBackup:
    """Return the backup as a checked snapshot on this computer. An unknown name is answered with those the host has."""
    if not isinstance(copy, HostCopy):
        return copy
    if copy.node not in session.fleet.hosts:
        raise mark_unchanged(session.unreachable[copy.node])
    host = session.fleet.hosts[copy.node]
    timer = read_timer_folder(host, schedule.folder(session.cluster))
    backup_name = listing.backup_pattern(session.cluster.name)
    backups = sorted(filter(backup_name.fullmatch, timer.files), reverse=True)
    if copy.own_name in backups:
        return _fetch_timers_backup(session, timer, copy)
    state = session.observe()
    if copy.node not in state.hosts:
        raise Unreachable.unchanged(f"{copy.node}: {state.unreachable[copy.node]}", "see `status`")
    moved_folders = read_folders_of(
        host, member_paths(session, state, copy.node), read_strays(session.cluster)
    )
    for moved in moved_folders:
        if moved.name == copy.own_name:
            with explain_errors(f"{copy.folder}: the copy cannot be made"):
                backup = _replay_folder(session, state, moved, copy.folder, dry_run=dry_run)
            # An attached member's folders were all its own. Its name and URL may be etcd's defaults, which match no node.
            members = backup.members if is_managed(session.cluster) else {}
            return replace(backup, members=members, foreign=copy.foreign)
    raise _unknown_name(copy, backups, [moved.name for moved in moved_folders])


def _unknown_name(copy: HostCopy, backups: Sequence[str], folders: Sequence[str]) -> UsageError:
    names_by_kind = {"backups of its timer": backups, "moved-aside folders": folders}
    lists = {kind: _list_newest(copy.node, names) for kind, names in names_by_kind.items()}
    hint = "give one of these to `--from`" if backups or folders else "`backup.list` shows the other backups"
    message = f"{copy.node} has no copy named {copy.own_name}"
    return UsageError.unchanged(message, f"{hint}; {_COPY_HERE}", lists)


def _list_newest(node: str, names: Sequence[str]) -> str:
    shown = ", ".join(f"{node}:{name}" for name in names[:MAX_SHOWN]) or "none"
    return f"{shown}, and {len(names) - MAX_SHOWN} older" if len(names) > MAX_SHOWN else shown


def _fetch_timers_backup(session: Session, timer: TimerFolder, copy: HostCopy) -> FetchedBackup:
    size = timer.files[copy.own_name]
    with single_stage(session, f"fetch and check {copy.own_name}", size, copy.node) as sent:
        store = store_of_one_backup(session, timer, copy.node, copy.own_name)
        fetcher = Fetcher(session.cluster, [store], copy.folder, sent, copy.foreign)
        return replace(fetcher.take(copy.own_name), name=copy.name)


def _replay_folder(
    session: Session, state: ClusterState, moved: MovedFolder, folder: Path, *, dry_run: bool
) -> FetchedBackup:
    work = folder / "moved"
    findings = examine_files(session, moved.node, (moved.path, moved.wal), work)
    add_backup_for_log_gap(session, findings, list_backups(session), work)
    for sentence in describe(findings):
        session.ui.tell(f"{moved}: {sentence}.")
    method = findings.method()
    if method.outcome is Outcome.NOTHING:
        hint = f"keep {moved.path} on {moved.node}. Try another host's folder, or see `backup.list`"
        raise nothing_to_salvage_error(hint)
    version = replay_version(session, state, moved.node, findings.minor)
    etcd = choose_temporary_etcd(DrillSite(session, state, version), moved.node, dry_run=dry_run)
    return _as_backup(moved, findings, salvage(findings, method, etcd, work, partial(single_stage, session)))


def _as_backup(moved: MovedFolder, findings: Examination, salvaged: Salvaged) -> FetchedBackup:
    salvaged = replace(salvaged, had_all_writes=False)  # the cluster has kept running since the move
    database = findings.files.database
    fingerprint = f"{findings.log.cluster_id} {salvaged.proof.content}"
    return FetchedBackup(
        salvaged.path,
        str(moved),
        members=read_members(database) if database else {},
        notes=(f"{moved} has {salvaged.amount}. {salvaged.loss}",),
        doubt="it is not signed",
        minor=findings.minor,
        replayed=hashlib.sha256(fingerprint.encode()).hexdigest(),
    )
