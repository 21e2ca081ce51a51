"""An encrypted backup is decrypted by its recipients, also with plain age, and never only in part.

`seal` encrypts a file, and returns the checksum of the result. `unseal` decrypts it. Both report their progress to their
last argument.
"""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

import pyrage
import pytest

from etcdctl_remote.errors import Failed, Problem, Refused, UsageError
from etcdctl_remote.features.backups.stored.seal import seal, unseal

SIZE = 300_000
"""Several of age's chunks, and a part of one."""


class KeyPair(NamedTuple):
    identity: Path  # the file with the private key
    recipient: str


def ignore_progress(count: int) -> None:
    pass


@pytest.fixture
def plain(tmp_path: Path) -> Path:
    path = tmp_path / "snapshot.db"
    path.write_bytes(os.urandom(SIZE))
    return path


@pytest.fixture
def age(tmp_path: Path) -> KeyPair:
    """An identity file as `age-keygen` writes it, and its recipient."""
    identity = pyrage.x25519.Identity.generate()
    path = tmp_path / "identity.txt"
    path.write_text(f"# public key: {identity.to_public()}\n{identity}\n")
    return KeyPair(path, str(identity.to_public()))


@pytest.fixture
def ssh(tmp_path: Path) -> KeyPair:
    path = tmp_path / "id_ed25519"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(path)], check=True)
    return KeyPair(path, path.with_name("id_ed25519.pub").read_text().strip())


def test_each_recipient_can_decrypt_the_backup(
    plain: Path, age: KeyPair, ssh: KeyPair, tmp_path: Path
) -> None:
    sealed = tmp_path / "sealed.age"
    sent = list[int]()
    checksum = seal(plain, sealed, [age.recipient, ssh.recipient], sent.append)
    assert checksum == hashlib.sha256(sealed.read_bytes()).hexdigest()
    assert sum(sent) == SIZE
    for name, (identity, _) in {"one": age, "two": ssh}.items():
        checked = bytearray()  # what `unseal` passes on while it writes
        unseal(sealed, tmp_path / name, identity, ignore_progress, checked.extend)
        assert (tmp_path / name).read_bytes() == plain.read_bytes() == checked


def test_encrypted_backup_is_a_standard_age_file(plain: Path, age: KeyPair, tmp_path: Path) -> None:
    sealed = tmp_path / "sealed.age"
    seal(plain, sealed, [age.recipient], ignore_progress)
    identity = pyrage.x25519.Identity.from_str(age.identity.read_text().splitlines()[1])
    assert pyrage.decrypt(sealed.read_bytes(), [identity]) == plain.read_bytes()
    if tool := shutil.which("age"):
        opened = subprocess.run(
            [tool, "-d", "-i", str(age.identity), str(sealed)], check=True, capture_output=True
        )
        assert opened.stdout == plain.read_bytes()


# Where the damage is: from the header to the last chunk.
@pytest.mark.parametrize("at", [0, 30, 250, 70_000, SIZE])
def test_damaged_file_fails_to_decrypt_and_leaves_no_output(
    plain: Path, age: KeyPair, tmp_path: Path, at: int
) -> None:
    sealed = tmp_path / "sealed.age"
    seal(plain, sealed, [age.recipient], ignore_progress)
    whole = sealed.read_bytes()
    truncated = whole[:at]
    with_flipped_bit = whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]

    for content in (truncated, with_flipped_bit):
        sealed.write_bytes(content)
        with pytest.raises(Problem, match=r"sealed\.age (cannot be decrypted|is damaged)"):
            unseal(sealed, tmp_path / "open", age.identity, ignore_progress)
        assert sorted(path.name for path in tmp_path.iterdir()) == [
            "identity.txt",
            "sealed.age",
            "snapshot.db",
        ]


def test_wrong_identity_or_invalid_recipient_is_a_usage_error(
    plain: Path, age: KeyPair, ssh: KeyPair, tmp_path: Path
) -> None:
    sealed = tmp_path / "sealed.age"
    seal(plain, sealed, [age.recipient], ignore_progress)
    with pytest.raises(UsageError, match=r"not encrypted for .*id_ed25519"):
        unseal(sealed, tmp_path / "open", ssh.identity, ignore_progress)
    with pytest.raises(UsageError) as caught:
        unseal(sealed, tmp_path / "open", None, ignore_progress)
    assert "backup.identity" in caught.value.hint
    with pytest.raises(UsageError, match="not a valid recipient"):
        seal(plain, tmp_path / "other", ["age1" + "q" * 30], ignore_progress)
    assert not (tmp_path / "open").exists()
    assert not (tmp_path / "other").exists()


def test_encryption_neither_overwrites_nor_leaves_a_partial_file(
    plain: Path, age: KeyPair, tmp_path: Path
) -> None:
    existing = tmp_path / "there"
    existing.write_bytes(b"mine")
    with pytest.raises(Refused, match="a different file named there already exists"):
        seal(plain, existing, [age.recipient], ignore_progress)
    assert existing.read_bytes() == b"mine"

    def interrupt(count: int) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        seal(plain, tmp_path / "new", [age.recipient], interrupt)
    sealed = tmp_path / "sealed.age"
    seal(plain, sealed, [age.recipient], ignore_progress)
    with pytest.raises(KeyboardInterrupt):
        unseal(sealed, tmp_path / "new", age.identity, interrupt)
    assert not (tmp_path / "new").exists()


def test_write_error_is_reported_and_leaves_no_file(plain: Path, age: KeyPair, tmp_path: Path) -> None:
    import resource

    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    # Let no file grow beyond half of the snapshot's size.
    resource.setrlimit(resource.RLIMIT_FSIZE, (SIZE // 2, hard))
    try:
        with pytest.raises(Failed, match="cannot be written: File too large"):
            seal(plain, tmp_path / "new", [age.recipient], ignore_progress)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert not (tmp_path / "new").exists()
