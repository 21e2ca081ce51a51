"""Backups in their true order, whatever the clocks said when they were taken.

The journal on this computer knows the order of the backups that were made here: `journal_order`, oldest first. Others sort
by date. With `by_revision`, a clock counts as wrong wherever the revisions contradict the dates.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from etcdctl_remote.desired.inventory.model import KeepSpec
from etcdctl_remote.features.backups.stored.manifest import Content, Manifest
from etcdctl_remote.features.backups.stored.order import newest_first
from etcdctl_remote.features.backups.stored.retention import decide_retention

from .manifests import NOW, manifest

HOUR = timedelta(hours=1)
OTHER_CLUSTER = 0xABC


def backup_at(at: datetime, revision: int | None, cluster_id: int = 1) -> Manifest:
    """Return a backup with this revision; None if its content is unknown."""
    content = None if revision is None else Content(revision=revision, compacted=1, keys=5, hash=7)
    return replace(manifest(at), cluster_id=cluster_id, content=content)


def test_journal_order_wins_over_backup_dates() -> None:
    """A clock was two hours ahead, then a year behind. Then a manual restore lowered the revision."""
    before = backup_at(NOW - 5 * HOUR, revision=100)
    ahead = backup_at(NOW - HOUR, revision=200)
    after = backup_at(NOW - 2 * HOUR, revision=300)
    behind = backup_at(NOW - 9000 * HOUR, revision=400)
    restored = backup_at(NOW - 1.5 * HOUR, revision=110)
    oldest_first = [before, ahead, after, behind, restored]
    for by_revision in (False, True):
        ordered = newest_first(
            [ahead, restored, behind, before, after],
            journal_order=[each.name for each in oldest_first],
            by_revision=by_revision,
        )
        assert ordered == oldest_first[::-1]


def test_backups_missing_from_the_journal_sort_by_date_or_by_revision() -> None:
    """The latest date has a lower revision: a clock was ahead, or the cluster was restored by hand in between."""
    latest_date = backup_at(NOW - HOUR, revision=200)
    highest_revision = backup_at(NOW - 2 * HOUR, revision=300)
    oldest = backup_at(NOW - 3 * HOUR, revision=100)
    backups = [oldest, latest_date, highest_revision]
    # No journal has both of the newer backups, so none decides between them.
    for journal_order in ((), (latest_date.name,), (highest_revision.name, oldest.name)):
        assert newest_first(backups, journal_order=journal_order)[0] == latest_date
        assert newest_first(backups, journal_order=journal_order, by_revision=True)[0] == highest_revision


def test_backups_with_different_cluster_ids_sort_by_date() -> None:
    """A restore gave the cluster a new ID and a huge revision. Then the restore was undone."""
    first = backup_at(NOW - 5 * HOUR, revision=100)
    restored = backup_at(NOW - 4 * HOUR, revision=10**15, cluster_id=OTHER_CLUSTER)
    undone = backup_at(NOW - 3 * HOUR, revision=120)
    unopened = backup_at(NOW - 2 * HOUR, revision=None)  # never restored, so its revision is unknown
    assert newest_first([restored, first, unopened, undone]) == [unopened, undone, restored, first]


def test_unverified_backup_does_not_reorder_verified_backups() -> None:
    """A forged backup of today, with our cluster ID and a low revision, would rank an old cluster above the current one."""
    old = backup_at(NOW - 9 * HOUR, revision=100)
    current = backup_at(NOW - 5 * HOUR, revision=10, cluster_id=OTHER_CLUSTER)
    forged = backup_at(NOW, revision=1)
    assert newest_first([old, current, forged], doubted={forged.name}) == [forged, current, old]


def test_prune_keeps_the_newer_backup_or_both_when_the_order_is_unknown() -> None:
    old = backup_at(NOW - 9 * HOUR, revision=50)
    ahead = backup_at(NOW - HOUR, revision=200)
    after = backup_at(NOW - 2 * HOUR, revision=300)
    # If the journal says that `after` came later despite its date, only it stays. Without the journal, both do.
    for journal_order, expected in (((ahead.name, after.name), [after]), ((), [ahead, after])):
        # The policy keeps only the last backup. A decision with `reasons` keeps its backup.
        decisions = decide_retention(
            [ahead, old, after],
            KeepSpec(last=1, hourly=0, daily=0, weekly=0, monthly=0),
            NOW,
            journal_order=journal_order,
        )
        assert [each.manifest for each in decisions if each.reasons] == expected
