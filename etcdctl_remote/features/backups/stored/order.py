"""Which backup is the newer one. Pure.

Dates can mislead, because a clock may have been wrong. So can revisions: they fall when a cluster is restored by hand,
and the cluster may keep its id. Only the local journal is certain: it lists backups in the order they were made.

If the journal does not have both backups, and one has the later date and the other the higher revision, either may be
newer. So there are two orders, and code that deletes or restores checks both.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from .manifest import Manifest

_NEXT = timedelta(microseconds=1)
"""Added to a date to sort one backup just after another. Manifests have whole seconds, so no other date lies between."""


def newest_first(
    manifests: Iterable[Manifest],
    doubted: Collection[str] = (),
    journal_order: Sequence[str] = (),
    *,
    by_revision: bool = False,
) -> list[Manifest]:
    """Sort backups by date. With `by_revision`, assume a wrong clock wherever revisions contradict the dates.

    `journal_order` names the backups whose order is known, oldest first. `doubted` backups, whose origin is not
    proven, are placed by date, and never move another backup.
    """
    backups = list(manifests)
    proven = {backup.name: backup for backup in backups if backup.name not in doubted}
    dates = _dates_in_order([proven[name] for name in dict.fromkeys(journal_order) if name in proven])
    if by_revision:
        dates = _dates_by_revision(proven.values(), dates)

    def sort_key(backup: Manifest) -> tuple[datetime, int, str]:
        date = dates.get(backup.name, backup.taken_at)
        return date, _revision(backup), backup.name

    return sorted(backups, key=sort_key, reverse=True)


def _dates_in_order(oldest_first: Iterable[Manifest]) -> dict[str, datetime]:
    """Return each backup's date by name. One that is not after its predecessor's date is moved to just after that."""
    dates: dict[str, datetime] = {}
    previous_date: datetime | None = None
    for backup in oldest_first:
        previous_date = max(backup.taken_at, previous_date + _NEXT) if previous_date else backup.taken_at
        dates[backup.name] = previous_date
    return dates


def _dates_by_revision(
    manifests: Iterable[Manifest], journal_dates: Mapping[str, datetime]
) -> dict[str, datetime]:
    """Date each backup after those of its cluster that have a lower revision, unless both are in the journal.

    Example: A has revision 5 and the date 10:00, B has revision 9 and the date 09:00. B is dated just after 10:00.
    """
    # The latest date among the lower revisions, by (cluster ID, whether the backup is in the journal).
    latest: dict[tuple[int, bool], datetime] = {}
    dates = dict(journal_dates)
    with_content = [backup for backup in manifests if backup.content]  # only they have a revision
    for backup in sorted(with_content, key=lambda backup: (_revision(backup), backup.taken_at)):
        in_journal = backup.name in journal_dates
        date = journal_dates.get(backup.name, backup.taken_at)
        if latest_outside_journal := latest.get((backup.cluster_id, False)):
            date = max(date, latest_outside_journal + _NEXT)
        latest_in_journal = latest.get((backup.cluster_id, True))
        if latest_in_journal and not in_journal:
            date = max(date, latest_in_journal + _NEXT)
        dates[backup.name] = date
        group = (backup.cluster_id, in_journal)
        latest[group] = max(date, latest.get(group, backup.taken_at))
    return dates


def _revision(backup: Manifest) -> int:
    return backup.content.revision if backup.content else 0
