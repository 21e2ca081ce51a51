"""Release archives have the official layout, and are never trusted without their checksum."""

import hashlib
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed
from tests.lab import archives


@pytest.mark.cluster
@pytest.mark.parametrize("version", archives.FOR_TESTS)
def test_a_release_has_the_official_layout(version: str, release: Callable[[str], Path]) -> None:
    archive = release(version)
    assert archive.parent.name == f"v{version}"
    top_directory = archive.name.removesuffix(".tar.gz")
    programs = {"etcd", "etcdctl"} if version.startswith("3.4.") else {"etcd", "etcdctl", "etcdutl"}
    with tarfile.open(archive) as tar:
        members = {member.name: member for member in tar}
    assert members.keys() >= {top_directory, *(f"{top_directory}/{program}" for program in programs)}
    assert all(members[f"{top_directory}/{program}"].mode == 0o755 for program in programs)
    digest = hashlib.sha256(archive.read_bytes()).hexdigest()
    assert f"{digest}  {archive.name}" in (archive.parent / "SHA256SUMS").read_text(encoding="ascii")


def test_packing_the_same_programs_gives_an_identical_archive(tmp_path: Path) -> None:
    sums = []
    for number in ("1", "2"):
        tree = tmp_path / number / "tree"
        tree.mkdir(parents=True)
        (tree / "etcd").write_bytes(b"program")
        archives._pack(archives.archive_name("3.6.18"), tree, tmp_path / number, "Made up.")
        sums.append(archives._sha256(tmp_path / number / archives.archive_name("3.6.18")))
    assert sums[0] == sums[1]


def test_a_tampered_archive_is_not_taken(tmp_path: Path) -> None:
    # No source has this version, so only the cached archive can provide it.
    folder = tmp_path / "v3.4.99"
    folder.mkdir()
    archive = folder / archives.archive_name("3.4.99")
    archive.write_bytes(b"honest")
    digest = hashlib.sha256(b"honest").hexdigest()
    (folder / "SHA256SUMS").write_text(f"{digest}  {archive.name}\n", encoding="ascii")
    assert archives.ensure("3.4.99", tmp_path) == archive
    archive.write_bytes(b"tampered")
    with pytest.raises(Failed, match=r"cannot get etcd 3\.4\.99 from any source") as caught:
        archives.ensure("3.4.99", tmp_path)
    assert caught.value.hosts.keys() == {"official", "go modules", "debian"}
