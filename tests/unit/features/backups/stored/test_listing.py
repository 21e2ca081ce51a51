"""Which files in a store count as a cluster's backups.

A manifest is the JSON file that describes a backup, and a drill is a test restore. `manifest(TIME)` makes one for the
cluster demo, by default at NOW and with a passed drill; `drilled=False` is a failed drill, and None is none. `store`
writes a backup and its manifest. The first manifest is stored as NAME.json, and its updates as NAME.2.json and so on.
`listing.unknown` says why a file does not count.
"""

from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.store import Sent
from etcdctl_remote.features.backups.stored.listing import read_listing, store_manifest
from etcdctl_remote.features.backups.stored.manifest import Drill

from .manifests import NOW, manifest, store

HOUR = timedelta(hours=1)


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    return Folder(tmp_path / "backups")


def test_listing_has_only_this_clusters_backups_newest_first(folder: Folder) -> None:
    old = manifest(NOW - HOUR)
    new = manifest()
    for backup in (old, new, manifest(cluster="demo-2"), manifest(cluster="other")):
        store(folder, backup)
    (folder.path / "film.db").write_text("film")
    listing = read_listing(folder, "demo")
    assert listing.manifests == (new, old)
    assert listing.manifest_files == {backup.name: (f"{backup.name}.json",) for backup in (old, new)}
    assert listing.unknown == {}
    assert read_listing(Folder(folder.path / "none"), "demo").manifests == ()


def test_file_with_missing_damaged_or_wrong_manifest_is_listed_as_unknown(folder: Folder) -> None:
    bare, damaged, lying = (manifest(NOW - number * HOUR) for number in (1, 2, 3))
    for backup in (bare, damaged, lying):
        store(folder, backup)
    (folder.path / f"{bare.name}.json").unlink()
    (folder.path / f"{damaged.name}.json").write_text("{")
    (folder.path / f"{lying.name}.json").write_bytes(manifest().encode())
    listing = read_listing(folder, "demo")
    assert listing.manifests == ()
    assert listing.unknown[bare.name] == "it has no manifest"
    assert "is not a backup manifest" in listing.unknown[damaged.name]
    assert listing.unknown[lying.name] == f"its manifest belongs to {manifest().name}"


def test_updated_manifest_replaces_the_previous_manifest(folder: Folder) -> None:
    backup = manifest(drilled=None)
    store(folder, backup)
    for number in range(2, 12):
        # Each further drill updates the manifest. Numbers of two digits show that they are not sorted as text.
        backup = backup.after(Drill(NOW + number * HOUR, "laptop", ok=number % 2 == 0, seconds=1.0))
        store_manifest(folder, backup)
        assert read_listing(folder, "demo").manifests == (backup,)
        assert read_listing(folder, "demo").manifest_files == {backup.name: (f"{backup.name}.{number}.json",)}


class AppendOnlyFolder(Folder):
    """A store that refuses to delete."""

    def remove(self, name: str) -> None:
        raise Refused(f"{name} cannot be deleted")


def test_highest_manifest_number_counts_in_a_store_without_delete(folder: Folder) -> None:
    append_only = AppendOnlyFolder(folder.path)
    backup = manifest(drilled=None)
    store(append_only, backup)
    for number in range(2, 12):
        backup = backup.after(Drill(NOW + number * HOUR, "laptop", ok=True, seconds=1.0))
        store_manifest(append_only, backup)
    assert read_listing(append_only, "demo").manifests == (backup,)
    # The original and ten updates.
    assert len(read_listing(append_only, "demo").manifest_files[backup.name]) == 11


class ChangingFolder(Folder):
    """A store in which another run replaces a manifest between the listing and the download."""

    def get(self, name: str, into: Path, sent: Sent, check=None) -> None:
        if name == f"{manifest().name}.json":
            store_manifest(Folder(self.path), manifest(drilled=False))
        super().get(name, into, sent)


class UnreadableFolder(Folder):
    """A store that lists its files, but fails every download."""

    def get(self, name: str, into: Path, sent: Sent, check=None) -> None:
        raise Failed(f"{name} cannot be fetched")


def test_backup_whose_manifest_changes_during_listing_is_skipped(folder: Folder) -> None:
    older = manifest(NOW - HOUR)
    for backup in (older, manifest()):
        store(folder, backup)

    listing = read_listing(ChangingFolder(folder.path), "demo")
    assert listing.manifests == (older,)
    assert "cannot be read" in listing.unknown[manifest().name]

    # The next listing has the new manifest.
    assert read_listing(folder, "demo").manifests == (manifest(drilled=False), older)

    # If no file can be fetched, the store has failed.
    with pytest.raises(Failed, match="cannot be fetched"):
        read_listing(UnreadableFolder(folder.path), "demo")


def test_manifest_without_its_backup_is_ignored(folder: Folder) -> None:
    """A run was killed between the two files, so there is nothing to restore."""
    store(folder, manifest())
    (folder.path / manifest().name).unlink()
    listing = read_listing(folder, "demo")
    assert (listing.manifests, listing.unknown) == ((), {})


def test_unreadable_store_fails_instead_of_listing_nothing(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(Failed):
        read_listing(Folder(tmp_path / "file"), "demo")
