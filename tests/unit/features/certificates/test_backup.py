"""Back up the whole store as one encrypted file, and restore it. A faulty file changes nothing.

The *store* is the folder with a cluster's CAs and certificates. A *generation* is one set of the nodes' certificates, and
`Due(force=True)` makes a new one. `tree` maps each path in a folder to its content. A restore returns its message, which
is empty if there was nothing to do.
"""

import errno
import io
import itertools
import tarfile
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import CaKeySpec, ClusterSpec, NodeSpec, Version
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.certificates.backup import backup
from etcdctl_remote.features.certificates.restore import restore
from etcdctl_remote.pki import backup_key
from etcdctl_remote.pki.archive import StoreArchive, pack, tree
from etcdctl_remote.pki.generation import Due, Formed
from etcdctl_remote.pki.keyring import Keyring, Passphrase, encrypt
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.unit.pki.stores import before_each_change, killed_at

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)


@pytest.fixture
def identity(tmp_path: Path) -> Path:
    path = tmp_path / "identity.txt"
    path.write_text(str(pyrage.x25519.Identity.generate()))
    return path


@pytest.fixture
def cluster(tmp_path: Path, identity: Path) -> ClusterSpec:
    nodes = (NodeSpec("n1", "n1", address="10.0.0.1"), NodeSpec("n2", "n2", address="10.0.0.2"))
    return ClusterSpec("demo", Version(3, 6, 14), nodes, tmp_path / "inventory.yaml")


@pytest.fixture
def store(cluster: ClusterSpec) -> Store:
    """Return a store with two generations, which records that the cluster has run."""
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, NOW))
    store.save(store.prepare(cluster, NOW, Due(force=True)))
    generation = store.load()
    assert generation
    store.record_formed(generation.token, Formed(cluster_id=0xABC, seen=NOW))
    return store


def recipients(identity: Path) -> list[str]:
    return [str(pyrage.x25519.Identity.from_str(identity.read_text()).to_public())]


def keyring_of(identity: Path) -> Keyring:
    return Keyring(CaKeySpec(identity=identity))


def save_backup(cluster: ClusterSpec, store: Store, identity: Path, name: str = "backup.age") -> Path:
    out = cluster.source.parent / name
    backup(cluster, store, out, recipients(identity), Passphrase())
    return out


def test_backup_and_restore_reproduce_the_store_byte_for_byte(
    cluster: ClusterSpec, store: Store, identity: Path
) -> None:
    out = save_backup(cluster, store, identity)
    assert out.stat().st_mode & 0o777 == 0o600
    before = tree(store.root)
    assert b"PRIVATE" not in out.read_bytes()

    # Over an equal store, nothing is done.
    assert restore(cluster, store, out, keyring_of(identity), NOW) == ""

    # A changed store is moved aside.
    store.save(store.prepare(cluster, NOW, Due(force=True)))
    changed = tree(store.root)
    message = restore(cluster, store, out, keyring_of(identity), NOW)
    assert "the previous folder was moved to demo.moved-aside.20300517T120000" in message
    assert tree(store.root) == before
    assert tree(store.root.with_name("demo.moved-aside.20300517T120000")) == changed

    # A missing store is created, with private files.
    store.root.rename(store.root.with_name("gone"))
    assert restore(cluster, store, out, keyring_of(identity), NOW) == f"{store.root} restored"
    assert tree(store.root) == before
    modes = {path.stat().st_mode & 0o777 for path in store.root.rglob("*") if not path.is_symlink()}
    assert modes == {0o600, 0o700}
    assert store.prepare(cluster, NOW).unsaved_changes == ()

    # A backup is never overwritten.
    with pytest.raises(UsageError, match="already exists"):
        save_backup(cluster, store, identity)


def test_backup_can_be_opened_with_plain_age_and_tar(
    cluster: ClusterSpec, store: Store, identity: Path
) -> None:
    """An operator can recover the store without this program."""
    out = save_backup(cluster, store, identity)
    plain = pyrage.decrypt(out.read_bytes(), [pyrage.x25519.Identity.from_str(identity.read_text())])
    with tarfile.open(fileobj=io.BytesIO(plain)) as tar:
        names = tar.getnames()
        assert {"demo/ca/0001/ca.key", "demo/generations/0002/n1/server.key", "demo/current"} <= set(names)
        assert tar.getmember("demo/current").linkname == "generations/0002"
    assert not any("lock" in name for name in names)


def test_backup_can_be_encrypted_with_a_passphrase(cluster: ClusterSpec, store: Store) -> None:
    out = cluster.source.parent / "by-passphrase.age"
    backup(cluster, store, out, (), Passphrase("ask", lambda what: Secret(b"correct horse")))
    before = tree(store.root)
    store.root.rename(store.root.with_name("gone"))
    with pytest.raises(UsageError, match="the passphrase is wrong, or the file is damaged"):
        restore(cluster, store, out, Keyring(CaKeySpec(), lambda what: Secret(b"wrong")), NOW)
    assert not store.root.exists()
    restore(cluster, store, out, Keyring(CaKeySpec(), lambda what: Secret(b"correct horse")), NOW)
    assert tree(store.root) == before


def write_archive(path: Path, identity: Path, entries: dict[str, bytes | str]) -> Path:
    """Write an encrypted backup with arbitrary entries. Bytes make a file, and a text makes a link to that path."""
    path.write_bytes(encrypt(pack(StoreArchive("demo", entries)), recipients(identity)))
    return path


def test_restore_of_an_invalid_file_changes_nothing(
    cluster: ClusterSpec, store: Store, identity: Path, tmp_path: Path
) -> None:
    out = save_backup(cluster, store, identity)
    before = tree(store.root)

    wrong_identity = tmp_path / "other.txt"
    wrong_identity.write_text(str(pyrage.x25519.Identity.generate()))
    content = out.read_bytes()
    (tmp_path / "cut.age").write_bytes(content[:-100])
    (tmp_path / "changed.age").write_bytes(content[:-100] + bytes([content[-100] ^ 1]) + content[-99:])
    (tmp_path / "plain.age").write_text("no backup")
    (tmp_path / "text.age").write_bytes(encrypt(Secret(b"no tar"), recipients(identity)))
    outside = write_archive(tmp_path / "outside.age", identity, {"../../evil": b"x"})
    linked = write_archive(tmp_path / "linked.age", identity, {"ca/0001": "/etc"})
    damaged = write_archive(
        tmp_path / "damaged.age",
        identity,
        {name: entry for name, entry in before.items() if name != "ca/0001/ca.crt"},
    )
    empty = write_archive(tmp_path / "empty.age", identity, {"readme": b"x"})

    for path, identity_file, message in (
        (tmp_path / "cut.age", identity, "is wrong, or the file is damaged"),
        (tmp_path / "changed.age", identity, "is wrong, or the file is damaged"),
        (tmp_path / "plain.age", identity, "is not an age-encrypted file"),
        (tmp_path / "text.age", identity, "is not a backup"),
        (tmp_path / "none.age", identity, "cannot be read: No such file"),
        (out, wrong_identity, r"other\.txt is wrong"),
        (outside, identity, "does not belong in a certificate store"),
        (linked, identity, "is not a regular file or the link"),
        (damaged, identity, r"contains a damaged certificate store: \S+/ca/0001/ca\.crt is missing"),
        (empty, identity, "contains no certificates"),
    ):
        # Restore over the existing store, and where none exists.
        for place in (store, replace(store, root=tmp_path / "certs" / "nothing-yet")):
            with pytest.raises(UsageError, match=message):
                restore(cluster, place, path, keyring_of(identity_file), NOW)
        assert tree(store.root) == before

    assert not (tmp_path / "evil").exists()
    assert sorted(path.name for path in (tmp_path / "certs").iterdir()) == ["demo"]


def test_another_clusters_backup_is_refused(cluster: ClusterSpec, store: Store, identity: Path) -> None:
    out = save_backup(cluster, store, identity)

    # Another name.
    renamed = replace(cluster, name="other")
    with pytest.raises(UsageError, match="is a backup of 'demo', but the inventory is for 'other'"):
        restore(renamed, Store.beside(renamed), out, keyring_of(identity), NOW)

    # The same name, on other hosts.
    store.root.rename(store.root.with_name("gone"))
    moved = replace(cluster, nodes=(NodeSpec("n1", "n1", address="10.9.0.1"),))
    with pytest.raises(Refused, match="belongs to a cluster on n1"):
        restore(moved, store, out, keyring_of(identity), NOW)
    assert not store.root.exists()


def test_a_restore_killed_anywhere_is_finished_by_the_next(
    cluster: ClusterSpec, store: Store, identity: Path
) -> None:
    out = save_backup(cluster, store, identity)
    backed_up = tree(store.root)
    for killed_before in itertools.count():  # the number of a rename, from 0
        store.save(store.prepare(cluster, NOW, Due(force=True)))
        present = tree(store.root)

        def run_restore() -> None:
            restore(cluster, store, out, keyring_of(identity), NOW)

        was_killed = killed_at(killed_before, run_restore, kind="rename")
        restore(cluster, store, out, keyring_of(identity), NOW)
        assert tree(store.root) == backed_up
        aside = store.root.with_name("demo.moved-aside.20300517T120000")
        assert tree(aside) == present
        assert sorted(path.name for path in store.root.parent.iterdir()) == ["demo", aside.name]
        aside.rename(store.root.parent.parent / f"aside-{killed_before}")
        if not was_killed:
            break
    assert killed_before == 2  # a restore renames twice, so the third run was not killed


def test_non_age_file_is_refused_before_asking_for_a_passphrase(
    cluster: ClusterSpec, store: Store, tmp_path: Path
) -> None:
    (tmp_path / "notes.txt").write_text("hello")
    keys = Keyring(CaKeySpec("passphrase"), lambda _: pytest.fail("it asked"))
    with pytest.raises(UsageError, match=r"notes\.txt is not an age-encrypted file"):
        restore(cluster, store, tmp_path / "notes.txt", keys, NOW)


def test_a_backup_that_cannot_be_written_leaves_nothing(
    cluster: ClusterSpec, store: Store, identity: Path, tmp_path: Path
) -> None:
    public_keys = recipients(identity)
    phrase = Passphrase("ask")
    with pytest.raises(UsageError, match="none is not a folder; nothing was written"):
        backup(cluster, store, tmp_path / "none" / "x.age", public_keys, phrase)

    def fill_disk(change: str) -> None:
        if change.startswith("fsync"):
            raise OSError(errno.ENOSPC, "No space left on device")

    out = tmp_path / "out"
    out.mkdir()
    with pytest.raises(Failed, match="No space left"), before_each_change(fill_disk):
        backup(cluster, store, out / "x.age", public_keys, phrase)
    assert list(out.iterdir()) == []


def test_restoring_an_old_copy_keeps_the_backup_signing_key(
    cluster: ClusterSpec, store: Store, identity: Path, tmp_path: Path
) -> None:
    old = save_backup(cluster, store, identity)
    signer = store.ensure_backup_signer()
    new = save_backup(cluster, store, identity, "new.age")

    # The old copy has no key, so the store's key stays. Each restore needs its own time, to name the moved-aside folder.
    for killed_before in (0, 1, 2):  # the first rename, the second, and not at all
        store.save(store.prepare(cluster, NOW, Due(force=True)))

        def run_restore(at: datetime = NOW + timedelta(seconds=2 * killed_before)) -> None:
            restore(cluster, store, old, keyring_of(identity), at)

        assert killed_at(killed_before, run_restore, kind="rename") is (killed_before < 2)
        restore(cluster, store, old, keyring_of(identity), NOW + timedelta(seconds=2 * killed_before + 1))
        assert store.ensure_backup_signer().has_signed(b"x", signer.sign(b"x"))
    assert restore(cluster, store, old, keyring_of(identity), NOW) == ""

    # The new copy brings its key back, although the store has another one by now.
    (store.root / backup_key.FILE).write_bytes(backup_key.new())
    restore(cluster, store, new, keyring_of(identity), NOW + timedelta(seconds=9))
    assert store.ensure_backup_signer().has_signed(b"x", signer.sign(b"x"))


def test_restore_refuses_a_file_over_the_size_limit(
    cluster: ClusterSpec, store: Store, identity: Path, tmp_path: Path
) -> None:
    with (tmp_path / "endless.age").open("wb") as file:
        file.truncate(1 << 40)
    with pytest.raises(UsageError, match=r"the limit is 256 MiB.*nothing was changed"):
        restore(cluster, store, tmp_path / "endless.age", keyring_of(identity), NOW)
