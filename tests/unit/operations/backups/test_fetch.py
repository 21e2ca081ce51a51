"""Which backup is chosen, and which are refused before any host is contacted."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.backups.certificates import Certificates
from etcdctl_remote.backups.folder import Folder
from etcdctl_remote.backups.listing import store_manifest
from etcdctl_remote.backups.manifest import pki_of
from etcdctl_remote.backups.seal import seal
from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.errors import Damaged, Refused, UsageError
from etcdctl_remote.operations.backups.fetch import FetchedBackup, Fetcher, locate_backup
from etcdctl_remote.pki.keyring import encrypt
from etcdctl_remote.values.secret import Secret
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.backups.manifests import NOW, manifest
from tests.unit.operations.backups.backup_files import flip_bit, put_backup, snapshot_bytes

HOUR = timedelta(hours=1)


@pytest.fixture
def stores(tmp_path: Path) -> tuple[Folder, Folder]:
    return Folder(tmp_path / "one"), Folder(tmp_path / "two")


@pytest.fixture
def own(tmp_path: Path) -> Path:
    path = tmp_path / "spool"
    path.mkdir()
    return path


def latest(own: Path, *stores: Folder) -> FetchedBackup:
    return Fetcher(cluster_spec(), stores, own).take("latest")


def test_latest_is_the_newest_that_could_be_restored(stores: tuple[Folder, Folder], own: Path) -> None:
    one, two = stores
    put_backup(one, manifest(NOW - 3 * HOUR))
    wanted = put_backup(two, manifest(NOW - 2 * HOUR))
    put_backup(one, manifest(NOW - 4 * HOUR, drilled=False))
    put_backup(one, manifest(NOW, cluster="demo-eu"))
    (one.path / put_backup(one, manifest(NOW - HOUR / 2)).name).unlink()
    found = latest(own, one, two)
    assert (found.manifest, found.path.read_bytes()) == (wanted, snapshot_bytes(wanted))
    assert found.notes == ()


def test_latest_reports_skipped_backups_and_stores_that_may_be_newer(
    stores: tuple[Folder, Folder], own: Path
) -> None:
    one, two = stores
    put_backup(one, manifest(NOW - HOUR))
    (one.path / manifest(NOW).name).touch()
    untried = put_backup(one, manifest(NOW + HOUR, drilled=None))
    (one.path / manifest(NOW - 2 * HOUR).name).touch()
    two.path.touch()
    found = latest(own, two, one)
    assert found.name == manifest(NOW - HOUR).name
    silent, bare, new = found.notes
    assert silent.startswith(f"{two.url} did not respond, and may have a newer backup: ")
    assert bare == f"{manifest(NOW).name} is newer, but was skipped: it has no manifest"
    assert new == f"{untried.name} is newer, but was skipped: it has had no test restore"


def test_latest_is_refused_when_a_backup_is_dated_in_the_future(
    stores: tuple[Folder, Folder], own: Path
) -> None:
    """This clock may be behind, or another was ahead. The operator must choose, so no older backup is taken silently."""
    ahead = put_backup(stores[0], manifest(datetime.now(UTC).replace(microsecond=0) + HOUR))
    known = put_backup(stores[1], manifest())
    with pytest.raises(Refused, match=f"{ahead.name} may not be the newest backup: it is dated") as caught:
        latest(own, *stores)
    assert (
        f"`restore --from {ahead.name}`; to use the newest backup dated in the past, run `restore --from {known.name}`"
        in caught.value.hint
    )


def test_refusal_of_latest_lists_untested_backups_and_failed_stores(
    stores: tuple[Folder, Folder], own: Path
) -> None:
    one, two = stores
    put_backup(one, manifest(drilled=None))
    two.path.touch()
    with pytest.raises(Refused, match="found no backup of demo that has passed a test restore") as caught:
        latest(own, one, two)
    assert list(caught.value.hosts) == [two.url, manifest().name]
    assert caught.value.hint.endswith("`--from NAME` also accepts an untested one")


def test_missing_backup_folder_is_refused_with_a_hint_to_mount_it(tmp_path: Path, own: Path) -> None:
    gone = Folder(tmp_path / "disk" / "backups")
    with pytest.raises(Refused) as caught:
        latest(own, gone)
    assert caught.value.hosts == {gone.url: f"{tmp_path / 'disk'} does not exist"}
    assert caught.value.hint == "if it is on a disk or a share, mount it"


def test_backup_is_fetched_by_name_unless_missing_or_of_another_cluster(
    stores: tuple[Folder, Folder], own: Path
) -> None:
    one, two = stores
    known = put_backup(two, manifest(drilled=None))
    assert Fetcher(cluster_spec(), stores, own).take(known.name).manifest == known
    with pytest.raises(UsageError, match=r"other\.db was not found"):
        Fetcher(cluster_spec(), stores, own).take("other.db")
    other = put_backup(one, manifest(cluster="other"))
    with pytest.raises(Refused, match="is a backup of other, but this is the inventory of demo"):
        Fetcher(cluster_spec(), stores, own).take(other.name)
    (two.path / f"{known.name}.json").write_bytes(other.encode())
    with pytest.raises(Refused, match=f"is the manifest of {other.name}"):
        Fetcher(cluster_spec(), stores, own).take(known.name)


def test_foreign_backup_is_fetched_without_its_certificates(stores: tuple[Folder, Folder], own: Path) -> None:
    there = stores[0]
    other = manifest(cluster="other")
    other = put_backup(there, replace(other, pki=pki_of(other.name)))
    (there.path / other.pki).touch()
    found = Fetcher(cluster_spec(), [there], own, foreign=True).take(other.name, with_pki=True)
    assert (found.manifest, found.pki) == (other, None)


@pytest.mark.parametrize("by_name", [True, False])
def test_damaged_copy_is_skipped_for_an_intact_copy_in_another_store(
    stores: tuple[Folder, Folder], own: Path, by_name: bool
) -> None:
    known = manifest()
    for folder in stores:
        put_backup(folder, known)
    flip_bit(stores[0].path / known.name)
    found = Fetcher(cluster_spec(), stores, own).take(known.name if by_name else "latest")
    assert found.path.read_bytes() == snapshot_bytes(known)
    (said,) = found.notes
    assert said.startswith(
        f"{stores[0].url}: its copy of {known.name} was skipped: {known.name} is not a complete snapshot"
    )
    assert "nothing was changed" not in said
    assert list(own.iterdir()) == [found.path]


def test_copy_that_passed_a_test_restore_is_preferred(stores: tuple[Folder, Folder], own: Path) -> None:
    one, two = stores
    put_backup(one, manifest(drilled=False))
    known = put_backup(two, manifest())
    found = Fetcher(cluster_spec(), stores, own).take(known.name)
    assert (found.manifest, found.notes) == (known, ())
    found.path.unlink()
    flip_bit(two.path / known.name)
    found = Fetcher(cluster_spec(), stores, own).take("latest")
    assert found.manifest
    assert not found.manifest.drilled
    assert found.notes[-1].startswith(f"{two.url}: its copy of {known.name} was skipped")


def test_fetch_is_refused_with_each_stores_reason_if_no_copy_is_usable(
    stores: tuple[Folder, Folder], own: Path
) -> None:
    one, two = stores
    known = put_backup(one, manifest())
    put_backup(two, manifest())
    flip_bit(one.path / known.name)
    (two.path / f"{known.name}.json").write_bytes(b"{")
    silent = Folder(own / "file")
    silent.path.touch()
    with pytest.raises(
        Refused, match=f"no backup location has a usable copy of {known.name}; nothing was changed"
    ) as caught:
        Fetcher(cluster_spec(), (*stores, silent), own).take(known.name)
    said = caught.value.hosts
    assert "is not a complete snapshot" in said[one.url]
    assert "is not a backup manifest" in said[two.url]
    assert said[silent.url] == "cannot be listed: Not a directory"
    assert list(own.iterdir()) == [silent.path]


def test_damaged_certificate_archive_is_skipped_for_another_stores_copy(
    stores: tuple[Folder, Folder], own: Path, tmp_path: Path
) -> None:
    identity = pyrage.x25519.Identity.generate()
    (tmp_path / "identity").write_text(str(identity))
    to = [str(identity.to_public())]
    known = put_backup(stores[0], manifest())
    plain = stores[0].path / known.name
    sealed = tmp_path / "sealed"
    sum_ = seal(plain, sealed, to, lambda size: None)
    size = sealed.stat().st_size
    known = replace(
        known, name=f"{known.name}.age", stored_size=size, stored_sha256=sum_, pki=pki_of(known.name)
    )
    third = Folder(tmp_path / "three")
    for folder in (*stores, third):
        folder.path.mkdir(exist_ok=True)
        (folder.path / known.name).write_bytes(sealed.read_bytes())
        (folder.path / known.pki).write_bytes(encrypt(Secret(b"keys" * 99), to))
        store_manifest(folder, known)
    flip_bit(stores[0].path / known.pki)
    flip_bit(stores[1].path / known.name)
    spec = replace(cluster_spec(), backup=BackupSpec(identity=tmp_path / "identity"))
    found = Fetcher(spec, (*stores, third), own).take(known.name, with_pki=True)
    assert found.pki
    assert found.pki.read_bytes() == (third.path / known.pki).read_bytes()
    assert found.path.read_bytes() == plain.read_bytes()
    pki, snapshot = found.notes
    assert f"cannot decrypt {known.pki}" in pki
    assert snapshot.endswith(f"{known.name} has changed since it was stored")


def test_newest_certificate_archive_is_found_in_any_store(
    stores: tuple[Folder, Folder], own: Path, tmp_path: Path
) -> None:
    one, two = stores
    (tmp_path / "file").touch()
    known = put_backup(one, manifest())
    older = (manifest(NOW - hours * HOUR).name for hours in (9, 5, 7))
    two.path.mkdir()
    for folder, name in zip((one, two, one), older, strict=True):
        (folder.path / pki_of(name)).touch()
    fetching = Fetcher(cluster_spec(), (Folder(tmp_path / "file"), one, two), own)
    found = fetching.take(known.name, with_pki=True).other_certificates
    assert found == Certificates(two.url, pki_of(manifest(NOW - 5 * HOUR).name))


def test_wrong_age_identity_is_a_usage_error_not_damage(
    stores: tuple[Folder, Folder], own: Path, tmp_path: Path
) -> None:
    mine, other = (pyrage.x25519.Identity.generate() for _ in range(2))
    (tmp_path / "identity").write_text(str(other))
    known = put_backup(stores[0], manifest())
    for folder in stores:
        folder.path.mkdir(exist_ok=True)
        file = folder.path / f"{known.name}.age"
        sum_ = seal(stores[0].path / known.name, file, [str(mine.to_public())], lambda size: None)
        size = file.stat().st_size
        store_manifest(folder, replace(known, name=file.name, stored_size=size, stored_sha256=sum_))
    spec = replace(cluster_spec(), backup=BackupSpec(identity=tmp_path / "identity"))
    with pytest.raises(UsageError, match="was not encrypted for"):
        Fetcher(spec, stores, own).take(f"{known.name}.age")


def test_damaged_encrypted_backup_is_distinguished_from_a_wrong_identity(
    stores: tuple[Folder, Folder], own: Path, tmp_path: Path
) -> None:
    one, _ = stores
    mine, theirs = (pyrage.x25519.Identity.generate() for _ in range(2))
    for name, identity in (("mine", mine), ("theirs", theirs)):
        (tmp_path / name).write_text(str(identity))
    plain = put_backup(one, manifest())
    sealed = replace(plain, name=f"{plain.name}.age")
    file = one.path / sealed.name
    sum_ = seal(one.path / plain.name, file, [str(mine.to_public())], lambda size: None)
    store_manifest(one, replace(sealed, stored_sha256=sum_, stored_size=file.stat().st_size))

    def take(identity: str) -> FetchedBackup:
        spec = replace(cluster_spec(), backup=BackupSpec(identity=tmp_path / identity))
        place = own / identity
        place.mkdir(exist_ok=True)
        for left in place.iterdir():
            left.unlink()
        return Fetcher(spec, [one], place).take(sealed.name)

    assert take("mine").path.read_bytes() == snapshot_bytes(plain)
    with pytest.raises(UsageError, match="was not encrypted for"):
        take("theirs")
    damaged = file.read_bytes()
    file.write_bytes(damaged[:-1] + bytes([damaged[-1] ^ 1]))
    for identity in ("mine", "theirs"):
        with pytest.raises(Damaged, match="has changed since it was stored"):
            take(identity)


def test_backup_argument_resolves_to_a_local_file_or_a_configured_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    spec = replace(cluster_spec(), backup=BackupSpec(to=(str(tmp_path / "backups"),)))
    (tmp_path / "here.db").touch()
    for text, place, name in (
        ("./there/x.db", tmp_path / "there", "x.db"),
        ("here.db", tmp_path, "here.db"),
        ("latest", tmp_path / "backups", "latest"),
    ):
        ((store,), found) = locate_backup(spec, text)
        assert (store.url, found) == (str(place), name)
    with pytest.raises(UsageError, match="is a folder"):
        locate_backup(spec, f"{tmp_path}/")
