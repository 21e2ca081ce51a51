"""Which folders are thrown away after the run, and which backup locations with them."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.engine.session.checkout import is_thrown_away, unkept_locations
from etcdctl_remote.features.converge.renewal import is_new_folder
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from tests.simulation.deployment import parse_inventory


@pytest.mark.parametrize(
    ("value", "expected"),
    [("true", True), ("1", True), ("woodpecker", True), ("", False), ("0", False), ("False", False)],
)
def test_a_new_folder_is_thrown_away_only_in_ci(tmp_path, monkeypatch, value, expected):
    monkeypatch.setenv("CI", value)
    assert is_thrown_away(parse_inventory(tmp_path)) is expected


@pytest.mark.parametrize(
    ("ci", "age", "expected"),
    [("true", timedelta(minutes=20), True), ("true", timedelta(days=1), False), ("", timedelta(0), False)],
    ids=["the same job", "a workspace that stays", "an operator's folder"],
)
def test_an_earlier_run_shows_whether_the_folder_is_kept(tmp_path, monkeypatch, ci, age, expected):
    cluster = parse_inventory(tmp_path)
    monkeypatch.setenv("CI", ci)
    Journal(journal_path(cluster.source), lambda: datetime.now(UTC) - age).start("check", "demo", {})
    monkeypatch.setenv("CI", "true")
    assert (is_thrown_away(cluster), is_new_folder(cluster)) == (expected, expected)


def test_the_checkout_is_the_whole_repository_but_not_what_its_links_lead_to(tmp_path, monkeypatch):
    monkeypatch.setenv("CI", "true")
    folder = tmp_path / "repository/prod"
    folder.mkdir(parents=True)
    (folder.parent / ".git").mkdir()
    (folder / "link").symlink_to(tmp_path / "nas")
    places = ("backups", "../backups", "../../nas", "link", "s3://bucket/etcd")
    cluster = replace(parse_inventory(folder), backup=BackupSpec(to=places))
    assert unkept_locations(cluster) == ["backups", "../backups"]
