"""A damaged or misdated manifest is reported. The other backups still count, and no task fails because of it."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.copies import find_latest
from etcdctl_remote.features.backups.fetch import Fetcher
from etcdctl_remote.features.backups.list import read_listings
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.prune import describe_unknown_files, prune
from etcdctl_remote.features.backups.stored.manifest import Manifest
from etcdctl_remote.features.backups.stored.provenance import Provenance
from etcdctl_remote.features.backups.verify import verify
from tests.simulation.fake_hosts import fake_session
from tests.unit.features.backups.backup_files import put_backup
from tests.unit.features.backups.retention_specs import KEEP_ONE, retention_spec
from tests.unit.features.backups.stored.manifests import NOW, manifest, store

# For each field of a manifest, a value that is invalid. The time lacks its zone.
DAMAGED = {
    "taken_at": "2026-12-20T10:15:00",
    "size": "24",
    "version": "three",
    "cluster_id": 12,
    "content": [1],
    "drills": {"ok": True},
    "format": None,
}


# Each parameter is a field that gets its invalid value, or a way to damage the whole file.
@pytest.fixture(params=[*DAMAGED, "missing", "a list", "half"])
def damaged_store(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Folder, Manifest]:
    """Store three backups, and damage the newest one's manifest. Return the store and that backup."""
    folder = Folder(tmp_path / "backups")
    newest = manifest(NOW)
    for backup in (newest, manifest(NOW - timedelta(hours=1)), manifest(NOW - timedelta(hours=2))):
        store(folder, backup)
    manifest_file = folder.path / f"{newest.name}.json"
    text = manifest_file.read_text()
    document = json.loads(text)
    if request.param in DAMAGED:
        damaged = json.dumps(document | {request.param: DAMAGED[request.param]})
    else:
        damaged = {"missing": "{}", "a list": json.dumps([document]), "half": text[:200]}[request.param]
    manifest_file.write_text(damaged)
    return folder, newest


def test_damaged_manifest_is_reported_and_skipped_by_all_backup_tasks(
    damaged_store: tuple[Folder, Manifest], tmp_path: Path
) -> None:
    folder, bad = damaged_store

    # backup.list
    report = read_listings(retention_spec(KEEP_ONE), [folder], NOW)
    (place,) = report.places
    assert f"{bad.name}.json is not a backup manifest" in place.listing.unknown[bad.name]
    assert len(place.verdicts) == 2

    # restore --from latest
    latest = find_latest([folder], "demo", datetime.now(UTC), Provenance())
    assert latest.best_first[0].name == manifest(NOW - timedelta(hours=1)).name
    assert [bad.name in note for note in latest.notes] == [True]  # exactly one note, which names it

    # backup.verify
    messages: list[str] = []
    verified = verify(replace(fake_session(), ui=UserInterface(tell=messages.append)), [folder], tmp_path)
    assert [each.manifest.taken_at for each in verified.backups] == [NOW - timedelta(hours=1)]
    assert any(f"{bad.name} was skipped" in line for line in messages)
    assert not replace(verified, backups=()).ok, "whatever the older backup shows, the newest was asked for"
    assert verify(fake_session(), [folder], tmp_path, everything=True).skipped == (bad.name,)
    assert verify(fake_session(), [folder], tmp_path, verified.backups[0].manifest.name).skipped == ()
    with pytest.raises(Refused, match=f"{bad.name} is not a valid backup: {bad.name}.json"):
        verify(fake_session(), [folder], tmp_path, bad.name)

    # backup.prune
    assert [f"keeping {bad.name}:" in line for line in describe_unknown_files(report)] == [True]
    prune(report, [folder], agreed=lambda: True, tell=lambda event: None)
    assert {bad.name, f"{bad.name}.json"} <= folder.sizes().keys()
    assert manifest(NOW - timedelta(hours=2)).name not in folder.sizes()


def test_latest_follows_the_journal_when_dates_and_revisions_disagree(tmp_path: Path) -> None:
    """The clock was two hours ahead when the older backup was taken. Without the journal, the operator must choose."""
    folder = Folder(tmp_path / "backups")
    # `older` was taken first, but has the later date.
    older = manifest(NOW)
    newer = manifest(NOW - timedelta(hours=1))
    assert newer.content
    store(folder, older)
    store(folder, replace(newer, content=replace(newer.content, revision=5000)))

    latest = find_latest(
        [folder], "demo", datetime.now(UTC), Provenance(journal_order=(older.name, newer.name))
    )
    assert latest.best_first[0].name == newer.name

    with pytest.raises(
        Refused, match=f"{older.name} has the later date, but {newer.name} has the higher"
    ) as caught:
        find_latest([folder], "demo", datetime.now(UTC), Provenance())
    assert caught.value.hosts == {older.name: "revision 1234", newer.name: "revision 5000"}


def test_refusal_of_a_damaged_manifest_shows_how_to_restore_the_file(tmp_path: Path) -> None:
    folder = Folder(tmp_path / "backups")
    spool = tmp_path / "own"
    spool.mkdir()
    backup = put_backup(folder, manifest(NOW))
    (folder.path / f"{backup.name}.json").write_text("[]")
    with pytest.raises(Refused, match="it is not a JSON object") as caught:
        Fetcher(retention_spec(KEEP_ONE), (folder,), spool).take(backup.name)
    assert f"`cp {folder.path}/{backup.name} .`, then `restore --from ./{backup.name}`" in caught.value.hint

    # Follow that advice.
    elsewhere = Folder(tmp_path)
    (elsewhere.path / backup.name).write_bytes((folder.path / backup.name).read_bytes())
    assert (
        Fetcher(retention_spec(KEEP_ONE), (elsewhere,), spool).take(backup.name).doubt == "it has no manifest"
    )
