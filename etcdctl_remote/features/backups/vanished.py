"""Notice the backups that have left a location although no pruning would have deleted them.

The journal records which backups each location had. Another folder may prune too, and leaves no record here. So a missing
backup has vanished only if `backup.keep` would still keep it. It is reported once: the journal then records that it is gone.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec, KeepSpec
from ...local import presence
from ...plan.events import LocationChanged
from ...plan.journal import Journal
from ...plan.journal_entries import entries_of, journal_path
from ...values.finding import Finding
from ...values.fix import steps, when
from ...values.quantities import join_first, pluralize
from .list import Listings, StoreListing
from .stored.listing import backup_pattern
from .stored.manifest import time_in_name
from .stored.retention import PERIODS

MAX_NAMED = 3


def find_vanished(cluster: ClusterSpec, listings: Listings) -> Iterator[Finding]:
    """Name the vanished backups of each location that could be read."""
    for place, change in _changes(cluster, listings):
        left = [time for name in place.listing.manifest_files if (time := time_in_name(name))]
        gone = ((name, time_in_name(name)) for name in reversed(change.gone))
        vanished = [name for name, time in gone if time and would_keep(time, left, cluster.backup.keep)]
        if vanished:
            yield _describe(place.url, vanished)


def record_changes(cluster: ClusterSpec, listings: Listings, task: str) -> None:
    """Journal what came and went. A folder without a journal gets none, because that would make it look lasting."""
    changes = [change for _, change in _changes(cluster, listings)]
    path = journal_path(cluster.source)
    if changes and presence.exists(path):
        journal = Journal(path)
        journal.start(task, cluster.name, {})
        for change in changes:
            journal(change)
        journal.end(0)


def would_keep(taken_at: datetime, others: Collection[datetime], keep: KeepSpec) -> bool:
    """Whether every pruning by this policy keeps a backup of that time, beside the backups of the `others` times."""
    newer = [time for time in others if time > taken_at]

    def is_kept_for(period: str) -> bool:
        def period_of(time: datetime) -> str:
            return time.astimezone(UTC).strftime(PERIODS[period])

        is_alone = period_of(taken_at) not in map(period_of, others)
        return is_alone and len(set(map(period_of, newer))) < getattr(keep, period)

    return len(newer) < max(1, keep.last) or any(map(is_kept_for, PERIODS))


def _changes(cluster: ClusterSpec, listings: Listings) -> Iterator[tuple[StoreListing, LocationChanged]]:
    recorded = _recorded_backups(cluster, listings.read_at)
    for place in listings.places:
        before = recorded[place.url]
        present = place.listing.manifest_files.keys()
        if not place.problem and before != present:
            yield place, LocationChanged(place.url, sorted(present - before), sorted(before - present))


def _recorded_backups(cluster: ClusterSpec, until: datetime) -> defaultdict[str, set[str]]:
    """Name the backups of each location. Leave out what another run has recorded after the locations were read."""
    backup_name = backup_pattern(cluster.name)
    by_location = defaultdict[str, set[str]](set)
    for entry in entries_of(cluster.source, "location"):
        if datetime.fromisoformat(entry["at"]) <= until:
            names = by_location[entry["url"]]
            names.update(filter(backup_name.fullmatch, map(str, entry["added"])))
            names.difference_update(map(str, entry["gone"]))
    return by_location


def _describe(url: str, names: list[str]) -> Finding:
    problem = f"{url} has lost {pluralize(len(names), 'backup')} that `backup.keep` keeps: {join_first(names, MAX_NAMED)}"
    fix = steps(
        "find out what deletes files there, or whether its disk is mounted",
        when("if another location still has them", "copy their files back"),
    )
    return Finding("backups-vanished", problem, fix)
