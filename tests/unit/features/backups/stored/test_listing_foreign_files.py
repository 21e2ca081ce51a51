"""Others write into the store. Our backups are still found, and no foreign file is mistaken for one.

A manifest is the JSON file that describes a backup, and a drill is a test restore. `manifest(TIME)` makes an unsigned one,
by default at NOW. The first manifest is stored as NAME.json, and its updates as NAME.2.json and so on. A `Provenance`
proves a backup's origin, by its signature or by the journal. `listing.doubts` has the backups without such proof, and
`listing.unknown` the files without a usable manifest.
"""

import os
import tempfile
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from etcdctl_remote.errors import Damaged, Problem, Refused, Unreachable
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.store import Sent, at_most, visible_files
from etcdctl_remote.features.backups.stored.listing import (
    MANIFESTS_TRIED,
    manifest_files,
    read_listing,
    store_manifest,
)
from etcdctl_remote.features.backups.stored.manifest import MAX_MANIFEST_BYTES, Drill, Manifest
from etcdctl_remote.features.backups.stored.provenance import Provenance, sign_manifest

from .manifests import NOW, manifest, store, with_signing_key

HOUR = timedelta(hours=1)
FAILED_DRILL = Drill(NOW, "n1", ok=False, seconds=1.0, said="HashKV differs")


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    return Folder(tmp_path / "backups")


@pytest.fixture
def provenance(tmp_path: Path) -> Provenance:
    return Provenance(with_signing_key(tmp_path / "certs"))


def test_forged_manifest_with_a_higher_number_does_not_hide_the_signed_manifest(
    folder: Folder, provenance: Provenance
) -> None:
    other = sign_manifest(manifest(NOW - HOUR), provenance.signer)
    ours = sign_manifest(manifest(), provenance.signer)
    for backup in (other, ours):
        store(folder, backup)
    updated = sign_manifest(ours.after(FAILED_DRILL), provenance.signer)
    store_manifest(folder, updated)
    for number, forgery in (
        (7, manifest().encode()),  # unsigned
        (8, b"{"),  # damaged
        (9, other.encode()),  # signed, but for another backup
        (10, b"x" * (MAX_MANIFEST_BYTES + 1)),  # too large
    ):
        (folder.path / f"{ours.name}.{number}.json").write_bytes(forgery)

    listing = read_listing(folder, "demo", provenance)
    assert listing.manifests == (updated, other)
    assert (listing.doubts, listing.unknown) == ({}, {})

    # Our next update gets a number above the forgeries.
    last = sign_manifest(updated.after(FAILED_DRILL), provenance.signer)
    store_manifest(folder, last)
    assert read_listing(folder, "demo", provenance).manifest_files[ours.name] == (f"{ours.name}.11.json",), (
        "the forgeries are deleted with the old manifests"
    )
    assert read_listing(folder, "demo", provenance).manifests == (last, other)


class CountingFolder(Folder):
    """A store that counts what is fetched from it."""

    downloads = 0

    def get(self, name: str, into: Path, sent: Sent, check=None) -> None:
        self.downloads += 1
        super().get(name, into, sent)


def test_hundreds_of_forged_manifests_cost_a_bounded_number_of_reads(
    folder: Folder, provenance: Provenance
) -> None:
    ours = sign_manifest(manifest(), provenance.signer)
    store(folder, ours)
    for number in range(2, 400):
        (folder.path / f"{ours.name}.{number}.json").write_bytes(manifest().encode())
    counting = CountingFolder(folder.path)

    assert read_listing(counting, "demo", provenance).manifests == (ours,)
    assert counting.downloads == MANIFESTS_TRIED + 1  # the highest numbers, and then the original

    assert read_listing(counting, "demo").manifests == (manifest(),)
    # With no way to prove an origin, only the manifest with the highest number is read: one more download.
    assert counting.downloads == MANIFESTS_TRIED + 2

    # The journal's checksum finds our manifest too, without the key.
    by_journal = Provenance(journal_checksums=frozenset({ours.sum}))
    assert read_listing(counting, "demo", by_journal).doubts == {}


def test_last_manifest_counts_when_none_is_signed(folder: Folder, provenance: Provenance) -> None:
    store(folder, manifest())
    (folder.path / f"{manifest().name}.4.json").write_bytes(manifest(drilled=False).encode())
    listing = read_listing(folder, "demo", provenance)
    assert listing.manifests == (manifest(drilled=False),)
    assert listing.doubts == {manifest().name: "it is not signed"}


def test_manifest_whose_date_differs_from_the_name_is_rejected(folder: Folder) -> None:
    store(folder, manifest())
    forgery = replace(manifest(), taken_at=NOW - 9000 * HOUR)
    (folder.path / f"{manifest().name}.2.json").write_bytes(forgery.encode())
    listing = read_listing(folder, "demo")
    assert listing.manifests == ()
    assert listing.unknown == {manifest().name: "its manifest says that it was taken at 20251210T101500Z"}


def test_manifest_update_is_refused_at_the_highest_number(folder: Folder, provenance: Provenance) -> None:
    ours = sign_manifest(manifest(), provenance.signer)
    store(folder, ours)
    (folder.path / f"{ours.name}.999999999.json").write_bytes(b"{}")
    with pytest.raises(Refused, match=r"\.999999999\.json already has the highest possible manifest number"):
        store_manifest(folder, sign_manifest(ours.after(FAILED_DRILL), provenance.signer))
    assert read_listing(folder, "demo", provenance).manifests == (ours,)


class DenyingFolder(Folder):
    """A store that raises `kind` for the files of the backup at NOW + HOUR."""

    kind: type[Problem] = Refused

    def get(self, name: str, into: Path, sent: Sent, check=None) -> None:
        if name.startswith(manifest(NOW + HOUR).name):
            raise self.kind("Permission denied")
        super().get(name, into, sent)


def test_unreadable_foreign_file_does_not_hide_other_backups(folder: Folder, provenance: Provenance) -> None:
    ours = sign_manifest(manifest(), provenance.signer)
    for backup in (ours, manifest(NOW + HOUR)):
        store(folder, backup)
    denying = DenyingFolder(folder.path)
    assert read_listing(denying, "demo", provenance).manifests == (ours,)
    assert read_listing(denying, "demo", provenance).unknown == {
        manifest(NOW + HOUR).name: "Permission denied"
    }
    # A lost connection, however, fails the whole listing.
    denying.kind = Unreachable
    with pytest.raises(Unreachable):
        read_listing(denying, "demo", provenance)


def test_symlinks_are_not_followed_and_pipes_do_not_block(folder: Folder, tmp_path: Path) -> None:
    folder.path.mkdir()
    (tmp_path / "secret").write_text("secret")
    (folder.path / "link").symlink_to(tmp_path / "secret")
    os.mkfifo(folder.path / "pipe")
    assert folder.sizes() == {}
    with pytest.raises(Problem, match="link cannot be read"):
        folder.get("link", tmp_path / "back", lambda count: None)
    folder.get("pipe", tmp_path / "back", lambda count: None)
    assert (tmp_path / "back").read_bytes() == b""


def test_download_stops_when_larger_than_expected(tmp_path: Path) -> None:
    folder = Folder(tmp_path)
    sent = list[int]()
    with (tmp_path / "endless").open("wb") as file:
        file.truncate(1 << 40)
    with pytest.raises(Damaged, match="endless is larger than expected: more than 3 MiB were received"):
        folder.get("endless", tmp_path / "back", at_most(3 << 20, "endless", sent.append))
    assert sum(sent) == 3 << 20
    assert [path.name for path in tmp_path.iterdir()] == ["endless"]


# Any text, or one that looks like a backup's path.
NAMES = st.text(max_size=300) | st.builds(
    "{}{}{}".format,
    st.sampled_from(["", "../", "/", "demo-"]),
    st.text(),
    st.sampled_from([".db", ".db.json"]),
)
BACKUP_NAME = "demo-20261220T101500Z.db"


@settings(deadline=None)
@given(st.dictionaries(NAMES, st.integers(0)))
@example({f"../{BACKUP_NAME}": 1, f"{BACKUP_NAME}\n": 1, f"{BACKUP_NAME}/x.json": 1, ".": 0, "..": 0, "": 0})
@example({BACKUP_NAME: 1, f"{BACKUP_NAME}.{'9' * 5000}.json": 1, f"{BACKUP_NAME}.٣.json": 1})
def test_unsafe_file_names_are_dropped_from_the_listing(names: Mapping[str, int]) -> None:
    visible = visible_files(names)
    assert visible.items() <= names.items()
    for name in visible:
        assert Path("/x", name).parent == Path("/x")
        assert not {"/", "\0", "\n", "\r", "\x1b"} & set(name)
        assert name not in ("", ".", "..")
    assert manifest_files(names, BACKUP_NAME) == ()

    class Listing(Folder):
        def sizes(self) -> dict[str, int]:
            return visible

    with tempfile.TemporaryDirectory() as empty:
        listing = read_listing(Listing(Path(empty)), "demo")
    # Only the exact name of a backup is reported as unknown, if it is among the names.
    assert (listing.manifests, set(listing.unknown)) == ((), {BACKUP_NAME} & set(names))


def test_signed_manifest_of_another_cluster_is_rejected(folder: Folder, provenance: Provenance) -> None:
    theirs = sign_manifest(manifest(cluster="staging"), provenance.signer)
    store(folder, theirs)
    (folder.path / manifest().name).write_text("x")
    (folder.path / f"{manifest().name}.json").write_bytes(theirs.encode())
    assert read_listing(folder, "demo", provenance).unknown == {
        manifest().name: f"its manifest belongs to {theirs.name}"
    }
    assert isinstance(read_listing(folder, "staging", provenance).manifests[0], Manifest)
