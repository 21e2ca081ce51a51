"""Name the copies of the data (members' files, other backups) that may be better than the backup the operator chose.

Copies share a *history* if one continues the other. A restore, a split or a start without data begins a new history.
"""

from collections.abc import Iterator
from dataclasses import replace

from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...observed.data.copies import (
    AFTER_LOSS,
    ENDED,
    CopyKind,
    CopyRanking,
    DataCopy,
    is_provably_newer,
    rank,
    written_at,
)
from ...observed.diagnosis.best_copy import command_for, describe, start_is_enough
from ...observed.state import ClusterState
from ...plan.step import Note, Plan
from ...values.quantities import pluralize
from ..backups.backup_copies import copy_of_backup, list_backups
from ..backups.copy_survey import CopySurvey
from ..backups.fetch import FetchedBackup
from ..backups.newer_advice import DataChoice
from ..backups.newer_data import detect_newer_members
from ..backups.stored.losses import is_loss_of_keys
from ..backups.surviving_logs import read_logs
from .rivals import rivals_of_latest


def better_copies(session: Session, state: ClusterState, backup: FetchedBackup, *, named: bool) -> Plan:
    """Compare all copies with the backup. A backup without a manifest is not compared, because its history is unknown.

    Unless the backup is `named`, a later one is a danger. After a loss of data, so is a member that has later writes.
    """
    if backup.manifest is None:
        return Plan("")
    session = replace(session, ui=replace(session.ui, password=None))  # never prompt for a password here
    choice = DataChoice(session, state, detect_newer_members(session, state))
    if choice.ahead:  # some members have writes that the serving ones have lost
        ranking = choice.ranking
    elif state.has_quorum:  # the plan's warning of the loss already covers the members' data
        ranking = rank(list_backups(session))
    else:
        with work_folder() as folder:
            ranking = CopySurvey(session, state, read_logs(session, state, tell=False), folder).ranking
    chosen = copy_of_backup(backup.manifest)
    notes = Plan("", notes=tuple(compare_with(chosen, ranking)))
    if named:
        return notes
    has_loss = choice.ahead or not (state.has_quorum or start_is_enough(session.cluster, state, ranking))
    bests = (history.best for history in ranking.candidates if history.best)
    better = [best for best in bests if _is_better(best, chosen)] if has_loss else []
    return notes.then(rivals_of_latest(session, backup, better))


def _is_better(best: DataCopy, chosen: DataCopy) -> bool:
    """Whether a member's data has later writes. What was moved aside, or began after a loss, is not wanted back."""
    if best.kind not in (CopyKind.MEMBER, CopyKind.STRAY) or best.history_label == AFTER_LOSS:
        return False
    if best.cluster_id == chosen.cluster_id:
        return is_provably_newer(best, chosen) or salvages_more(best, chosen)
    return written_at(best) > written_at(chosen)


def salvages_more(copy: DataCopy, other: DataCopy) -> bool:
    """Whether a damaged copy has later writes in its log. Its proven revision is only that of the log's base."""
    return copy.damaged and other.revision is not None and (copy.revision or 0) > other.revision


def _has_lost_most_keys(newer: DataCopy, older: DataCopy) -> bool:
    return newer.keys is not None and is_loss_of_keys(older.keys or 0, newer.keys)


def compare_with(chosen: DataCopy, ranking: CopyRanking) -> Iterator[Note]:
    """Name the best newer copy of the same history, one with over twice the keys, and the last one of a later history."""
    usable = [copy for copy in ranking.copies if copy.usable]
    of_same_cluster = [copy for copy in usable if copy.cluster_id == chosen.cluster_id]
    of_same_history = (copy for copy in of_same_cluster if copy.history_label == chosen.history_label)
    newer_copies = (copy for copy in of_same_history if is_provably_newer(copy, chosen))
    if newer := next((copy for copy in newer_copies if not _has_lost_most_keys(copy, chosen)), None):
        yield Note.loss(
            f"{describe(newer)} is newer than {describe(chosen)}: to use it, {command_for(newer)}"
        )
    largest = max(of_same_cluster, key=lambda copy: copy.keys or 0, default=None)
    if largest and largest.keys and chosen.keys is not None and largest.keys > 2 * chosen.keys:
        yield Note.loss(
            f"{describe(largest)} has {pluralize(largest.keys, 'key')}, and this backup only {chosen.keys}: to use that "
            f"copy, {command_for(largest)}"
        )
    not_after_data_loss = (copy for copy in usable if copy.history_label not in (AFTER_LOSS, ENDED))
    last_written = max((chosen, *not_after_data_loss), key=written_at)
    if last_written.cluster_id != chosen.cluster_id:
        yield Note.loss(
            f"{last_written.name} is a later copy, from another history: to use it, {command_for(last_written)}"
        )
