"""etcd's programs are unpacked on this computer either completely or not at all."""

import hashlib
import io
import os
import platform
import tarfile
from pathlib import Path

import pytest

from etcdctl_remote.desired.etcd.release import archive_url
from etcdctl_remote.desired.inventory.model import ReleaseSpec, Version
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.backups.programs import unpack_local_programs
from tests.lab.archives import PROGRAMS
from tests.macos import darwin_zip

NEW = Version(3, 6, 14)
OLD = Version(3, 4, 23)  # has no etcdutl


@pytest.fixture(autouse=True)
def on_linux(monkeypatch):
    monkeypatch.setattr(platform, "system", lambda: "Linux")


def release(path: Path) -> ReleaseSpec:
    """Write an archive in the official layout, in which each file holds its own name. Return a spec that names it."""
    with tarfile.open(path, "w:gz") as tar:
        for name in ("etcd", "etcdctl", "etcdutl", "README.md", "Documentation/etcd"):
            member = tarfile.TarInfo(f"etcd-v3/{name}")
            member.size = len(name)
            member.mode = 0o600
            tar.addfile(member, io.BytesIO(name.encode()))
    checksum = hashlib.sha256(path.read_bytes()).hexdigest()
    path.with_name("SHA256SUMS").write_text(f"{checksum}  {path.name}\n")
    return ReleaseSpec(archive=str(path))


@pytest.mark.parametrize(("version", "names"), [(NEW, "etcd etcdctl etcdutl"), (OLD, "etcd etcdctl")])
def test_drill_programs_are_unpacked_only_once(tmp_path: Path, version: Version, names: str) -> None:
    spec = release(tmp_path / "etcd.tar.gz")
    folder = unpack_local_programs(spec, version, tmp_path / "cache")
    assert folder
    assert sorted(path.name for path in folder.iterdir()) == names.split()
    assert all(path.read_text() == path.name and os.access(path, os.X_OK) for path in folder.iterdir())

    (folder / "etcd").write_text("the same")  # a second unpacking would overwrite this
    assert unpack_local_programs(spec, version, tmp_path / "cache") == folder
    assert (folder / "etcd").read_text() == "the same"
    assert [path.name for path in folder.parent.iterdir()] == [folder.name]


def test_missing_archive_or_unknown_architecture_gives_no_programs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert unpack_local_programs(ReleaseSpec(archive=str(tmp_path / "none")), NEW, tmp_path) is None
    spec = release(tmp_path / "etcd.tar.gz")
    monkeypatch.setattr(platform, "machine", lambda: "riscv64")
    assert unpack_local_programs(spec, NEW, tmp_path) is None


@pytest.fixture
def on_a_mac(monkeypatch):
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setattr(platform, "machine", lambda: "arm64")


def test_a_mac_takes_the_zip_beside_the_archive_for_linux(tmp_path, on_a_mac):
    spec = release(tmp_path / "etcd.tar.gz")
    (tmp_path / "mac").mkdir()
    for name in ("etcd", "etcdctl", "etcdutl", "README.md"):
        (tmp_path / "mac" / name).write_text("for macOS")
    # Pack that folder as the release for macOS, beside the archive for Linux.
    darwin_zip(tmp_path / "mac", tmp_path, str(NEW), "arm64")
    folder = unpack_local_programs(spec, NEW, tmp_path / "cache")
    assert {path.name: path.read_text() for path in folder.iterdir()} == dict.fromkeys(PROGRAMS, "for macOS")
    assert all(os.access(path, os.X_OK) for path in folder.iterdir())


def test_a_release_without_a_build_for_the_mac_gives_a_note_and_no_programs(tmp_path, on_a_mac):
    notes = []
    assert unpack_local_programs(release(tmp_path / "etcd.tar.gz"), OLD, tmp_path, notes.append) is None
    assert "etcd-v3.4.23-darwin-arm64.zip" in notes[0]


def test_a_damaged_zip_stops_the_task_as_on_linux(tmp_path, on_a_mac):
    spec = release(tmp_path / "etcd.tar.gz")
    (tmp_path / "mac").mkdir()
    darwin_zip(tmp_path / "mac", tmp_path, str(NEW), "arm64")
    next(tmp_path.glob("*.zip")).write_text("cut")
    with pytest.raises(Failed, match="wrong checksum"):
        unpack_local_programs(spec, NEW, tmp_path, print)


def test_a_mac_downloads_the_official_zip():
    url = archive_url(ReleaseSpec(system="darwin"), NEW, "amd64")
    assert url.endswith("/v3.6.14/etcd-v3.6.14-darwin-amd64.zip")
