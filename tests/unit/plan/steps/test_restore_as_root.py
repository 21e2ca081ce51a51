"""Restores where some files belong to root: data that root wrote, links, and what the first release left.

`Disks` is one host. A restore is `prepare`, which builds the new data beside the old, and then `swap`, which moves the old
data to `moved-aside.STAMP`. `member_files()` is what etcd would find; after a restore, it includes `RESTORED`.
`PREPARE` and `SWAP` are the scripts of this program's first release.
"""

import os
import shutil

import pytest

from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.unit.plan.released_scripts import PREPARE, SWAP
from tests.unit.plan.steps.restore_disks import (
    ETCD,
    FIRST_STAMP,
    LATER_STAMP,
    RESTORED,
    Disks,
    MakeDisks,
    only_apart,
)

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="has files of two users, so it runs as root only")


def test_root_owned_data_can_be_swapped_and_put_back(make_disks: MakeDisks) -> None:
    """etcd was once started by hand as root. The swap must not fail on root's files: by then all members are stopped."""
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()
    disks.prepare()
    for path in (disks.data / "member", disks.data / "member/snap", disks.data / "member/snap/db", disks.wal):
        os.chown(path, 0, 0)
        path.chmod(0o700 if path.is_dir() else 0o600)
    disks.swap()
    assert disks.member_files().items() >= RESTORED.items()
    disks.undo()
    assert disks.member_files() == before


@runs(
    "restore/prepare",
    "restore/prepare.owner",
    "restore/swap",
    "restore/swap_out.owner",
    "restore/swap_in.owner",
)
@only_apart
def test_undo_succeeds_on_a_host_that_lost_its_data_directory(make_disks: MakeDisks) -> None:
    disks = make_disks()
    disks.create_member("before")
    disks.restore()
    shutil.rmtree(disks.data)
    disks.undo()
    assert not disks.data.exists()


def run_released_script(disks: Disks, script: str, *values: str, backup: bytes = b"") -> None:
    """Run a script of the first release, which did everything as root."""
    disks.host.run(Command(script, values), backup)


def prepare_as_first_release(disks: Disks) -> None:
    log = str(disks.log) if disks.apart else ""
    etcdutl = (str(disks.place / "bin/etcdutl"), "snapshot", "restore")
    size = margin = "10"  # in bytes: the size of "the backup", and the free space to spare
    run_released_script(
        disks, PREPARE, ETCD, str(disks.data), log, size, margin, *etcdutl, backup=b"the backup"
    )


def released_swap_arguments(disks: Disks) -> tuple[str, ...]:
    """Return the arguments of `SWAP`: the directories, the folders for replaced data, and the new identity."""
    places = disks.places(f"{FIRST_STAMP}-unused")
    return (
        places.data,
        places.wal,
        places.config,
        f"moved-aside.{places.old_data_stamp}",
        f"moved-aside.{places.superseded_stamp}",
        "member of the backup",
    )


@runs("restore/put_back", "restore/put_back_out.owner", "restore/put_back_in.owner")
def test_restore_made_by_the_first_release_can_be_undone(make_disks: MakeDisks) -> None:
    """The first release kept the old data in directories and files that belong to root."""
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()

    prepare_as_first_release(disks)
    run_released_script(disks, SWAP, *released_swap_arguments(disks))
    kept = disks.data / f"moved-aside.{FIRST_STAMP}"
    # The file `whole` marks the folder as complete.
    assert (kept.owner(), (kept / "whole").owner()) == ("root", "root")
    assert disks.member_files().items() >= RESTORED.items()

    disks.undo()
    assert disks.member_files() == before


# `at` is the number of the rename after which the old script is killed.
@pytest.mark.parametrize("at", [1, 2])
def test_interrupted_restore_of_the_first_release_is_finished(make_disks: MakeDisks, at: int) -> None:
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()

    prepare_as_first_release(disks)
    swap = (SWAP, *released_swap_arguments(disks))
    assert disks.kill_at(at, "after", lambda: run_released_script(disks, *swap))

    disks.restore(f"{LATER_STAMP}-unused")
    assert disks.member_files().items() >= RESTORED.items()

    disks.undo()
    assert disks.member_files() == before


@only_apart
def test_restore_does_not_chown_link_targets_or_unrelated_directories(make_disks: MakeDisks) -> None:
    disks = make_disks()
    disks.create_member("before")
    # Links with the names that a restore uses point to a folder of root's. `mine` is root's too.
    theirs = disks.place / "theirs"
    (theirs / "etcdctl-remote.restored.new").mkdir(parents=True)
    (theirs / "etcdctl-remote.restored.new/notes").write_text("mine")
    for name in ("moved-aside.1", "moved-aside.2", "etcdctl-remote.restored.new"):
        (disks.data / name).symlink_to(theirs / "etcdctl-remote.restored.new")
    (disks.data / "mine").mkdir()
    disks.restore()
    assert {path.owner() for path in (theirs, *theirs.rglob("*"), disks.data / "mine")} == {"root"}
    assert (theirs / "etcdctl-remote.restored.new/notes").read_text() == "mine"
