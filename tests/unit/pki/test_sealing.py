"""Sealed CA keys are decrypted only to sign, need the passphrase once, and never remain both sealed and plain.

A *sealed* key is encrypted with age, for a passphrase or for recipients. `prepare` does not decrypt it: it gives
placeholders for the nine leaves, which `sign_pending` then signs. A `PassphraseTypist` plays the person at the prompt,
and lists the prompts in `asked`. In `get("of x")`, the words complete "the passphrase …" in messages.
"""

import errno
import itertools
import os
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import CaKeySpec, ClusterSpec, PkiSpec
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.certificates.init import Imports, certs_init
from etcdctl_remote.pki import keyring
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.keyring import Keyring, Passphrase, by_passphrase, decrypt, encrypt
from etcdctl_remote.pki.resealing import protection_warnings
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.unit.pki.passphrases import PassphraseTypist

from . import age as age_file
from .stores import NOW, contents, killed_at


def with_ca_key(cluster: ClusterSpec, spec: CaKeySpec, **pki: str) -> ClusterSpec:
    """Return the cluster with this protection for its CA keys."""
    return replace(cluster, pki=replace(PkiSpec(), ca_key=spec, **pki))  # type: ignore[arg-type]


def open_store(cluster: ClusterSpec, person: Callable[[str], Secret] | None = None) -> Store:
    """Open the store with a new keyring, as each run does."""
    return Store.beside(cluster, Keyring(cluster.pki.ca_key, person))


def save(store: Store, cluster: ClusterSpec, due: Due | None = None) -> None:
    """Issue what is due, as a task does after consent."""
    store.save(store.sign_pending(store.prepare(cluster, NOW, due or Due()), cluster, NOW))


RENEW_ALL = Due(within=timedelta(days=10000), force=True)


@pytest.fixture
def identity(tmp_path: Path) -> Path:
    """A file as age-keygen writes it."""
    path = tmp_path / "identity.txt"
    age_key = pyrage.x25519.Identity.generate()
    path.write_text(f"# created: 2030-05-17\n# public key: {age_key.to_public()}\n{age_key}\n")
    return path


def recipient(identity: Path) -> str:
    """Return the public key from the second line of an identity file."""
    return identity.read_text().splitlines()[1].rpartition(" ")[2]


@pytest.fixture
def age(identity: Path) -> CaKeySpec:
    """Return the protection that seals CA keys for that identity."""
    return CaKeySpec("age", recipients=(recipient(identity),), identity=identity)


def test_a_passphrase_is_asked_once_and_only_to_sign(cluster: ClusterSpec) -> None:
    sealed = with_ca_key(cluster, CaKeySpec("passphrase"), peer_ca="same")
    person = PassphraseTypist()
    save(open_store(sealed, person), sealed)
    assert person.asked == [
        "New passphrase for the CA keys of demo",
        "Repeat the new passphrase for the CA keys of demo",
    ]
    root = Store.beside(sealed).root
    assert {path.name for path in root.glob("ca/*/*")} == {"ca.crt", "ca.key.age"}
    assert (root / "ca/0001/ca.key.age").stat().st_mode & 0o777 == 0o600

    # Without a terminal, leaves can be planned, but not signed.
    unattended = open_store(sealed)
    assert unattended.prepare(sealed, NOW).unsaved_changes == ()
    planned = unattended.prepare(sealed, NOW, RENEW_ALL)
    assert len(planned.unsaved_changes) == 9
    with pytest.raises(UsageError, match="there is no terminal to ask for it"):
        unattended.sign_pending(planned, sealed, NOW)

    # A wrong passphrase changes nothing.
    written = contents(root)
    with pytest.raises(
        UsageError, match=r"cannot decrypt \S+/ca\.key\.age: the passphrase is wrong"
    ) as caught:
        save(open_store(sealed, PassphraseTypist("wrong")), sealed, RENEW_ALL)
    assert "nothing was changed" in caught.value.message
    assert contents(root) == written

    # The right one is asked for once, for all leaves.
    person = PassphraseTypist()
    store = open_store(sealed, person)
    before = store.load()
    save(store, sealed, RENEW_ALL)
    after = store.load()
    assert len(person.asked) == 1
    assert person.asked[0].startswith("Passphrase of ")
    assert before is not None
    assert after is not None
    assert before.ca_bundle == after.ca_bundle
    assert all(after.authorities.client.has_signed(leaf.certificate) for leaf in after.leaves.values())
    old_serials = {leaf.serial for leaf in before.leaves.values()}
    new_serials = {leaf.serial for leaf in after.leaves.values()}
    assert not old_serials & new_serials


def test_placeholder_certificates_cannot_be_saved(cluster: ClusterSpec, age: CaKeySpec) -> None:
    sealed = with_ca_key(cluster, age)
    save(open_store(sealed), sealed)
    store = open_store(sealed)
    before = contents(store.root)
    planned = store.prepare(sealed, NOW, RENEW_ALL)
    assert planned.pending_requests
    with pytest.raises(ValueError, match="never signed"):
        store.save(planned)
    assert contents(store.root) == before


def test_a_new_passphrase_is_typed_twice_and_not_empty(cluster: ClusterSpec) -> None:
    sealed = with_ca_key(cluster, CaKeySpec("passphrase"), peer_ca="same")
    answers = itertools.cycle(["one", "two"])
    with pytest.raises(UsageError, match="the two passphrases differ"):
        save(open_store(sealed, lambda _: Secret(next(answers).encode())), sealed)
    with pytest.raises(UsageError, match="is empty"):
        save(open_store(sealed, PassphraseTypist("")), sealed)
    assert not list(Store.beside(sealed).root.glob("ca/*"))


def test_passphrase_is_read_from_environment_or_file_descriptor(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CA_PASSPHRASE", raising=False)
    with pytest.raises(UsageError, match=r"\$CA_PASSPHRASE, which is not set"):
        Passphrase("env:CA_PASSPHRASE").get("of x")
    monkeypatch.setenv("CA_PASSPHRASE", "from afar")
    assert Passphrase("env:CA_PASSPHRASE").get("of x") == Secret(b"from afar")

    reader, writer = os.pipe()
    os.write(writer, b"from afar\n")
    os.close(writer)
    source = Passphrase(f"fd:{reader}")
    # The pipe is read only once. Even `of_each`, which at a prompt would ask again for each file, gets the same answer.
    assert source.get("of x") == source.get("of y") == source.of_each("of z") == Secret(b"from afar")
    os.close(reader)
    with pytest.raises(UsageError, match=f"file descriptor {reader}: Bad file descriptor"):
        Passphrase(f"fd:{reader}").get("of x")


def test_file_descriptor_not_open_at_startup_is_never_read(tmp_path: Path) -> None:
    """Inherited descriptors are noted at the start. Later, that number may be one of our own files or sockets."""
    ours = os.open(tmp_path / "ours", os.O_RDWR | os.O_CREAT)
    os.write(ours, b"no passphrase")
    os.lseek(ours, 0, os.SEEK_SET)
    number = os.dup(ours)  # find a number that is free when the keyring is made
    os.close(number)
    keys = Keyring(CaKeySpec("passphrase", f"fd:{number}"))
    os.dup2(ours, number)  # now that number is one of our own files
    with pytest.raises(UsageError, match=f"file descriptor {number}: Bad file descriptor") as caught:
        keys.passphrase.get("of x")
    assert caught.value.hint == f"for example: … {number}< FILE"
    os.close(number)
    os.close(ours)


def test_write_only_or_empty_file_descriptor_is_a_usage_error() -> None:
    reader, writer = os.pipe()
    with pytest.raises(UsageError, match=f"file descriptor {writer}: it is open for writing only"):
        Passphrase(f"fd:{writer}").get("of x")
    os.set_blocking(reader, False)
    with pytest.raises(UsageError, match="the passphrase of x is empty"):
        Passphrase(f"fd:{reader}").get("of x")
    os.close(reader)
    os.close(writer)


def test_missing_passphrase_names_the_setting_or_flag(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NOPE", raising=False)
    for source in (Passphrase(), Passphrase("env:NOPE")):
        with pytest.raises(UsageError) as caught:
            source.get("of x")
        assert "with `pki.ca_key.passphrase`" in caught.value.hint
        # `by` names what has chosen the source: here a flag, and not the inventory.
        with pytest.raises(UsageError) as flagged:
            replace(source, by="--passphrase").of_each("of x")
        assert "with --passphrase" in flagged.value.hint


def test_file_path_as_recipient_is_refused_with_a_hint(tmp_path: Path) -> None:
    public = tmp_path / "id.pub"
    public.write_text("ssh-ed25519 AAAA")
    with pytest.raises(UsageError) as caught:
        encrypt(Secret(b"x"), [str(public)])
    assert f'"$(cat {public})"' in caught.value.hint
    with pytest.raises(UsageError) as other:
        encrypt(Secret(b"x"), ["nobody"])
    assert "age1…" in other.value.hint
    assert "SSH public key" in other.value.hint


@pytest.mark.slow
def test_passphrase_encryption_has_a_work_factor_above_10(monkeypatch: pytest.MonkeyPatch) -> None:
    # Use the real encryption, which other tests replace, and encrypt only once.
    monkeypatch.setattr(pyrage.passphrase, "encrypt", age_file.REAL_ENCRYPT)
    monkeypatch.setattr(keyring, "SEALINGS", 1)
    sealed = encrypt(Secret(b"a key"), Secret(b"correct horse"))
    assert by_passphrase(sealed)
    assert keyring.work_factor(sealed) > 10
    assert decrypt(sealed, "x", Secret(b"correct horse")) == Secret(b"a key")


# Encryption is tried three times at most, and ends at the first work factor of 15 or more.
@pytest.mark.parametrize(
    ("factors", "best", "unused"),  # the work factor of each try; the one that is kept; the tries not needed
    [
        pytest.param((18, 9), 18, 1, id="the first is enough"),
        pytest.param((11, 15, 9), 15, 1, id="the second is enough"),
        pytest.param((11, 13, 12, 20), 13, 1, id="the best of three"),
    ],
)
def test_encryption_is_retried_for_a_higher_work_factor(
    monkeypatch: pytest.MonkeyPatch, factors: tuple[int, ...], best: int, unused: int
) -> None:
    # Each fake file has only the header of an age file, which names scrypt's work factor.
    files = [b"age-encryption.org/v1\n-> scrypt salt %d\nkey\n" % work for work in factors]
    monkeypatch.setattr(pyrage.passphrase, "encrypt", lambda content, passphrase: files.pop(0))
    assert keyring.work_factor(encrypt(Secret(b"a key"), Secret(b"horse"))) == best
    assert len(files) == unused


# The library reports excessive work if this computer is busy. A decryption is tried five times (`TRIES`).
@pytest.mark.parametrize("failures", [2, 9])
def test_excessive_work_error_is_retried_then_reported_as_busy(
    monkeypatch: pytest.MonkeyPatch, failures: int
) -> None:
    monkeypatch.setattr(keyring, "PAUSE", 0.0)
    errors = [pyrage.DecryptError("Excessive work parameter for passphrase.")] * failures

    def decrypt(content: bytes, passphrase: str) -> bytes:
        if errors:
            raise errors.pop()
        return b"key"

    monkeypatch.setattr(pyrage.passphrase, "decrypt", decrypt)
    arguments = (keyring.HEADER, "ca.key.age", Secret(b"horse"))
    if failures < keyring.TRIES:
        assert keyring.decrypt(*arguments).reveal == b"key"
        return
    with pytest.raises(UsageError, match="this computer is too busy"):
        keyring.decrypt(*arguments)


def test_only_the_matching_age_identity_decrypts_the_ca_key(
    cluster: ClusterSpec, age: CaKeySpec, tmp_path: Path
) -> None:
    sealed = with_ca_key(cluster, age)
    save(open_store(sealed), sealed)
    save(open_store(sealed), sealed, RENEW_ALL)

    # Another identity can neither sign nor create a CA.
    other = tmp_path / "other.txt"
    other.write_text(str(pyrage.x25519.Identity.generate()))
    with_other_identity = with_ca_key(cluster, replace(age, identity=other))
    with pytest.raises(UsageError, match=r"the identity .*other\.txt is wrong"):
        save(open_store(with_other_identity), with_other_identity, RENEW_ALL)
    fresh = replace(with_other_identity, name="fresh")
    with pytest.raises(UsageError, match=r"the identity .*other\.txt is wrong"):
        save(open_store(fresh), fresh)
    assert not list(Store.beside(fresh).root.glob("ca/*"))

    (tmp_path / "junk").write_text("no identity")
    junk = with_ca_key(cluster, replace(age, identity=tmp_path / "junk"))
    with pytest.raises(UsageError, match="does not contain a usable identity"):
        save(open_store(junk), junk, RENEW_ALL)


def test_encrypted_key_of_another_ca_is_refused(cluster: ClusterSpec, age: CaKeySpec) -> None:
    sealed = with_ca_key(cluster, age)
    save(open_store(sealed), sealed)
    folder = Store.beside(sealed).root / "ca/0001"
    (folder / "ca.key.age").write_bytes((folder / "peer-ca.key.age").read_bytes())
    with pytest.raises(UsageError, match=r"ca\.key\.age is not the key of the CA 'demo etcd CA"):
        save(open_store(sealed), sealed, RENEW_ALL)


def reinit(cluster: ClusterSpec, person: Callable[[str], Secret] | None = None) -> list[str]:
    """Run certs.init on a store that exists."""
    store = open_store(cluster, person)
    return list(certs_init(cluster, store, Imports(), dry_run=False).changes)


def test_certs_init_changes_key_protection_and_keeps_the_cas(cluster: ClusterSpec, age: CaKeySpec) -> None:
    cluster = with_ca_key(cluster, CaKeySpec(), peer_ca="same")
    save(open_store(cluster), cluster)
    before = open_store(cluster).load()
    assert reinit(cluster) == []

    # From plain to age, to a passphrase, and back to plain.
    # The passphrase's spec keeps the identity, which must decrypt the key of the step before.
    passphrase = CaKeySpec("passphrase", identity=age.identity)
    for spec in (age, passphrase, CaKeySpec()):
        desired = with_ca_key(cluster, spec, peer_ca="same")
        changes = reinit(desired, PassphraseTypist())
        assert len(changes) == 1
        suffix = "key" if spec.protect == "none" else "key.age"
        assert {path.name for path in Store.beside(desired).root.glob("ca/0001/*key*")} == {f"ca.{suffix}"}
        assert reinit(desired) == []
        if spec is not passphrase:  # signing with that would need a person
            save(open_store(desired), desired, RENEW_ALL)

    after = open_store(cluster).load()
    assert before is not None
    assert after is not None
    assert (before.token, before.ca_bundle, before.authorities) == (
        after.token,
        after.ca_bundle,
        after.authorities,
    )


@pytest.mark.long
def test_sealing_killed_anywhere_loses_no_key(cluster: ClusterSpec, age: CaKeySpec) -> None:
    sealed = with_ca_key(cluster, age)
    # Kill `certs.init` before its first change of the disk, then before its second, until a run ends by itself.
    for kill_point in itertools.count():
        cluster = replace(cluster, name=f"killed-{kill_point}")
        sealed = replace(sealed, name=cluster.name)
        save(open_store(cluster), cluster)
        was_killed = killed_at(kill_point, partial(reinit, sealed, None))
        # Whatever the kill has left, the CAs can still sign, and a second run seals the rest.
        save(open_store(sealed), sealed, RENEW_ALL)
        reinit(sealed)
        root = Store.beside(sealed).root
        key_files = {path.name for path in root.glob("ca/0001/*key*")}
        assert key_files == {"ca.key.age", "peer-ca.key.age"}, kill_point
        assert not list(root.rglob(".partial-*")), kill_point
        save(open_store(sealed), sealed, RENEW_ALL)
        if not was_killed:
            break
    assert kill_point > 8  # the loop has really killed it at many places


def test_key_protection_that_differs_from_the_inventory_gives_a_warning(cluster: ClusterSpec) -> None:
    plain = with_ca_key(cluster, CaKeySpec(), peer_ca="same")
    sealed = with_ca_key(cluster, CaKeySpec("passphrase"), peer_ca="same")
    assert protection_warnings(Store.beside(sealed)) == ()
    save(open_store(plain, PassphraseTypist()), plain)
    assert protection_warnings(Store.beside(plain)) == ()
    assert protection_warnings(Store.beside(sealed)) == (
        "the key of ca/0001/ca.crt is stored unencrypted, "
        "but the inventory says `pki.ca_key.protect: passphrase`; "
        "run `certs.init` to encrypt it that way",
    )

    # Now the key is sealed, and the other inventory is the one that differs.
    certs_init(sealed, open_store(sealed, PassphraseTypist()), Imports(), dry_run=False)
    assert protection_warnings(Store.beside(sealed)) == ()
    (warning,) = protection_warnings(Store.beside(plain))
    assert "is stored encrypted with a passphrase" in warning
    assert "`pki.ca_key.protect: none`; run `certs.init` to decrypt it permanently" in warning


def test_unreadable_encrypted_key_gives_a_warning(cluster: ClusterSpec) -> None:
    sealed = with_ca_key(cluster, CaKeySpec("passphrase"), peer_ca="same")
    save(open_store(sealed, PassphraseTypist()), sealed)
    path = Store.beside(sealed).root / "ca/0001/ca.key.age"
    path.unlink()
    path.mkdir()
    assert protection_warnings(Store.beside(sealed)) == (f"{path} cannot be read: Is a directory",)


def test_a_store_that_was_moved_aside_and_cannot_be_listed_gives_a_warning(cluster, monkeypatch):
    """As after a `certs.restore` with sudo."""
    sealed = with_ca_key(cluster, CaKeySpec("passphrase"), peer_ca="same")
    save(open_store(sealed, PassphraseTypist()), sealed)
    store = Store.beside(sealed)
    aside = store.root.with_name(f"{store.root.name}.moved-aside.20300517T120000")
    (aside / "ca/0001").mkdir(parents=True)
    (aside / "ca/0001/ca.key").touch()
    assert protection_warnings(store) == (
        f"certs/{aside.name} has unencrypted CA keys or passwords: run `certs.init` to encrypt them",
    )
    real_scandir = os.scandir

    def scandir(path):
        if str(path) == str(aside):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
        return real_scandir(path)

    monkeypatch.setattr(os, "scandir", scandir)
    assert protection_warnings(store) == (
        f"{aside} may have unencrypted CA keys, and cannot be read: Permission denied",
    )
