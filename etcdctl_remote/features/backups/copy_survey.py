"""Find every copy of the cluster's data: in members, backups, the timers' backups and folders on the hosts. Only reads.

A stopped member's files are downloaded and examined, because its database alone may be damaged, or far behind its log.
A copy that cannot be read is reported, and the survey goes on.

etcd keeps its cluster ID through a loss of data and through a split, so several histories can have one ID. A label on
each copy keeps them apart: `AFTER_LOSS` for the history that began when members lost their data, `ENDED` for one that the
operator has given up, the node's name in a split cluster, and otherwise none.
"""

import shutil
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from itertools import chain
from pathlib import Path

from ...desired.inventory.abilities import has_start_guard
from ...desired.inventory.model import ClusterSpec
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...engine.session.stray_records import read_strays
from ...errors import Problem
from ...observed.data.copies import AFTER_LOSS, ENDED, CopyKind, CopyRanking, DataCopy, rank, written_at
from ...observed.diagnosis.best_copy import advise_rebuild, is_down, shows_loss, start_is_enough
from ...observed.diagnosis.data_loss import describe_damage, with_remains
from ...observed.diagnosis.split import describe_split
from ...observed.member.member_state import Endpoint
from ...observed.state import ClusterState, Data
from ...plan.journal_entries import DataDecision
from ..patroni import old_keys
from .backup_copies import add_backup_for_log_gap, list_backups, name_of_latest
from .damaged_members import examine_files
from .host_copies import MovedFolder, read_moved_folders
from .newer_data import outvoted_members, remember_outvoted
from .newer_records import NewerMembers, newer_records, undecided_nodes
from .salvage.findings import Examination
from .salvage.method import Outcome
from .stored.local_files import explain_errors
from .surviving_logs import Survivor, forced_apart, read_logs


@dataclass
class CopySurvey:
    """One search for copies. Downloads go into `folder`."""

    session: Session
    state: ClusterState
    logs: Mapping[str, Survivor]
    folder: Path
    newer: NewerMembers = field(default_factory=dict)
    """The members that were seen with writes which the others lack."""
    examined: dict[str, Examination] = field(default_factory=dict)
    """What was found in the files of each stopped member, so that a salvage need not download them again."""

    @cached_property
    def ranking(self) -> CopyRanking:
        copies = [
            *map(self._member, with_remains(self.state)),
            *self._backups,
            *map(self._of_folder, self.strays),
        ]
        copies += list(self._moved_aside(copies))
        ranking = rank(copies, self._last_cluster_id())
        if ranking.best or not undecided_nodes(self.newer):
            return ranking
        # The logs show no best copy. So all members but the `newer` ones count as having lost the history.
        behind = self.state.hosts.keys() - self.newer.keys()
        relabelled = [
            replace(copy, history_label=AFTER_LOSS) if copy.name in behind else copy for copy in copies
        ]
        return rank(relabelled, self._last_cluster_id())

    @cached_property
    def _members_after_loss(self) -> set[str]:
        """The members that have lost the cluster's history, and have begun another.

        These are all members but the `newer` ones, once they have served: they have a quorum, or a newer member is no longer
        outvoted (stopped, with entries that a majority lacks). Until then the set is empty.
        """
        outvoted = outvoted_members(self.session.cluster, self.state, self.logs)
        others_served = self.state.has_quorum or any(
            name not in outvoted for name in undecided_nodes(self.newer)
        )
        return self.state.hosts.keys() - self.newer.keys() if others_served else set()

    @cached_property
    def _backups(self) -> list[DataCopy]:
        """List the backups, and assign those taken since a loss was seen to the new history: a timer knows of no loss.

        A backup of a member that still has the lost writes stays in the old history.
        """
        backups = list_backups(self.session)
        latest = name_of_latest(self.session.cluster) if backups else ""
        backups = [replace(copy, is_latest=copy.name == latest) for copy in backups]
        ahead = set(undecided_nodes(self.newer))
        if not (self._members_after_loss and ahead):
            return backups
        seen_at = int(min(self.newer[name].at for name in ahead).timestamp())

        def is_after_loss(backup: DataCopy) -> bool:
            return written_at(backup) >= seen_at and ahead.isdisjoint(backup.held_by)

        return [replace(copy, history_label=AFTER_LOSS) if is_after_loss(copy) else copy for copy in backups]

    @cached_property
    def _folders(self) -> dict[str, list[MovedFolder]]:
        return read_moved_folders(self.session, self.state)

    @cached_property
    def strays(self) -> list[MovedFolder]:
        """The other directories in which members were seen to run since the last restore. Without one, no host is asked."""
        last_id = self._last_cluster_id()
        records = [stray for stray in read_strays(self.session.cluster) if last_id in (0, stray.cluster_id)]
        folders = chain.from_iterable(self._folders.values()) if records else ()
        return [folder for folder in folders if folder.stray in records]

    def _of_folder(self, folder: MovedFolder, *, examine: bool = True) -> DataCopy:
        """Describe a folder. A stray one is always examined: a start with the older data makes that look more recent."""
        kind = CopyKind.STRAY if folder.stray else CopyKind.MOVED_ASIDE
        copy = DataCopy(str(folder), kind, "not examined", written=folder.written, usable=False)
        if examine:
            copy = self._with_files(copy, folder.node, (folder.path, folder.wal))
        place = f"in {folder.path}" if folder.stray else "moved aside"
        return replace(copy, condition=f"{place}, {copy.condition}")

    def _moved_aside(self, others: list[DataCopy]) -> Iterator[DataCopy]:
        """List the moved-aside folders. Examine a host's last one, if it was written after all `others`."""
        of_old_history = (copy for copy in others if copy.history_label != AFTER_LOSS)
        dates = [copy.written for copy in of_old_history if copy.usable and copy.written]
        for of_host in self._folders.values():
            folders = [folder for folder in of_host if not folder.stray]
            for moved in folders:
                is_latest = moved.written is not None and all(moved.written > date for date in dates)
                yield self._of_folder(moved, examine=moved is folders[0] and is_latest)

    def _last_cluster_id(self) -> int:
        marked_ids = [host.marker.cluster_id for host in self.state.hosts.values() if host.marker]
        return max(marked_ids, key=marked_ids.count, default=self.session.cluster.cluster_id or 0)

    def _member(self, name: str) -> DataCopy:
        host = self.state.hosts[name]
        copy = self._by_log(name)
        # After an interrupted rebuild, `state` may describe other data than the running member has.
        if host.endpoint and (name not in self.logs or host.endpoint.cluster_id == copy.cluster_id):
            copy = _with_status(copy, host.endpoint, serves=name in self.state.serving)
        elif host.unit.running and not copy.damaged:
            copy = self._with_database(copy)
        elif name not in self._members_after_loss:
            config = self.state.installed[name]
            copy = self._with_files(copy, name, (config.data, config.wal))
        if name in self._members_after_loss:
            return replace(copy, history_label=AFTER_LOSS)
        if name in self.newer and self.newer[name].decision is DataDecision.GIVEN_UP:
            return replace(copy, history_label=ENDED)
        is_apart = describe_split(self.state) or name in forced_apart(self.logs)
        return replace(copy, history_label=name) if is_apart else copy

    def _by_log(self, name: str) -> DataCopy:
        """Describe a member by the end of its log, and by what its failed starts have shown."""
        host = self.state.hosts[name]
        damaged = host.data is not Data.MEMBER or bool(describe_damage(host))
        condition = "damaged, not examined" if damaged else "not examined"
        copy = DataCopy(name, CopyKind.MEMBER, condition, self._last_cluster_id(), damaged=damaged)
        if log := self.logs.get(name):
            return replace(
                copy,
                cluster_id=log.tail.cluster,
                position=log.rank,
                committed=log.tail.state.commit,
                written=log.written,
            )
        return copy

    def _with_database(self, copy: DataCopy) -> DataCopy:
        """Read the database of a member that runs but does not answer. Such a member has applied its committed entries."""
        database = old_keys.read_from_host(self.session, copy.name, self.state.installed[copy.name].data)
        copy = replace(copy, condition="running, without an answer", members=len(database.cluster.peer_urls))
        return (
            copy if database.revision is None else _at_revision(copy, database.revision, database.key_count)
        )

    def _with_files(self, copy: DataCopy, node: str, places: tuple[str, str]) -> DataCopy:
        folder = self.folder / copy.name
        try:
            with explain_errors(f"{folder}: the copy cannot be made"):
                findings = examine_files(self.session, node, places, folder)
                add_backup_for_log_gap(self.session, findings, self._backups, folder)
        except Problem as problem:
            shutil.rmtree(folder, ignore_errors=True)
            self.session.ui.tell(f"the files of {copy.name} were not examined: {problem.what}")
            return copy
        if copy.is_member:
            self.examined[node] = findings
        return as_examined(copy, findings)


def rank_if_in_doubt(session: Session, state: ClusterState) -> tuple[ClusterState, CopyRanking | None]:
    """Rank the copies of a cluster that is down, if data is lost or stray. Return the state with advice, and the ranking."""
    if not is_down(session.cluster, state):
        return state, None
    logs = read_logs(session, state, tell=False)
    has_loss = shows_loss(session.cluster, state) or _logs_show_loss(session.cluster, state, logs)
    if not (has_loss or read_strays(session.cluster)):
        return state, None
    with work_folder() as folder:
        survey = CopySurvey(session, state, logs, folder, newer_records(session.cluster, state))
        if not (has_loss or survey.strays):
            return state, None
        ranking = survey.ranking
    if not start_is_enough(session.cluster, state, ranking):
        state = replace(state, rebuild_advice=advise_rebuild(ranking))
        remember_outvoted(session, state, logs)
    return state, ranking if ranking.copies else None


def _logs_show_loss(cluster: ClusterSpec, state: ClusterState, logs: Mapping[str, Survivor]) -> bool:
    """Whether members that look sound have started empty, are split, or could outvote one with newer data."""
    has_started_empty = not has_start_guard(cluster) and any(not log.had_leader for log in logs.values())
    return has_started_empty or bool(outvoted_members(cluster, state, logs) or forced_apart(logs))


def _with_status(copy: DataCopy, answer: Endpoint, *, serves: bool) -> DataCopy:
    if serves:
        position = (answer.raft_term, answer.raft_index)
        copy = replace(copy, position=position, committed=answer.raft_index, written=datetime.now(UTC))
    copy = replace(
        copy, cluster_id=answer.cluster_id, condition="serving" if serves else "running, no quorum"
    )
    return _at_revision(copy, answer.revision, keys=None)


def _at_revision(copy: DataCopy, revision: int, keys: int | None) -> DataCopy:
    """Set `revision` as proven. Each uncommitted entry of the log may be a write, so the upper bound is higher by those."""
    _, last_index = copy.position
    uncommitted = max(0, last_index - copy.committed)
    return replace(copy, revision=revision + uncommitted, proven_revision=revision, keys=keys)


def as_examined(copy: DataCopy, findings: Examination) -> DataCopy:
    """Complete a copy with the findings from its files."""
    method = findings.method()
    copy = replace(copy, cluster_id=findings.log.cluster_id or copy.cluster_id)
    if method.outcome is Outcome.NOTHING:
        return replace(
            copy, condition="damaged beyond a true state", position=(0, 0), usable=False, damaged=True
        )
    copy = replace(
        copy,
        revision=findings.highest_revision(),
        proven_revision=method.base.applied.revision,
        members=len(findings.members()),
        usable=True,
        complete=method.outcome is Outcome.EVERYTHING,
    )
    damaged_parts = findings.damaged_parts()
    log_was_read = copy.position != (0, 0)  # (term, index) of the last entry
    if log_was_read and not (damaged_parts or copy.damaged):
        return replace(copy, condition="sound, stopped")
    states = (f"{part} {'damaged' if part in damaged_parts else 'sound'}" for part in ("database", "log"))
    readable = "does not start, but is readable" if copy.is_member else "sound"
    return replace(
        copy,
        condition=", ".join(states) if damaged_parts else readable,
        position=findings.rank,
        committed=max(findings.log.committed, method.base.applied.index),
        damaged=True,
    )
