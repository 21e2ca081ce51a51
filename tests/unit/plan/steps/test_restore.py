"""Restores on real directories, killed at each rename. The previous data always comes back complete.

`Disks` is one host, with a data directory and perhaps one for the write-ahead log (`apart`). A restore is `prepare`, which
builds the new data beside the old, and then `swap`. `member_files()` is what etcd would find, and `texts()` all that is
on the disks. `written` is what applications wrote: no step may delete it. The *marker* config/member names the member
that the data belongs to. The stamp given to `restore` or `undo` names the folder for data that an earlier restore made.
"""

import fcntl
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, Failed, Refused
from etcdctl_remote.features.backups.trial_member import drill_on_node
from etcdctl_remote.plan.steps.restore import PrepareData
from etcdctl_remote.remote import compression
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost
from tests.unit.plan.steps.restore_disks import ETCD, LATER_STAMP, RESTORED, Disks, MakeDisks, only_apart
from tests.unit.plan.steps.stub_hosts import ignore_progress

KILL_POINTS = [("before", "mv"), ("after", "mv")]
"""The calls at which a script is killed: each rename, and each switch from root to the data's owner."""
if os.geteuid() == 0:
    KILL_POINTS.append(("before", "setpriv"))


def inodes(disks: Disks) -> dict[str, int]:
    """Return the inode of each entry in the host's folder, to show that none was added or replaced."""
    return {path.name: path.stat().st_ino for path in disks.place.iterdir()}


@runs()
def test_undo_after_a_restore_brings_back_the_original_files(make_disks: MakeDisks) -> None:
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()
    original_inodes = inodes(disks)

    disks.restore()
    assert disks.member_files().items() >= RESTORED.items()
    assert "log of the backup" in disks.member_files().values()
    assert "before" not in disks.member_files().values()

    disks.undo()
    disks.undo(f"{LATER_STAMP}-undone-again")  # a second undo changes nothing
    assert disks.member_files() == before
    assert disks.written <= disks.texts()
    assert inodes(disks) == original_inodes


def interrupted_hosts(
    make_disks: MakeDisks, has_member: bool, run: Callable[[Disks], None], *, restored: bool = False
) -> Iterator[tuple[Disks, dict[str, str]]]:
    """Yield hosts on which a run was killed before or after each step, with their data from before the restore.

    With `restored`, a whole restore comes before `run`; otherwise only its preparation.
    After each yield, assert that the caller has brought the old data back, and that no write was deleted.
    """
    for when, program in KILL_POINTS:
        for call_number in count(1):
            disks = make_disks()
            if has_member:
                disks.create_member("before")
            before = disks.member_files()
            if restored:
                disks.restore()
            else:
                disks.prepare()
            if not disks.kill_at(call_number, when, lambda: run(disks), program):  # noqa: B023 (called at once)
                assert call_number > 1  # at least one run was killed
                break
            if has_member:
                assert (disks.config / "member").exists(), "without the marker, etcd would start empty"
            if disks.wal.exists():
                assert (disks.data / "member").exists(), "etcd would start with only its log"
                database = (disks.data / "member/snap/db").read_text()
                identity = (disks.config / "member").read_text()
                assert identity == f"member of {database}", "the identity belongs to other data"
            yield disks, before
            assert disks.member_files() == before
            assert disks.written <= disks.texts()


member_or_blank = pytest.mark.parametrize("has_member", [True, False], ids=["a member", "blank"])


@member_or_blank
@pytest.mark.long
def test_restore_killed_at_any_rename_is_finished_by_a_rerun(make_disks: MakeDisks, has_member: bool) -> None:
    for disks, _ in interrupted_hosts(make_disks, has_member, Disks.swap):
        disks.restore(f"{LATER_STAMP}-unused")
        assert disks.member_files().items() >= RESTORED.items()
        disks.undo()


@member_or_blank
@pytest.mark.long
def test_restore_killed_at_any_rename_can_be_undone(make_disks: MakeDisks, has_member: bool) -> None:
    for disks, _ in interrupted_hosts(make_disks, has_member, Disks.swap):
        disks.undo()


@member_or_blank
@pytest.mark.long
def test_undo_killed_at_any_rename_is_finished_by_a_rerun(make_disks: MakeDisks, has_member: bool) -> None:
    for disks, _ in interrupted_hosts(make_disks, has_member, Disks.undo, restored=True):
        disks.undo(f"{LATER_STAMP}-undone-again")


@pytest.mark.long
@member_or_blank
def test_restore_after_a_killed_undo_keeps_the_original_data(make_disks: MakeDisks, has_member: bool) -> None:
    for disks, _ in interrupted_hosts(make_disks, has_member, Disks.undo, restored=True):
        disks.restore(f"{LATER_STAMP}-unused")
        assert disks.member_files().items() >= RESTORED.items()
        disks.undo(f"{LATER_STAMP}-undone-again")


@only_apart
@pytest.mark.parametrize("lost", ["data/member", "log/wal"])
def test_restore_and_undo_work_if_the_data_or_wal_disk_was_lost(make_disks: MakeDisks, lost: str) -> None:
    disks = make_disks()
    disks.create_member("before")
    shutil.rmtree(disks.place / lost)
    disks.written &= disks.texts()  # forget the writes that were on the lost disk
    before = disks.member_files()

    disks.restore()
    disks.restore(f"{LATER_STAMP}-unused")
    assert disks.member_files().items() >= RESTORED.items()

    disks.undo()
    assert disks.member_files() == before
    assert disks.written <= disks.texts()


# `at` is the number of the rename before which the preparation is killed.
@pytest.mark.parametrize("at", [1, 2])
def test_killed_preparation_leaves_the_data_and_is_redone_cleanly(make_disks: MakeDisks, at: int) -> None:
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()
    assert disks.kill_at(at, "before", disks.prepare)
    assert disks.member_files() == before
    disks.prepare()
    assert disks.member_files() == before
    assert sorted(path.name for path in disks.data.iterdir()) == ["etcdctl-remote.restored", "member"]


@only_apart
def test_data_that_was_restored_by_hand_stays_through_a_restore_and_its_undo(make_disks: MakeDisks) -> None:
    disks = make_disks()
    theirs = [
        place / name / "db" for place in (disks.data, disks.log) for name in ("restored", "restored.new")
    ]
    for path in theirs:
        path.parent.mkdir()
        path.write_text("mine")
    disks.create_member("before")
    disks.restore()
    disks.undo()
    assert {path.read_text() for path in theirs} == {"mine"}


def test_bad_snapshot_or_full_disk_is_refused_and_changes_nothing(make_disks: MakeDisks) -> None:
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()

    # The fake etcdutl fails as the content of the backup tells it to.
    (disks.place / "backup").write_text("damaged")
    with pytest.raises(Refused, match=r"n1: .*sha256 does not match.*the existing data is unchanged"):
        disks.prepare()

    (disks.place / "backup").write_text("too big")
    with pytest.raises(Refused, match="no space left on device") as caught:
        disks.prepare()
    assert "free some space" in caught.value.hint

    disks.set_free_space(1 << 20)
    with pytest.raises(Refused, match="has 1024 KiB free, 262144 KiB are needed") as caught:
        disks.prepare()
    assert "free some space" in caught.value.hint

    assert disks.member_files() == before
    assert [path.name for path in disks.data.iterdir()] == ["member"]
    assert [path.name for path in disks.log.iterdir()] == (["wal"] if disks.apart else [])


@runs()
@only_apart
def test_killed_restore_tool_is_reported_by_its_signal(make_disks: MakeDisks) -> None:
    disks = make_disks()
    disks.create_member("before")
    disks.program("etcdutl", "#!/bin/sh\nkill -9 $$\n")
    with pytest.raises(CommandFailed, match="killed by signal 9"):
        disks.prepare()
    assert [path.name for path in disks.data.iterdir()] == ["member"]


def test_timeouts_allow_a_large_snapshot_over_a_slow_link(tmp_path: Path) -> None:
    """8 GiB to three hosts at once over 10 Mbit/s takes most of a day, and must not time out."""
    snapshot = tmp_path / "large"
    with snapshot.open("wb") as file:
        file.truncate(8 << 30)
    host: Any = CannedHost("n1")
    PrepareData("n1", snapshot, user=ETCD, data="/data", wal="", words=("etcdutl",)).run(
        host, ignore_progress
    )
    send_for_drill(host, snapshot)
    restore, drill = (command.timeout for command in host.asked if command.about != compression.PROBE_ABOUT)
    assert min(restore, drill) > 3 * (8 << 30) * 8 / 10e6  # three hosts, 8 bits a byte, 10 Mbit/s


def send_for_drill(host: Any, snapshot: Path) -> None:
    """Send a snapshot for a test restore, and ignore the result."""
    with suppress(Failed):
        drill_on_node(host, "/opt/etcd", snapshot)


@only_apart
def test_data_is_not_swapped_while_etcd_runs_or_nothing_is_prepared(make_disks: MakeDisks) -> None:
    disks = make_disks()
    disks.create_member("before")
    before = disks.member_files()

    with pytest.raises(CommandFailed, match="no restored data was prepared"):
        disks.swap()

    disks.prepare()
    for move in (disks.swap, disks.undo):
        disks.program("systemctl", "#!/bin/sh\necho activating\n")
        with pytest.raises(Failed, match=r"etcd.service is activating; its data was not touched"):
            move()

        # Now the unit is stopped, but another process has locked the database, as a running etcd does.
        disks.program("systemctl", "#!/bin/sh\necho inactive\n")
        with (disks.data / "member/snap/db").open() as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            with pytest.raises(Failed, match="is locked: an etcd that systemd did not start"):
                move()

    assert disks.member_files() == before
    assert sorted(path.name for path in disks.data.iterdir()) == ["etcdctl-remote.restored", "member"]
