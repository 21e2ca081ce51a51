"""A backup folder writes files atomically, never overwrites one, and leaves foreign files alone.

`put` writes to `.NAME.part` first, and reports its progress to its third argument. Some tests use that callback to
interfere in mid-copy. A folder that we create gets a `.gitignore`.
"""

import hashlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from stat import S_IMODE

import pytest

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.backups.locations.folder import Folder

NAME = "demo-20261220T101500Z.db"


def ignore_progress(count: int) -> None:
    pass


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """A file of 3 MB that others may read."""
    path = tmp_path / "source"
    path.write_bytes(os.urandom(3_000_000))
    path.chmod(0o644)
    return path


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    return Folder(tmp_path / "backups")


def names(folder: Folder) -> list[str]:
    return sorted(path.name for path in folder.path.iterdir())


def test_file_round_trips_with_private_modes_and_full_progress(
    folder: Folder, source: Path, tmp_path: Path
) -> None:
    sent: list[int] = []
    assert folder.sizes() == {}

    folder.put(NAME, source, sent.append)
    assert folder.sizes() == {NAME: 3_000_000}
    assert sum(sent) == 3_000_000
    assert S_IMODE(folder.path.stat().st_mode) == 0o700
    assert S_IMODE((folder.path / NAME).stat().st_mode) == 0o600

    folder.get(NAME, tmp_path / "back", ignore_progress)
    assert (tmp_path / "back").read_bytes() == source.read_bytes()

    # Removing a file twice is no error.
    folder.remove(NAME)
    folder.remove(NAME)
    assert names(folder) == [".gitignore"]


def test_every_folder_gets_a_copy(folder: Folder, source: Path, tmp_path: Path) -> None:
    source.chmod(0o600)
    content = source.read_bytes()
    other = Folder(tmp_path / "other")
    for each in (folder, other):
        each.put(NAME, source, ignore_progress)
    with (folder.path / NAME).open("r+b") as file:
        file.write(b"damage")
    assert (other.path / NAME).read_bytes() == source.read_bytes() == content


def test_put_and_get_refuse_to_overwrite_a_different_file(
    folder: Folder, source: Path, tmp_path: Path
) -> None:
    folder.put(NAME, source, ignore_progress)
    folder.put(NAME, source, ignore_progress)

    other = tmp_path / "other"
    other.write_bytes(b"other")
    with pytest.raises(Refused, match=f"a different file named {NAME} already exists"):
        folder.put(NAME, other, ignore_progress)
    assert (folder.path / NAME).read_bytes() == source.read_bytes()

    with pytest.raises(Refused, match="already exists"):
        folder.get(NAME, other, ignore_progress)
    assert other.read_bytes() == b"other"


def test_put_removes_only_stale_partial_backups(folder: Folder, source: Path) -> None:
    folder.path.mkdir()
    # The partial files of a killed run, and of a run that is still writing.
    dead, alive = (f".demo-2026121{day}T101500Z.db.age.part" for day in (8, 9))
    for name in (dead, alive, ".film.part", "film.part"):
        (folder.path / name).write_bytes(b"half")
    # Make these files old. The films are not ours, so they stay anyway.
    for name in (dead, ".film.part", "film.part"):
        os.utime(folder.path / name, (0, 0))

    folder.put(NAME, source, ignore_progress)
    assert names(folder) == sorted([alive, ".film.part", "film.part", NAME])

    # A leftover that is longer than the new file must not show in the result.
    (folder.path / f".{NAME}.part").write_bytes(b"longer than what comes" * 200_000)
    folder.remove(NAME)
    folder.put(NAME, source, ignore_progress)
    assert (folder.path / NAME).read_bytes() == source.read_bytes()


def test_second_concurrent_writer_of_a_name_is_refused(folder: Folder, source: Path, tmp_path: Path) -> None:
    other = tmp_path / "other"
    other.write_bytes(b"other")

    # Another writer finishes the same name during our copy.
    def meanwhile(count: int) -> None:
        if NAME not in folder.sizes():
            folder.put(NAME, other, ignore_progress)

    with pytest.raises(Refused, match="already exists"):
        folder.put(NAME, source, meanwhile)
    assert names(folder) == [".gitignore", NAME]
    assert (folder.path / NAME).read_bytes() == b"other"


def test_a_folder_we_make_in_a_repository_is_ignored_by_git(tmp_path: Path, source: Path) -> None:
    """A backup holds all secrets of a cluster. A folder that existed before is not changed."""
    subprocess.run(["git", "init", "-q", str(tmp_path / "repository")], check=True)
    ours, theirs = (Folder(tmp_path / "repository" / name) for name in ("ours", "theirs"))
    theirs.path.mkdir()
    for folder in (ours, theirs):
        folder.put(NAME, source, ignore_progress)
    assert names(ours) == [".gitignore", NAME]
    assert names(theirs) == [NAME]
    assert ours.sizes() == theirs.sizes()
    git_status = subprocess.run(
        ["git", "-C", str(ours.path), "status", "--porcelain"], check=True, capture_output=True, text=True
    )
    assert "ours" not in git_status.stdout


def test_missing_parent_folder_is_not_created(tmp_path: Path, source: Path) -> None:
    """The parent may be missing because its disk is not mounted, and the backups would then fill another disk."""
    folder = Folder(tmp_path / "disk" / "backups")
    with pytest.raises(Failed, match="No such file or directory; the file was not created"):
        folder.put(NAME, source, ignore_progress)
    assert not (tmp_path / "disk").exists()


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A disk of 1 MB."""
    place = tmp_path / "disk"
    place.mkdir()
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=1m", "none", str(place)], capture_output=True
    )
    if mounted.returncode:
        pytest.skip("a small disk can only be mounted as root")
    yield place
    subprocess.run(["umount", str(place)], check=True)


def test_full_disk_is_reported_and_leaves_no_file(small_disk: Path, source: Path) -> None:
    folder = Folder(small_disk / "backups")
    with pytest.raises(Failed, match="No space left on device; the file was not created") as caught:
        folder.put(NAME, source, ignore_progress)
    assert "free some space" in caught.value.hint
    assert names(folder) == [".gitignore"]


def test_disk_without_hard_links_works_and_still_refuses_to_overwrite(
    folder: Folder, source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A USB stick has no hard links, so the file is renamed instead."""

    def link(*_: object) -> None:
        raise PermissionError(1, "Operation not permitted")

    monkeypatch.setattr(os, "link", link)
    folder.put(NAME, source, ignore_progress)
    assert names(folder) == [".gitignore", NAME]
    other = tmp_path / "other"
    other.write_bytes(b"other")
    with pytest.raises(Refused):
        folder.get(NAME, other, ignore_progress)
    assert other.read_bytes() == b"other"


def test_path_that_is_not_a_folder_fails(source: Path) -> None:
    with pytest.raises(Failed, match="cannot be listed: Not a directory"):
        Folder(source).sizes()
    with pytest.raises(Failed):
        Folder(source).put(NAME, source, ignore_progress)


def test_listing_fails_when_the_parent_folder_is_missing(tmp_path: Path) -> None:
    assert Folder(tmp_path / "backups").sizes() == {}
    with pytest.raises(Failed, match="does not exist"):
        Folder(tmp_path / "disk" / "backups").sizes()


def take_over(folder, source):
    """Hand a file over with its right checksum. The folder stores it under its own name, by a hard link if it can."""
    folder.take_over(source, hashlib.sha256(source.read_bytes()).hexdigest(), ignore_progress)


def test_file_that_is_taken_over_is_read_back_and_replaces_no_other(folder, source):
    with pytest.raises(Failed, match="read back from the disk differs"):
        folder.take_over(source, "0" * 64, ignore_progress)
    assert folder.sizes() == {}

    take_over(folder, source)
    assert source.samefile(folder.path / source.name)

    # Another file of the same name is refused.
    source.unlink()
    source.write_bytes(b"other")
    with pytest.raises(Refused, match="already exists"):
        take_over(folder, source)
    assert folder.sizes() == {source.name: 3_000_000}


def test_file_from_another_disk_is_taken_over_as_a_copy(folder, small_disk):
    (small_disk / NAME).write_bytes(b"snapshot")
    take_over(folder, small_disk / NAME)
    assert (folder.path / NAME).read_bytes() == b"snapshot"


def test_copy_that_changes_on_the_disk_gets_no_name(folder, source):
    def damage(count):
        (partial,) = folder.path.glob(".*.part")
        with partial.open("r+b") as file:
            file.write(b"damage")

    with pytest.raises(Failed, match="read back from the disk differs"):
        folder.put(NAME, source, damage)
    assert names(folder) == [".gitignore"]
