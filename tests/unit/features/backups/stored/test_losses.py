"""The last backup from before a loss of data outlives the retention policy.

A loss is a fall of the revision, or of most keys, from one backup to the next. A drill is a test restore; every
`backup_with_keys` has passed one.
"""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.desired.inventory.model import KeepSpec
from etcdctl_remote.features.backups.stored.losses import recent_losses
from etcdctl_remote.features.backups.stored.manifest import KeyCount, Manifest
from etcdctl_remote.features.backups.stored.retention import decide_retention

from .manifests import NOW, backup_with_keys

ONLY_ONE = KeepSpec(last=1, hourly=0, daily=0, weekly=0, monthly=0)


def kept_backups(backups, now=NOW, unproven=()):
    """Return the backups that stay under the smallest policy. `unproven` names those whose origin is not proven."""
    return [
        decision.manifest
        for decision in decide_retention(backups, ONLY_ONE, now, unproven)
        if decision.reasons
    ]


def without_drill(backup):
    """Return the backup as if its keys were only counted, and it was never restored."""
    return replace(backup, content=None, drills=(), counted=backup.key_count)


@pytest.mark.parametrize(
    ("keys_before", "keys_now", "lost"),
    [(200, 99, True), (200, 100, False), (20, 1, True), (19, 1, False), (1, 0, True), (0, 0, False)],
)
def test_a_loss_is_more_than_half_of_at_least_twenty_keys_or_all_of_fewer(keys_before, keys_now, lost):
    backups = [
        backup_with_keys(keys=keys_now, revision=301, hours_ago=0),
        backup_with_keys(keys=keys_before, revision=300, hours_ago=1),
    ]
    assert any(recent_losses(backups, NOW)) is lost


@pytest.mark.parametrize(("in_first", "in_second", "lost"), [(229, 0, False), (0, 6, True)])
def test_the_canarys_keys_neither_feign_a_loss_nor_hide_one(in_first, in_second, lost):
    def stored(keys, canary_keys, hours_ago):
        backup = backup_with_keys(keys=keys, revision=300 - hours_ago, hours_ago=hours_ago)
        return Manifest.decode(backup.with_content(backup.content, canary_keys).encode(), backup.name)

    backups = [stored(6, in_second, hours_ago=0), stored(6 + in_first, in_first, hours_ago=1)]
    assert any(recent_losses(backups, NOW)) is lost


def test_a_drill_corrects_the_count_that_a_host_gave():
    backup = backup_with_keys(keys=5, revision=300, hours_ago=0)
    overstated = replace(without_drill(backup), counted=KeyCount(300, 900))
    assert overstated.with_content(backup.content, canary_keys=0).key_count == KeyCount(300, 5)


def test_a_lower_revision_is_a_loss_only_under_the_same_cluster_id():
    before = backup_with_keys(keys=5, revision=300, hours_ago=1)
    assert any(recent_losses([backup_with_keys(keys=5, revision=299, hours_ago=0), before], NOW))
    assert not any(
        recent_losses([backup_with_keys(keys=5, revision=299, hours_ago=0, cluster_id=1), before], NOW)
    )


# `replace` without changes returns an equal backup.
@pytest.mark.parametrize("variant", [replace, without_drill], ids=["drilled", "not drilled"])
@pytest.mark.parametrize(("keys", "revision"), [(4, 289), (195, 7)], ids=["keys deleted", "revision fell"])
def test_daily_pruning_keeps_the_last_good_backup_for_30_days_while_the_cluster_fills_again(
    variant, keys, revision
):
    good = variant(backup_with_keys(keys=195, revision=288, hours_ago=24))
    backups = [good]
    # `keys` and `revision` describe the cluster just after the loss. Each day adds a backup (a negative age is in the
    # future), and prunes.
    for day in range(32):
        new = variant(
            backup_with_keys(keys=keys + 100 * day, revision=revision + 500 * day, hours_ago=-24 * day)
        )
        backups = kept_backups([new, *backups], NOW + timedelta(days=day))
        assert (good in backups) is (day <= 30), day
    assert backups == [new]


def test_the_last_drilled_backup_stays_beside_a_later_one_without_a_drill():
    drilled = backup_with_keys(keys=195, revision=288, hours_ago=3)
    undrilled = without_drill(backup_with_keys(keys=195, revision=290, hours_ago=2))
    assert {drilled, undrilled} < set(
        kept_backups([drilled, undrilled, backup_with_keys(keys=0, revision=291, hours_ago=1)])
    )


def test_a_forged_backup_does_not_take_the_place_of_the_last_good_one():
    good = backup_with_keys(keys=195, revision=288, hours_ago=3)
    forged = backup_with_keys(keys=195, revision=288, hours_ago=2)
    assert good in kept_backups(
        [good, forged, backup_with_keys(keys=0, revision=289, hours_ago=1)], unproven={forged.name}
    )


# The new fields: the revision from before a loss, and the keys that were counted without a drill. `text` is the part of a
# manifest that is signed.
@pytest.mark.parametrize("field", [{"fell_from": 288}, {"counted": KeyCount(revision=7, keys=4)}])
def test_only_a_manifest_with_a_new_field_has_format_4_and_its_signature_covers_that(field):
    usual = backup_with_keys(keys=4, revision=7, hours_ago=0)
    special = replace(usual, **field)
    assert field.keys().isdisjoint(json.loads(usual.text))
    assert field.keys() < json.loads(special.text).keys()
    assert json.loads(special.encode())["format"] == 4
    assert Manifest.decode(special.encode(), "here") == special


def test_the_last_uncounted_backup_of_an_older_release_stays_for_30_days():
    old = replace(backup_with_keys(keys=195, revision=288, hours_ago=2), content=None, drills=())
    backups = [old, backup_with_keys(keys=4, revision=7, hours_ago=1)]
    assert old in kept_backups(backups)
    assert old not in kept_backups(backups, NOW + timedelta(days=30))
