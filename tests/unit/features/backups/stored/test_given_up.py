"""A backup that may be the only copy of acknowledged writes outlives every retention policy."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.backups.list import read_listings
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.agreement import Agreement, Confirmation
from etcdctl_remote.features.backups.stored.retention import GIVEN_UP, decide_retention
from etcdctl_remote.features.backups.views.backup_list import BackupsView, document
from tests.unit.features.backups.retention_specs import KEEP_ONE, retention_spec

from .manifests import NOW, backup_with_keys, store

NO_QUORUM = Agreement(
    Confirmation.UNCONFIRMED,
    ("n1",),
    why="there was no quorum, so it has only what n1 had received by 2026-12-20 08:15:00 UTC, and may lack "
    "acknowledged writes",
)
"""As releases up to 0.7.0 wrote it, also for a side. Only `backup` gave its manifest `seconds`."""
REBUILT = 2
"""The cluster ID after a recovery or a restore."""


def backup(hours_ago, keys=10, **fields):
    return backup_with_keys(keys, revision=100 - hours_ago, hours_ago=hours_ago, **{"seconds": 0.4, **fields})


def kept_a_year_later(backups):
    decisions = decide_retention(backups, KEEP_ONE, NOW + timedelta(days=365))
    return [decision.manifest for decision in decisions if GIVEN_UP in decision.reasons]


def test_every_side_stays_and_the_list_says_why(tmp_path):
    sides = [replace(backup(hours, agreement=NO_QUORUM, seconds=0.0), drills=()) for hours in (8, 9)]
    backups = [*(backup(hours, cluster_id=REBUILT) for hours in range(8)), *sides]
    assert kept_a_year_later(backups) == sides

    folder = Folder(tmp_path / "backups")
    for each in backups:
        store(folder, each)
    report = read_listings(retention_spec(KEEP_ONE), [folder], NOW)
    text = BackupsView(report).text(plain)
    listed = document(report)["stores"][0]["backups"]
    assert [each["name"] for each in listed if each["given_up"]] == [side.name for side in sides]
    assert f"kept: {sides[0].name}: {listed[8]['given_up']}" in text
    assert "no quorum" not in text + json.dumps(listed)


@pytest.mark.parametrize("doubt", [{"fell_from": 500}, {"agreement": NO_QUORUM}], ids=["fall", "no quorum"])
def test_the_last_doubted_backup_stays_only_if_the_cluster_was_then_rebuilt(doubt):
    doubted = [backup(1, **doubt), backup(2, **doubt)]
    assert kept_a_year_later([backup(0, cluster_id=REBUILT), *doubted, backup(3)]) == doubted[:1]
    assert kept_a_year_later([backup(0), *doubted, backup(3)]) == []


@pytest.mark.parametrize("fields", [{}, {"fell_from": 500, "keys": 0}], ids=["sound", "empty"])
def test_the_policy_decides_about_other_backups_from_before_a_restore(fields):
    assert kept_a_year_later([backup(0, cluster_id=REBUILT), backup(1, **fields)]) == []
