"""Find the *rivals* of the backup that `latest` stands for: other choices, which would give later data, or lost keys.

`latest` is our choice, not the operator's. So a rival is a danger, and so is a place that may have one but cannot be read.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice

from ...engine.installation.choice import installation_of
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.data.copies import ENDED, DataCopy, is_provably_newer, rank, written_at
from ...observed.diagnosis.best_copy import command_for, describe
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ...values.quantities import pluralize
from ..backups.backup_copies import copy_of_backup, copy_of_timer
from ..backups.fetch import FetchedBackup
from ..backups.latest_doubts import MAX_CHOICES, BackupUse, Guess, LostKeys
from ..backups.stored.losses import describe_fewer_keys
from ..backups.stored.manifest import Manifest
from ..backups.timer_backups import TimerBackups, read_timer_backups


def rivals_of_latest(
    session: Session,
    backup: FetchedBackup,
    members: Sequence[DataCopy] = (),
    gives_more: Callable[[DataCopy], bool] = lambda copy: True,
) -> Plan:
    """Return the dangers of taking this backup as the latest. `members` are members' copies with later writes.

    For a restore of some keys, `gives_more` says whether a later backup differs in these.
    """
    if backup.manifest is None:
        return Plan("")
    chosen = copy_of_backup(backup.manifest)
    timers = read_timer_backups(session)
    others = [
        *map(copy_of_backup, backup.guess.skipped),
        *(copy_of_timer(node, manifest) for node, manifest in timers.by_date),
    ]
    backups = (
        *later_backups(chosen, others),
        *_before_losses(session, backup.manifest, backup.guess, timers),
    )
    rivals = [*members, *islice(filter(gives_more, backups), MAX_CHOICES)]
    unread = {**backup.guess.unread, **timers.may_have_more}
    return _passing_over(chosen, rivals, backup.guess.use).then(_unseen(chosen, unread, backup.guess.use))


def offer_timer_backups(refusal: LostKeys, timers: TimerBackups, use: BackupUse) -> None:
    """Put first the timers' backups that are later than the one which a refusal offers, and also from before the loss."""
    offered = refusal.before_loss
    full = (
        copy_of_timer(node, each) for node, each in timers.by_date if not describe_fewer_keys(offered, each)
    )
    later = later_backups(copy_of_backup(offered), full)[:MAX_CHOICES]
    refusal.hint = "; ".join((*(_way_to(copy, use) for copy in later), refusal.hint))


def name_of_restored(session: Session, cluster_id: int) -> str:
    """Name the backup of which the last restore has made this cluster; empty if there is none."""
    note = installation_of(session).read_restore_note_at_login()
    return note.backup if note and note.cluster_id == cluster_id else ""


def _before_losses(session: Session, chosen: Manifest, guess: Guess, timers: TimerBackups) -> list[DataCopy]:
    """List the timers' backups of which `chosen` has lost most keys. No backup in a location may show that loss."""
    copies = {backup: copy_of_timer(node, backup) for node, backup in timers.by_date}
    restored = name_of_restored(session, chosen.cluster_id) if copies else ""
    own = [
        backup
        for backup, copy in copies.items()
        if copy.cluster_id == chosen.cluster_id or copy.name == restored
    ]
    return [copies[backup] for backup in guess.before_losses(chosen, own) if backup in copies]


def later_backups(chosen: DataCopy, others: Iterable[DataCopy]) -> list[DataCopy]:
    """List the backups that may have writes which `chosen` lacks, the newest first, and one for each revision."""
    later = (copy for copy in rank([chosen, *others]).copies if _has_later_writes(copy, chosen))
    by_state = {(copy.cluster_id, copy.revision): copy for copy in sorted(later, key=written_at)}
    return sorted(by_state.values(), key=written_at, reverse=True)


def _has_later_writes(copy: DataCopy, chosen: DataCopy) -> bool:
    if not copy.usable or copy.history_label == ENDED or copy.keys == 0:
        return False
    if copy.cluster_id != chosen.cluster_id or copy.revision is None:  # no revisions to compare
        return written_at(copy) > written_at(chosen)
    return is_provably_newer(copy, chosen) and not _is_one_deletion_later(copy, chosen)


def _is_one_deletion_later(copy: DataCopy, chosen: DataCopy) -> bool:
    has_fewer_keys = copy.keys is not None and chosen.keys is not None and copy.keys < chosen.keys
    return has_fewer_keys and copy.proven_revision == chosen.proven_revision + 1


def _passing_over(chosen: DataCopy, rivals: Sequence[DataCopy], use: BackupUse) -> Plan:
    if not rivals:
        return Plan("")
    danger = Danger(
        Circumstance.GIVES_UP_WRITES, f"{describe(rivals[0])} has writes that {describe(chosen)} lacks"
    )
    return _with_ways(danger, (_way_to(copy, use) for copy in (*rivals, chosen)))


def _way_to(copy: DataCopy, use: BackupUse) -> str:
    if copy.is_member:
        return f"for {describe(copy)}, {command_for(copy)}"
    data = "the data" if copy.keys is None else f"the {pluralize(copy.keys, 'key')}"
    when = f" of {copy.written:%Y-%m-%d %H:%M} UTC" if copy.written else ""
    return f"for {data}{when} ({copy.condition}), run {use.command(copy.name)}"


def _unseen(chosen: DataCopy, unread: Mapping[str, str], use: BackupUse) -> Plan:
    if not unread:
        return Plan("")
    reasons = "; ".join(f"{place}: {why}" for place, why in unread.items())
    danger = Danger(Circumstance.UNREAD_BACKUPS, f"there may be a newer backup than {chosen.name}: {reasons}")
    return _with_ways(danger, ("remove the cause, and run the task again", _way_to(chosen, use)))


def _with_ways(danger: Danger, ways: Iterable[str]) -> Plan:
    objection = Refused.unchanged(Coded(danger.code, danger), "; ".join(ways))
    return Plan("").with_dangers([danger]).with_objection(objection)
