"""A file that is far too large to be the intended one is refused by its size.

For example, an operator gives a backup where an inventory or a key is expected. It must not be read into memory.
"""

from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader as inventory
from etcdctl_remote.desired.inventory.encoding import read_bounded
from etcdctl_remote.desired.inventory.model import ExternalSpec
from etcdctl_remote.errors import LoginFailed, Problem, UsageError
from etcdctl_remote.features.certificates import importing, issue
from etcdctl_remote.pki import external_roots, keyring
from etcdctl_remote.remote import login

# The functions that read a file which the user names, by the flag or setting that names it.
READERS: dict[str, Callable[[Path], object]] = {
    "-i": inventory.load,
    "--crl": lambda path: issue.read_flag_file("--crl", str(path), ""),
    "an identity": keyring.read_identities,
    "pki.external.trust": lambda path: external_roots.read(ExternalSpec(trust=path)),
    "ssh.key": lambda path: login.read_key(path, None),
}


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    """Return a sparse file of one gigabyte."""
    path = tmp_path / "demo-20261221T000000Z.db"
    with path.open("wb") as file:
        file.truncate(1 << 30)
    return path


@pytest.mark.parametrize("reader", READERS)
def test_huge_input_file_is_refused_with_its_size(backup: Path, reader: str) -> None:
    with pytest.raises((UsageError, LoginFailed)) as caught:
        READERS[reader](backup)
    assert "too large (1 GiB, the limit is" in str(caught.value)


def test_huge_ca_file_is_reported_as_too_large(backup: Path) -> None:
    candidate = importing.Candidate()  # collects the problems of a CA import, which are not raised
    importing._certificates(backup, candidate)
    assert "too large (1 GiB" in candidate.problems[0]


def test_endless_device_is_refused_at_the_size_limit(tmp_path: Path) -> None:
    endless = Path("/dev/zero")
    with pytest.raises(Problem, match="the limit is 1 MiB"):
        inventory.load(endless)
    with pytest.raises(OSError, match="the limit is 3 B"):
        read_bounded(endless, most=3)
