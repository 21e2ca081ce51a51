"""Refuse to restore `latest` if the newest backup is probably not the one that the operator means. Pure.

Cron saves a mistake as readily as good data. So the operator must name a backup if the newest one lacks most keys of an
earlier one, has data that was undone, or was passed over by a restore. All evidence is in the backup locations, so every
folder decides alike.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ...errors import Refused
from ...values.codes import Coded
from ...values.quantities import pluralize
from .stored.losses import describe_fewer_keys, recent_losses
from .stored.manifest import Manifest
from .stored.marks import BackupMark, Marks, marked, replaced, since_acceptance

MAX_CHOICES = 3
"""How many other backups of one kind are named as choices."""


@dataclass(frozen=True)
class BackupUse:
    """What a backup is fetched for."""

    flags: str = ""
    """The other flags of `restore`. Advice repeats them: without its `--prefix`, a command would replace all data."""
    only_reads: bool = False
    """Whether the backup is only looked at, so that a wrong one does no harm."""

    def command(self, backup: str) -> str:
        """Return the operator's command with this backup, in backticks."""
        arguments = f"{backup} {self.flags}".rstrip()
        return f"`restore --from {arguments}`"


WHOLE_RESTORE = BackupUse()


@dataclass(frozen=True)
class Guess:
    """What the locations had against the backup that was taken as the `latest`. A restore makes dangers of it."""

    use: BackupUse = WHOLE_RESTORE
    skipped: Sequence[Manifest] = ()
    """The newer backups that do not count."""
    unread: Mapping[str, str] = field(default_factory=dict)
    """The locations and files that may hold a newer backup, and why that is unknown."""
    history: Sequence[Manifest] = ()
    """That backup and the older ones whose data was not given up, the newest first."""
    marks: Marks = field(default_factory=dict)

    def before_losses(self, chosen: Manifest, others: Iterable[Manifest]) -> list[Manifest]:
        """List the backups from before a loss that shows only with `others`, which are in no location."""
        older = (backup for backup in others if backup.taken_at < chosen.taken_at)
        history = sorted((*self.history, *older), key=lambda backup: backup.taken_at, reverse=True)
        return _before_losses(chosen, history, self.marks)


class LostKeys(Refused):
    """The newest backup lacks most keys of an earlier one."""

    before_loss: Manifest


def refuse_doubtful(newest_first: Sequence[Manifest], marks: Marks, use: BackupUse) -> None:
    """Refuse the first of these backups, if there is a doubt. The others are all that were taken before it."""
    newest = newest_first[0]
    history = kept_history(newest_first, marks)
    if newest.name in marked(marks, BackupMark.UNDONE):
        raise _undone(newest, history, marks, use)
    if newest.name in marked(marks, BackupMark.PASSED_OVER):
        raise _passed_over(newest, history, use)
    if newest.name in marked(marks, BackupMark.RESTORE_UNDONE):
        raise _undone(newest, [], marks, use)
    if fuller := _before_losses(newest, history, marks):
        raise _fewer_keys(newest, fuller, use)


def describe_lost_keys(newest_first: Sequence[Manifest], marks: Marks) -> str:
    """Say that the newest backup still lacks most keys from before a recent loss; empty if it does not."""
    history = kept_history(newest_first, marks)
    fuller = _before_losses(history[0], history, marks) if history else []
    return describe_fewer_keys(fuller[0], history[0]) if fuller else ""


def kept_history(newest_first: Sequence[Manifest], marks: Marks) -> list[Manifest]:
    """Leave out the backups whose data the operator has given up."""
    given_up = replaced(marks)
    return [backup for backup in newest_first if not (backup.is_side or backup.name in given_up)]


def _before_losses(backup: Manifest, history: Sequence[Manifest], marks: Marks) -> list[Manifest]:
    """List the last backups from before recent losses, if `backup` still lacks most of their keys."""
    losses = recent_losses(list(since_acceptance(history, marks)), backup.taken_at)
    return [loss.before for loss in losses if describe_fewer_keys(loss.before, backup)][:MAX_CHOICES]


def _undone(newest: Manifest, history: Sequence[Manifest], marks: Marks, use: BackupUse) -> Refused:
    before_restore = [backup for backup in history if backup.counts][:1]
    fuller = [full for last in before_restore for full in _before_losses(last, history, marks)]
    message = f"the newest backup, {newest.name}, has data that an undo has replaced"
    ways = (
        *(f"for the last backup from before, run {use.command(backup.name)}" for backup in before_restore),
        *(f"for the keys that were lost before that, run {use.command(backup.name)}" for backup in fuller),
        f"for the undone data, run {use.command(newest.name)}",
        "to make the cluster's present data the latest, run `backup`",
    )
    return _refusal(Coded("backup-undone", message), ways, (*before_restore, *fuller, newest))


def _passed_over(newest: Manifest, history: Sequence[Manifest], use: BackupUse) -> Refused:
    earlier = [backup for backup in history if backup.counts][:1]
    message = f"a restore has passed over the newest backup, {newest.name}, and has taken other data"
    ways = (
        *(f"for the last backup that was not passed over, run {use.command(each.name)}" for each in earlier),
        f"for the newest backup anyway, run {use.command(newest.name)}",
        "to make the cluster's present data the latest, run `backup`",
    )
    return _refusal(Coded("backup-passed-over", message), ways, (*earlier, newest))


def _fewer_keys(newest: Manifest, fuller: Sequence[Manifest], use: BackupUse) -> Refused:
    message = f"the newest backup may be from after a loss: {describe_fewer_keys(fuller[0], newest)}"
    commands = " or ".join(use.command(backup.name) for backup in fuller)
    ways = (
        f"to get the keys back, run {commands}",
        f"for the newest backup anyway, run {use.command(newest.name)}",
        "if the keys were deleted on purpose, `backup --accept` ends this doubt",
    )
    refusal = LostKeys.unchanged(Coded("fewer-keys", message), "; ".join(ways), _contents((*fuller, newest)))
    refusal.before_loss = fuller[0]
    return refusal


def _refusal(message: Coded, ways: Sequence[str], choices: Sequence[Manifest]) -> Refused:
    return Refused.unchanged(message, "; ".join(ways), _contents(choices))


def _contents(backups: Iterable[Manifest]) -> dict[str, str]:
    return {backup.name: _describe(backup) for backup in backups}


def _describe(backup: Manifest) -> str:
    taken = f"taken on {backup.taken_at:%Y-%m-%d at %H:%M} UTC"
    return f"{pluralize(backup.key_count.keys, 'key')}, {taken}" if backup.key_count else taken
