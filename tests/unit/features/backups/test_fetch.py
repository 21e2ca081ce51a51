"""Which backup is chosen, and which are refused before any host is contacted.

A *store* is a backup location, and `spool` the folder into which a backup is fetched. `manifest()` describes a backup of
the cluster demo, taken at `NOW`, that has passed its test restore; `drilled=False` has failed it, and `None` had none. A
backup's `pki` is the archive of certificates beside it. `seal` encrypts a file with age.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.errors import Damaged, Refused, UsageError
from etcdctl_remote.features.backups.fetch import FetchedBackup, Fetcher, locate_backup
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.listing import store_manifest
from etcdctl_remote.features.backups.stored.manifest import pki_of
from etcdctl_remote.features.backups.stored.seal import seal
from etcdctl_remote.pki.copies import Certificates
from etcdctl_remote.pki.keyring import encrypt
from etcdctl_remote.values.secret import Secret
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.features.backups.backup_files import flip_bit, put_backup, snapshot_bytes
from tests.unit.features.backups.stored.manifests import NOW, manifest

HOUR = timedelta(hours=1)


@pytest.fixture
def stores(tmp_path: Path) -> tuple[Folder, Folder]:
    return Folder(tmp_path / "one"), Folder(tmp_path / "two")


@pytest.fixture
def spool(tmp_path: Path) -> Path:
    path = tmp_path / "spool"
    path.mkdir()
    return path


def fetch_latest(spool: Path, *stores: Folder) -> FetchedBackup:
    return Fetcher(cluster_spec(), stores, spool).take("latest")


def test_latest_is_the_newest_that_could_be_restored(stores: tuple[Folder, Folder], spool: Path) -> None:
    one, two = stores
    put_backup(one, manifest(NOW - 3 * HOUR))
    expected = put_backup(two, manifest(NOW - 2 * HOUR))
    put_backup(one, manifest(NOW - 4 * HOUR, drilled=False))
    put_backup(one, manifest(NOW, cluster="demo-eu"))
    only_manifest = put_backup(one, manifest(NOW - HOUR / 2))
    (one.path / only_manifest.name).unlink()

    fetched = fetch_latest(spool, one, two)

    assert (fetched.manifest, fetched.path.read_bytes()) == (expected, snapshot_bytes(expected))
    assert fetched.notes == ()


def test_latest_reports_skipped_backups_and_stores_that_may_be_newer(
    stores: tuple[Folder, Folder], spool: Path
) -> None:
    one, two = stores
    put_backup(one, manifest(NOW - HOUR))
    (one.path / manifest(NOW).name).touch()  # newer, without a manifest
    untried = put_backup(one, manifest(NOW + HOUR, drilled=None))
    (one.path / manifest(NOW - 2 * HOUR).name).touch()  # older, so it needs no note
    two.path.touch()  # a file in place of the folder makes this store fail

    fetched = fetch_latest(spool, two, one)

    assert fetched.name == manifest(NOW - HOUR).name
    store_note, manifest_note, drill_note = fetched.notes
    assert store_note.startswith(f"{two.url} did not respond, and may have a newer backup: ")
    assert manifest_note == f"{manifest(NOW).name} is newer, but was skipped: it has no manifest"
    assert drill_note == f"{untried.name} is newer, but was skipped: it has had no test restore"


def test_latest_is_refused_when_a_backup_is_dated_in_the_future(
    stores: tuple[Folder, Folder], spool: Path
) -> None:
    """This clock may be behind, or another was ahead. The operator must choose, so no older backup is taken silently."""
    future = put_backup(stores[0], manifest(datetime.now(UTC).replace(microsecond=0) + HOUR))
    past = put_backup(stores[1], manifest())
    with pytest.raises(Refused, match=f"{future.name} may not be the newest backup: it is dated") as caught:
        fetch_latest(spool, *stores)
    assert (
        f"`restore --from {future.name}`; to use the newest backup dated in the past, run `restore --from {past.name}`"
        in caught.value.hint
    )


def test_refusal_of_latest_lists_untested_backups_and_failed_stores(
    stores: tuple[Folder, Folder], spool: Path
) -> None:
    one, two = stores
    put_backup(one, manifest(drilled=None))
    two.path.touch()
    with pytest.raises(Refused, match="found no backup of demo that has passed a test restore") as caught:
        fetch_latest(spool, one, two)
    # `hosts` has one reason for each store or backup.
    assert list(caught.value.hosts) == [two.url, manifest().name]
    assert caught.value.hint.endswith("`--from NAME` also accepts an untested one")


def test_missing_backup_folder_is_refused_with_a_hint_to_mount_it(tmp_path: Path, spool: Path) -> None:
    gone = Folder(tmp_path / "disk" / "backups")
    with pytest.raises(Refused) as caught:
        fetch_latest(spool, gone)
    assert caught.value.hosts == {gone.url: f"{tmp_path / 'disk'} does not exist"}
    assert caught.value.hint == "if it is on a disk or a share, mount it"


def test_backup_is_fetched_by_name_unless_missing_or_of_another_cluster(
    stores: tuple[Folder, Folder], spool: Path
) -> None:
    one, two = stores
    backup = put_backup(two, manifest(drilled=None))
    assert Fetcher(cluster_spec(), stores, spool).take(backup.name).manifest == backup

    with pytest.raises(UsageError, match=r"other\.db was not found"):
        Fetcher(cluster_spec(), stores, spool).take("other.db")

    other = put_backup(one, manifest(cluster="other"))
    with pytest.raises(Refused, match="is a backup of other, but this is the inventory of demo"):
        Fetcher(cluster_spec(), stores, spool).take(other.name)

    # The manifest beside our backup is that of the other cluster's backup.
    (two.path / f"{backup.name}.json").write_bytes(other.encode())
    with pytest.raises(Refused, match=f"is the manifest of {other.name}"):
        Fetcher(cluster_spec(), stores, spool).take(backup.name)


def test_foreign_backup_is_fetched_without_its_certificates(
    stores: tuple[Folder, Folder], spool: Path
) -> None:
    store = stores[0]
    other = manifest(cluster="other")
    other = put_backup(store, replace(other, pki=pki_of(other.name)))
    (store.path / other.pki).touch()
    fetched = Fetcher(cluster_spec(), [store], spool, foreign=True).take(other.name, with_pki=True)
    assert (fetched.manifest, fetched.pki) == (other, None)


@pytest.mark.parametrize("by_name", [True, False])
def test_damaged_copy_is_skipped_for_an_intact_copy_in_another_store(
    stores: tuple[Folder, Folder], spool: Path, by_name: bool
) -> None:
    backup = manifest()
    for folder in stores:
        put_backup(folder, backup)
    flip_bit(stores[0].path / backup.name)
    fetched = Fetcher(cluster_spec(), stores, spool).take(backup.name if by_name else "latest")
    assert fetched.path.read_bytes() == snapshot_bytes(backup)
    (note,) = fetched.notes
    assert note.startswith(
        f"{stores[0].url}: its copy of {backup.name} was skipped: {backup.name} is not a complete snapshot"
    )
    assert "nothing was changed" not in note
    assert list(spool.iterdir()) == [fetched.path]


def test_copy_that_passed_a_test_restore_is_preferred(stores: tuple[Folder, Folder], spool: Path) -> None:
    one, two = stores
    put_backup(one, manifest(drilled=False))
    backup = put_backup(two, manifest())
    fetched = Fetcher(cluster_spec(), stores, spool).take(backup.name)
    assert (fetched.manifest, fetched.notes) == (backup, ())

    # If that copy is damaged, the other one is taken.
    fetched.path.unlink()
    flip_bit(two.path / backup.name)
    fetched = Fetcher(cluster_spec(), stores, spool).take("latest")
    assert fetched.manifest
    assert not fetched.manifest.drilled
    assert fetched.notes[-1].startswith(f"{two.url}: its copy of {backup.name} was skipped")


def test_fetch_is_refused_with_each_stores_reason_if_no_copy_is_usable(
    stores: tuple[Folder, Folder], spool: Path
) -> None:
    one, two = stores
    backup = put_backup(one, manifest())
    put_backup(two, manifest())
    flip_bit(one.path / backup.name)
    (two.path / f"{backup.name}.json").write_bytes(b"{")
    unlistable = Folder(spool / "file")
    unlistable.path.touch()

    with pytest.raises(
        Refused, match=f"no backup location has a usable copy of {backup.name}; nothing was changed"
    ) as caught:
        Fetcher(cluster_spec(), (*stores, unlistable), spool).take(backup.name)

    reasons = caught.value.hosts
    assert "is not a complete snapshot" in reasons[one.url]
    assert "is not a backup manifest" in reasons[two.url]
    assert reasons[unlistable.url] == "cannot be listed: Not a directory"
    assert list(spool.iterdir()) == [unlistable.path]


def test_damaged_certificate_archive_is_skipped_for_another_stores_copy(
    stores: tuple[Folder, Folder], spool: Path, tmp_path: Path
) -> None:
    # Three stores have an encrypted backup with its certificates.
    identity = pyrage.x25519.Identity.generate()
    (tmp_path / "identity").write_text(str(identity))
    recipients = [str(identity.to_public())]
    backup = put_backup(stores[0], manifest())
    plain = stores[0].path / backup.name
    sealed = tmp_path / "sealed"
    checksum = seal(plain, sealed, recipients, lambda size: None)
    size = sealed.stat().st_size
    backup = replace(
        backup, name=f"{backup.name}.age", stored_size=size, stored_sha256=checksum, pki=pki_of(backup.name)
    )
    third = Folder(tmp_path / "three")
    for folder in (*stores, third):
        folder.path.mkdir(exist_ok=True)
        (folder.path / backup.name).write_bytes(sealed.read_bytes())
        (folder.path / backup.pki).write_bytes(encrypt(Secret(b"keys" * 99), recipients))
        store_manifest(folder, backup)

    # The first has damaged certificates, and the second a damaged snapshot.
    flip_bit(stores[0].path / backup.pki)
    flip_bit(stores[1].path / backup.name)

    spec = replace(cluster_spec(), backup=BackupSpec(identity=tmp_path / "identity"))
    fetched = Fetcher(spec, (*stores, third), spool).take(backup.name, with_pki=True)

    assert fetched.pki
    assert fetched.pki.read_bytes() == (third.path / backup.pki).read_bytes()  # the only intact pair
    assert fetched.path.read_bytes() == plain.read_bytes()
    pki_note, snapshot_note = fetched.notes
    assert f"cannot decrypt {backup.pki}" in pki_note
    assert snapshot_note.endswith(f"{backup.name} has changed since it was stored")


def test_newest_certificate_archive_is_found_in_any_store(
    stores: tuple[Folder, Folder], spool: Path, tmp_path: Path
) -> None:
    one, two = stores
    (tmp_path / "file").touch()  # a file in place of a folder: a store that fails
    backup = put_backup(one, manifest())
    two.path.mkdir()
    for folder, hours_ago in ((one, 9), (two, 5), (one, 7)):
        (folder.path / pki_of(manifest(NOW - hours_ago * HOUR).name)).touch()

    fetcher = Fetcher(cluster_spec(), (Folder(tmp_path / "file"), one, two), spool)
    certificates = fetcher.take(backup.name, with_pki=True).other_certificates

    assert certificates == Certificates(two.url, pki_of(manifest(NOW - 5 * HOUR).name))


def test_wrong_age_identity_is_a_usage_error_not_damage(
    stores: tuple[Folder, Folder], spool: Path, tmp_path: Path
) -> None:
    recipient, wrong_identity = (pyrage.x25519.Identity.generate() for _ in range(2))
    (tmp_path / "identity").write_text(str(wrong_identity))
    backup = put_backup(stores[0], manifest())
    for folder in stores:
        folder.path.mkdir(exist_ok=True)
        file = folder.path / f"{backup.name}.age"
        checksum = seal(stores[0].path / backup.name, file, [str(recipient.to_public())], lambda size: None)
        size = file.stat().st_size
        store_manifest(folder, replace(backup, name=file.name, stored_size=size, stored_sha256=checksum))
    spec = replace(cluster_spec(), backup=BackupSpec(identity=tmp_path / "identity"))
    with pytest.raises(UsageError, match="was not encrypted for"):
        Fetcher(spec, stores, spool).take(f"{backup.name}.age")


def test_damaged_encrypted_backup_is_distinguished_from_a_wrong_identity(
    stores: tuple[Folder, Folder], spool: Path, tmp_path: Path
) -> None:
    one, _ = stores
    mine, theirs = (pyrage.x25519.Identity.generate() for _ in range(2))
    for name, identity in (("mine", mine), ("theirs", theirs)):
        (tmp_path / name).write_text(str(identity))
    plain = put_backup(one, manifest())
    sealed = replace(plain, name=f"{plain.name}.age")
    file = one.path / sealed.name
    checksum = seal(one.path / plain.name, file, [str(mine.to_public())], lambda size: None)
    store_manifest(one, replace(sealed, stored_sha256=checksum, stored_size=file.stat().st_size))

    def take(identity: str) -> FetchedBackup:
        spec = replace(cluster_spec(), backup=BackupSpec(identity=tmp_path / identity))
        place = spool / identity
        place.mkdir(exist_ok=True)
        for leftover in place.iterdir():
            leftover.unlink()
        return Fetcher(spec, [one], place).take(sealed.name)

    assert take("mine").path.read_bytes() == snapshot_bytes(plain)
    with pytest.raises(UsageError, match="was not encrypted for"):
        take("theirs")

    # Damage is reported as such, with either identity.
    intact = file.read_bytes()
    file.write_bytes(intact[:-1] + bytes([intact[-1] ^ 1]))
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
        ((store,), parsed_name) = locate_backup(spec, text)
        assert (store.url, parsed_name) == (str(place), name)
    with pytest.raises(UsageError, match="is a folder"):
        locate_backup(spec, f"{tmp_path}/")
