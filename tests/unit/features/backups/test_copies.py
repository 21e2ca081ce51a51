"""If others can write to a store, the latest backup is either proven to be ours or reported as unproven.

A *store* is a backup location. `manifest()` describes a backup taken at `NOW` that has passed its *drill*, the test
restore; `drilled=False` has failed it, and `None` had none. A backup *counts* if it may be taken as `latest`. `doubt`
says why its origin is not proven. The fixture `signer` gives the cluster its signing key, even where a test does not use
its value.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec, ClusterSpec
from etcdctl_remote.errors import Damaged, Refused
from etcdctl_remote.features.backups.copies import MAX_SHOWN
from etcdctl_remote.features.backups.fetch import FetchedBackup, Fetcher
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.store import Sent
from etcdctl_remote.features.backups.stored.manifest import Manifest, pki_of
from etcdctl_remote.features.backups.stored.provenance import sign_manifest
from etcdctl_remote.pki.backup_key import Signer
from etcdctl_remote.plan.events import BackedUp
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from tests.simulation import fake_hosts
from tests.unit.features.backups.backup_files import flip_bit, put_backup, snapshot_bytes, with_checksums
from tests.unit.features.backups.stored.manifests import NOW, manifest, with_signing_key

HOUR = timedelta(hours=1)
# Steps of a slice: `stores[::BACKWARDS]` asks the stores in the reverse order.
FORWARDS = 1
BACKWARDS = -1


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    """Return a cluster with encrypted backups. Encryption proves no origin: anybody can encrypt for the recipients."""
    identity = pyrage.x25519.Identity.generate()
    (tmp_path / "identity").write_text(str(identity))
    backup = BackupSpec(encrypt=(str(identity.to_public()),), identity=tmp_path / "identity")
    return replace(fake_hosts.cluster_spec(), source=tmp_path / "inventory.yaml", backup=backup)


@pytest.fixture
def signer(cluster: ClusterSpec) -> Signer:
    return with_signing_key(cluster.source.parent / "certs" / "demo")


@pytest.fixture
def stores(tmp_path: Path) -> tuple[Folder, Folder]:
    return Folder(tmp_path / "one"), Folder(tmp_path / "two")


def put_signed_backup(folder: Folder, backup: Manifest, signer: Signer) -> Manifest:
    return put_backup(folder, sign_manifest(with_checksums(backup), signer))


def fetch_backup(cluster: ClusterSpec, *stores: Folder, name: str = "latest") -> FetchedBackup:
    """Fetch a backup into an empty folder."""
    spool = cluster.source.parent / "spool"
    spool.mkdir(exist_ok=True)
    for leftover in spool.iterdir():
        leftover.unlink()
    return Fetcher(cluster, stores, spool).take(name)


def test_latest_is_refused_if_an_unverified_backup_is_the_newest(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    # An older unsigned backup does not matter.
    signed = put_signed_backup(stores[0], manifest(), signer)
    older = put_backup(stores[0], manifest(NOW - HOUR))
    fetched = fetch_backup(cluster, *stores)
    assert (fetched.manifest, fetched.doubt, fetched.notes) == (signed, "", ())

    # Newer backups: one unsigned, one signed with another key, and one of ours without a test restore.
    forged = put_backup(stores[0], manifest(NOW + HOUR))
    other_signer = with_signing_key(cluster.source.parent / "x")
    stranger = put_signed_backup(stores[1], manifest(NOW + 2 * HOUR), other_signer)
    untried = put_signed_backup(stores[0], manifest(NOW + HOUR / 2, drilled=None), signer)
    with pytest.raises(
        Refused,
        match=f"origin of {stranger.name} is not verified, and it is newer than {signed.name}, the last",
    ) as caught:
        fetch_backup(cluster, *stores)
    assert caught.value.hosts == {untried.name: "it has had no test restore"}
    assert f"`restore --from {signed.name}`" in caught.value.hint
    assert f"`restore --from {stranger.name}`" in caught.value.hint

    # By name, each can be fetched, with the doubt about its origin.
    assert fetch_backup(cluster, *stores, name=signed.name).doubt == ""
    assert fetch_backup(cluster, *stores, name=forged.name).doubt == "it is not signed"
    assert (
        fetch_backup(cluster, *stores, name=stranger.name).doubt == "it is not signed with this cluster's key"
    )
    assert fetch_backup(cluster, *stores, name=older.name).doubt == "it is not signed"


def test_latest_takes_the_newest_backup_if_backups_were_never_signed(
    cluster: ClusterSpec, stores: tuple[Folder, Folder]
) -> None:
    put_backup(stores[0], manifest(NOW - HOUR))
    newest = put_backup(stores[1], manifest())
    fetched = fetch_backup(cluster, *stores)
    assert (fetched.manifest, fetched.doubt, fetched.notes) == (newest, "it is not signed", ())


def test_latest_is_refused_when_all_signed_backups_are_gone(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    put_backup(stores[0], manifest(NOW - HOUR))
    newest = put_backup(stores[1], manifest())
    with pytest.raises(
        Refused, match=f"{newest.name} is not verified, and no backup location has any backup that was signed"
    ) as caught:
        fetch_backup(cluster, *stores)
    assert f"if you trust this backup, run `restore --from {newest.name}`" in caught.value.hint
    assert fetch_backup(cluster, *stores, name=newest.name).doubt == "it is not signed"


def test_latest_takes_an_older_unsigned_backup_if_the_signed_one_failed(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    old = put_backup(stores[0], manifest(NOW - HOUR))
    failed = put_signed_backup(stores[0], manifest(drilled=False), signer)
    fetched = fetch_backup(cluster, *stores)
    assert (fetched.manifest, fetched.doubt) == (old, "it is not signed")
    assert fetched.notes[0].startswith(f"{failed.name} is newer, but was skipped: its test restore failed")


def test_forged_date_does_not_make_an_old_backup_the_latest(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    old = put_signed_backup(stores[0], manifest(NOW - 99 * HOUR), signer)
    newest = put_signed_backup(stores[0], manifest(), signer)
    put_backup(stores[1], replace(old, taken_at=NOW + HOUR, signature=""))
    assert fetch_backup(cluster, *stores).manifest == newest


def test_signed_copy_is_preferred_to_an_unsigned_copy_of_the_same_name(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    signed = put_signed_backup(stores[1], manifest(), signer)
    put_backup(stores[0], manifest())

    for name in ("latest", signed.name):
        fetched = fetch_backup(cluster, *stores, name=name)
        assert (fetched.manifest, fetched.doubt) == (signed, "")
        assert fetched.notes == (f"{stores[0].url}: its copy of {signed.name} was skipped: it is not signed",)

    # The unsigned copy does not replace a damaged signed one, unless only its store is asked.
    flip_bit(stores[1].path / signed.name)
    with pytest.raises(Damaged):
        fetch_backup(cluster, *stores)
    assert fetch_backup(cluster, stores[0], name=signed.name).doubt == "it is not signed"


class ChangingStore(Folder):
    """A store that returns another manifest after the first one has been verified."""

    manifest_reads = 0

    def get(self, name: str, into: Path, sent: Sent, check=None) -> None:
        super().get(name, into, sent, check)
        if name.endswith(".json"):
            self.manifest_reads += 1
            # The same backup, but unsigned.
            (self.path / name).write_bytes(with_checksums(manifest()).encode())


def test_backup_that_changes_while_being_read_is_refused(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    put_signed_backup(stores[0], manifest(), signer)
    store = ChangingStore(stores[0].path)
    with pytest.raises(Refused, match="changed while it was being read; nothing was changed"):
        fetch_backup(cluster, store)
    assert store.manifest_reads == 2


def test_long_list_of_skipped_backups_is_shortened(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    put_signed_backup(stores[0], manifest(), signer)
    forged = [
        put_backup(stores[0], manifest(NOW + hours * HOUR, drilled=False))
        for hours in range(1, MAX_SHOWN + 4)  # three more than are shown
    ]
    summary, *messages = fetch_backup(cluster, *stores).notes
    assert summary == "3 more: `backup.list` shows them all"
    # The three oldest are left out.
    assert [line.partition(" ")[0] for line in messages] == [each.name for each in forged[3:]]


def test_changed_certificate_archive_is_reported_as_damaged(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder], tmp_path: Path
) -> None:
    """An attacker who replaces the certificates beside a backup could give the cluster their own CA."""
    signed = replace(manifest(), pki=pki_of(manifest().name), pki_sha256="0" * 64)
    signed = put_signed_backup(stores[0], signed, signer)
    (stores[0].path / signed.pki).write_bytes(b"others")
    (tmp_path / "own").mkdir()
    with pytest.raises(Damaged, match=f"{signed.pki} has changed since it was stored"):
        Fetcher(cluster, [stores[0]], tmp_path / "own").take("latest", with_pki=True)


def test_copy_larger_than_its_manifest_says_is_skipped(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    signed = put_signed_backup(stores[0], manifest(), signer)
    put_signed_backup(stores[1], manifest(), signer)
    with (stores[0].path / signed.name).open("r+b") as file:
        file.truncate(1 << 40)  # a sparse file of 1 TiB
    fetched = fetch_backup(cluster, *stores)
    assert fetched.path.read_bytes() == snapshot_bytes(signed)
    assert f"is larger than expected: more than {signed.size} B were received" in fetched.notes[0]


def test_latest_is_refused_if_no_backup_passed_a_test_restore(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    put_signed_backup(stores[0], manifest(drilled=False), signer)
    with pytest.raises(Refused, match="found no backup of demo that has passed a test restore"):
        fetch_backup(cluster, *stores)


@pytest.mark.parametrize("drilled", [True, False])
def test_unsigned_backup_dated_in_the_future_is_not_taken_as_latest(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder], drilled: bool
) -> None:
    signed = put_signed_backup(stores[0], manifest(drilled=drilled), signer)
    future = put_backup(stores[0], manifest(datetime.now(UTC).replace(microsecond=0) + HOUR))
    with pytest.raises(Refused, match=future.name) as caught:
        fetch_backup(cluster, *stores)
    assert f"`restore --from {future.name}`" in caught.value.hint
    assert (f"`restore --from {signed.name}`" in caught.value.hint) is drilled


def test_future_dated_backup_is_latest_only_if_the_journal_records_it(
    cluster: ClusterSpec, signer: Signer, stores: tuple[Folder, Folder]
) -> None:
    now = datetime.now(UTC).replace(microsecond=0)
    # One backup is about a year old, and two are dated in the future.
    backups = [put_signed_backup(stores[0], manifest(now + hours * HOUR), signer) for hours in (-9000, 1, 2)]

    with pytest.raises(
        Refused, match=f"{backups[-1].name} may not be the newest backup: it is dated"
    ) as caught:
        fetch_backup(cluster, *stores)
    assert f"to use this backup, run `restore --from {backups[-1].name}`" in caught.value.hint

    # The journal tells in which order they were taken.
    journal = Journal(journal_path(cluster.source))
    journal.start("backup", "demo", {})
    for each in backups:
        journal(BackedUp(each.name, each.stored_sha256, each.sum))
    fetched = fetch_backup(cluster, *stores)
    assert fetched.manifest == backups[-1]
    (note,) = fetched.notes
    assert note.startswith(f"{backups[-1].name}: it is dated")


@pytest.mark.parametrize("order", [FORWARDS, BACKWARDS], ids=["signed first", "signed last"])
# A backup with `fell_from` was taken after the cluster had lost data, so `latest` skips it.
@pytest.mark.parametrize("flaw", [{"drills": ()}, {"fell_from": 900}], ids=["undrilled", "fallen"])
def test_an_unsigned_manifest_does_not_make_a_signed_backup_count(cluster, signer, stores, order, flaw):
    good = put_signed_backup(stores[0], manifest(NOW - HOUR), signer)
    bad = put_signed_backup(stores[0], replace(manifest(), **flaw), signer)
    # The other store has an unsigned manifest of the same name, without the flaw.
    put_backup(stores[1], manifest())
    fetched = fetch_backup(cluster, *stores[::order])
    assert fetched.manifest == good
    assert [note.partition(":")[0] for note in fetched.notes] == [f"{bad.name} is newer, but was skipped"]


@pytest.mark.parametrize("order", [FORWARDS, BACKWARDS], ids=["counting first", "counting last"])
def test_latest_is_fetched_with_the_manifest_that_made_it_count(cluster, stores, order):
    counting = put_backup(stores[0], manifest())
    put_backup(stores[1], replace(manifest(), fell_from=900))
    assert fetch_backup(cluster, *stores[::order]).manifest == counting
