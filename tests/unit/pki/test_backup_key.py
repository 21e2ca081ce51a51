"""The key that signs backups is created once and atomically, and is shared together with its folder.

`store` is a certificate store that already has certificates. `ensure_backup_signer` reads its key file, or creates it.
"""

import itertools

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.local.disk import hold_lock
from etcdctl_remote.pki import backup_key
from etcdctl_remote.pki.archive import tree
from etcdctl_remote.pki.store import Store

from .stores import NOW, killed_at

TEXT = b"what is known of a backup"


def test_signing_key_is_created_with_mode_600_on_first_use(cluster: ClusterSpec, store: Store) -> None:
    assert backup_key.read(store.root).keys == ()
    before = store.load()
    signature = store.ensure_backup_signer().sign(TEXT)
    assert (store.root / backup_key.FILE).stat().st_mode & 0o777 == 0o600
    with hold_lock(store.root / ".lock"):  # another run holds the lock, but signing need not wait for it
        assert Store.beside(cluster).ensure_backup_signer().has_signed(TEXT, signature)
    assert not store.ensure_backup_signer().has_signed(TEXT + b"!", signature)
    assert store.load() == before
    assert store.prepare(cluster, NOW).unsaved_changes == ()
    assert backup_key.FILE in tree(store.root), "it goes into a copy of the store"


def test_signing_key_is_not_created_without_certificates(cluster: ClusterSpec) -> None:
    store = Store.beside(cluster)
    with pytest.raises(Refused, match="contains no certificates and no signing key"):
        store.ensure_backup_signer()
    assert not store.root.exists()


def test_killed_key_creation_leaves_a_whole_key_or_none(store: Store) -> None:
    # Kill the creation before its first change of the disk, then before its second, until a run ends by itself.
    for kill_point in itertools.count():
        was_killed = killed_at(kill_point, store.ensure_backup_signer)
        surviving_keys = backup_key.read(store.root).keys
        assert store.ensure_backup_signer().has_signed(TEXT, store.ensure_backup_signer().sign(TEXT))
        if surviving_keys:  # the next run uses the key that survived, and makes no other
            assert surviving_keys[0].sign(TEXT).hex() == store.ensure_backup_signer().sign(TEXT)
        (store.root / backup_key.FILE).unlink()
        if not was_killed:
            break
    assert kill_point > 3  # the loop has really killed it at several places


def test_key_file_with_several_keys_signs_with_the_first(store: Store) -> None:
    key_file = store.root / backup_key.FILE
    their_pem = backup_key.new()
    our_signer = store.ensure_backup_signer()
    key_file.write_bytes(their_pem)
    their_signer = store.ensure_backup_signer()
    assert not our_signer.has_signed(TEXT, their_signer.sign(TEXT))

    key_file.write_bytes(key_file.read_bytes() + b"\n" + backup_key.new() + their_pem)
    assert len(store.ensure_backup_signer().keys) == 3  # theirs, a new key, and theirs again
    assert store.ensure_backup_signer().sign(TEXT) == their_signer.sign(TEXT)


@pytest.mark.parametrize(
    "content", [b"", b"no key", b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"]
)
def test_damaged_key_file_is_reported_and_not_replaced(store: Store, content: bytes) -> None:
    """The damaged file may hold the only key that can verify the existing backups."""
    (store.root / backup_key.FILE).touch(0o600)
    (store.root / backup_key.FILE).write_bytes(content)
    with pytest.raises(UsageError, match=r"backups\.key (cannot be read|does not contain a valid key)"):
        store.ensure_backup_signer()
    assert (store.root / backup_key.FILE).read_bytes() == content


def test_key_of_the_wrong_type_is_refused(store: Store) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (store.root / backup_key.FILE).write_bytes(pem)
    # The file's mode is checked first, and only then its content.
    with pytest.raises(UsageError, match="is accessible to other users"):
        store.ensure_backup_signer()
    (store.root / backup_key.FILE).chmod(0o600)
    with pytest.raises(UsageError, match="does not contain a valid key for signing backups"):
        store.ensure_backup_signer()
