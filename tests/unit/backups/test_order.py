"""Backups in their true order, whatever the clocks said when they were taken."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from etcdctl_remote.backups.manifest import Content, Manifest
from etcdctl_remote.backups.order import newest_first
from etcdctl_remote.backups.retention import decide_retention
from etcdctl_remote.desired.inventory.model import KeepSpec

from .manifests import NOW, manifest

HOUR = timedelta(hours=1)
OTHER = 0xABC


def taken(at: datetime, revision: int | None, cluster_id: int = 1) -> Manifest:
    """Return a backup with this revision; None if its content is unknown."""
    content = None if revision is None else Content(revision, 1, 5, 7)
    return replace(manifest(at), cluster_id=cluster_id, content=content)


def test_journal_order_wins_over_backup_dates() -> None:
    """A clock was two hours ahead, then a year behind. Then a manual restore lowered the revision."""
    before = taken(NOW - 5 * HOUR, 100)
    ahead = taken(NOW - HOUR, 200)
    after = taken(NOW - 2 * HOUR, 300)
    behind = taken(NOW - 9000 * HOUR, 400)
    restored = taken(NOW - 1.5 * HOUR, 110)
    made = [before, ahead, after, behind, restored]
    for by_revision in (False, True):
        found = newest_first(
            [ahead, restored, behind, before, after],
            (),
            [each.name for each in made],
            by_revision=by_revision,
        )
        assert found == made[::-1]


def test_backups_missing_from_the_journal_sort_by_date_or_by_revision() -> None:
    """Either a clock was ahead when the first was taken, or the cluster was restored by hand in between."""
    first = taken(NOW - HOUR, 200)
    second = taken(NOW - 2 * HOUR, 300)
    third = taken(NOW - 3 * HOUR, 100)
    for made in ((), (first.name,), (second.name, third.name)):
        assert newest_first([third, first, second], (), made)[0] == first
        assert newest_first([third, first, second], (), made, by_revision=True)[0] == second


def test_backups_with_different_cluster_ids_sort_by_date() -> None:
    first = taken(NOW - 5 * HOUR, 100)
    restored = taken(NOW - 4 * HOUR, 10**15, OTHER)
    undone = taken(NOW - 3 * HOUR, 120)
    unopened = taken(NOW - 2 * HOUR, None)
    assert newest_first([restored, first, unopened, undone]) == [unopened, undone, restored, first]


def test_unverified_backup_does_not_reorder_verified_backups() -> None:
    """A forged backup of today, with our cluster ID and a low revision, would rank an old cluster above the current one."""
    old = taken(NOW - 9 * HOUR, 100)
    now = taken(NOW - 5 * HOUR, 10, OTHER)
    forged = taken(NOW, 1)
    assert newest_first([old, now, forged], {forged.name}) == [forged, now, old]


def test_prune_keeps_the_newer_backup_or_both_when_the_order_is_unknown() -> None:
    old = taken(NOW - 9 * HOUR, 50)
    ahead = taken(NOW - HOUR, 200)
    after = taken(NOW - 2 * HOUR, 300)
    for made, stay in (((ahead.name, after.name), [after]), ((), [ahead, after])):
        kept = decide_retention([ahead, old, after], KeepSpec(1, 0, 0, 0, 0), NOW, (), made)
        assert [each.manifest for each in kept if each.reasons] == stay
