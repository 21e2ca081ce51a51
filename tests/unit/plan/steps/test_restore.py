"""Restores on real directories, killed at each rename. The previous data always comes back complete."""

from __future__ import annotations

import fcntl
import os
import pwd
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.backups.drill import drill_on_node
from etcdctl_remote.errors import CommandFailed, Failed, Refused
from etcdctl_remote.plan.steps.restore import Places, PrepareData, PutBack, SwapData
from etcdctl_remote.remote import compression
from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost
from tests.unit.memory_folders import in_memory
from tests.unit.plan.released_scripts import PREPARE, SWAP

ETCD = "daemon" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name
"""The owner of the data: an unprivileged user if we are root, and otherwise ourselves."""
KEPT = "20261121T050000"
AGAIN = "20261121T060000"
"""Stamps of a restore, and of a later run."""

RESTORING = r"""#!/bin/sh
# etcdutl snapshot restore, as far as directories go
for word do
  case $word in
    --data-dir=*) data=${word#*=} ;;
    --wal-dir=*) log=${word#*=} ;;
    *snapshot) snapshot=$word ;;
  esac
done
case $(cat "$snapshot") in
  damaged) mkdir -p "$data/member"; echo "Error: sha256 does not match" >&2; exit 1 ;;
  too*big) mkdir -p "$data/member"; echo "Error: write $log: no space left on device" >&2; exit 1 ;;
esac
mkdir -p "$data/member/snap" "${log:=$data/member/wal}"
cat "$snapshot" >"$data/member/snap/db"
printf %s "log of $(cat "$snapshot")" >"$log/0.wal"
"""

DYING = r"""#!/bin/sh
# A program, until the run is killed before or after one of its calls
echo >>{calls}
[ "$(wc -l <{calls})" != {at} ] || {{ {does}; kill -9 "$PPID"; exit 1; }}
exec {program} "$@"
"""
CUTS = (("before", "mv"), ("after", "mv"), *([("before", "setpriv")] if os.geteuid() == 0 else []))
"""The calls at which a script is killed: each rename, and each switch from root to the data's owner."""


def quiet(done: int, total: int) -> None:
    """Ignore the progress."""


@dataclass
class Disks:
    """One host: its data directory, perhaps one for the log, its configuration, and the programs that scripts find."""

    place: Path
    apart: bool

    def __post_init__(self) -> None:
        self.data, self.log, self.config = (self.place / name for name in ("data", "log", "config"))
        for folder in (self.data, self.log, self.config, self.place / "bin"):
            folder.mkdir()
        self.config.chmod(0o700)
        for folder in (self.data, self.log):
            self.own(folder)
        self.program("systemctl", "#!/bin/sh\necho inactive\n")
        self.room(1 << 40)
        self.program("etcdutl", RESTORING)
        (self.place / "backup").write_text("the backup")
        self.written = set[str]()
        self.host: Any = LocalHost("n1", path=f"{self.place}/bin:{LocalHost.path}")

    def program(self, name: str, text: str) -> None:
        path = self.place / "bin" / name
        path.write_text(text)
        path.chmod(0o755)

    @staticmethod
    def own(folder: Path) -> None:
        """Give a folder and its content to etcd's user, with mode 0700."""
        folder.chmod(0o700)
        for path in (folder, *folder.rglob("*")):
            shutil.chown(path, ETCD, pwd.getpwnam(ETCD).pw_gid)

    def room(self, free: int) -> None:
        """Make df report this many free bytes."""
        self.program("df", f"#!/bin/sh\nprintf '%s\\n' head '/dev/vdb 1 1 {free >> 10} 1% /'\n")

    @property
    def wal(self) -> Path:
        return self.log / "wal" if self.apart else self.data / "member/wal"

    def live(self, what: str) -> None:
        """Create a member's data, and the marker that it has been ready."""
        (self.data / "member/snap").mkdir(parents=True)
        (self.data / "member/snap/db").write_text(what)
        self.wal.mkdir()
        (self.wal / "0.wal").write_text(f"log of {what}")
        self.write(f"written {what}")
        self.own(self.data)
        self.own(self.log)
        self.marked(what)

    def write(self, what: str) -> None:
        """Simulate a write of an application, which must never be deleted."""
        (self.data / "member/snap/since").write_text(what)
        self.written.add(what)

    def marked(self, what: str) -> None:
        (self.config / "identity").write_text(f"member of {what}")
        (self.config / "member").unlink(missing_ok=True)
        (self.config / "member").symlink_to("identity")

    def seen(self) -> dict[str, str]:
        """Return the files that etcd would find, by path. The identity is included only if the marker exists."""
        roots = [self.data / "member", self.log / "wal"]
        files = [path for root in roots for path in root.rglob("*") if path.is_file()]
        marks = [self.config / "member"] if (self.config / "member").exists() else []
        return {str(path.relative_to(self.place)): path.read_text() for path in (*files, *marks)}

    def texts(self) -> set[str]:
        """Return the contents of all files below the data and log directories."""
        files = [path for root in (self.data, self.log) for path in root.rglob("*") if path.is_file()]
        return {path.read_text() for path in files}

    # -- steps -----------------------------------------------------------------------------------

    def places(self, made: str) -> Places:
        return Places(str(self.data), str(self.log) if self.apart else "", str(self.config), KEPT, made)

    def swap(self, made: str = f"{KEPT}-unused") -> None:
        SwapData("n1", self.places(made), "member of the backup").run(self.host, quiet)

    def prepare(self) -> None:
        words = (str(self.place / "bin/etcdutl"), "snapshot", "restore")
        log = str(self.log) if self.apart else ""
        PrepareData("n1", self.place / "backup", ETCD, str(self.data), log, words).run(self.host, quiet)

    def restore(self, made: str = f"{KEPT}-unused") -> None:
        """Do what a run does on one host; then clients write."""
        self.prepare()
        self.swap(made)
        self.write(f"written after {made}")

    def undo(self, made: str = f"{AGAIN}-undone") -> None:
        PutBack("n1", self.places(made)).run(self.host, quiet)

    def killed(self, at: int, when: str, run: Callable[[], None], program: str = "mv") -> bool:
        """Call `run`, and kill its script before or after call number `at` of a program. Return whether it got that far."""
        calls = self.place / "calls"
        real = shutil.which(program)
        calls.write_text("")
        calls.chmod(0o666)
        does = f'{real} "$@"' if when == "after" else ":"
        self.program(program, DYING.format(calls=calls, at=at, program=real, does=does))
        try:
            run()
        except CommandFailed as error:
            if error.exit_status not in (-signal.SIGKILL, 128 + signal.SIGKILL):
                raise
            return True
        finally:
            (self.place / "bin" / program).unlink()
        return False


Make = Callable[[], Disks]
root = pytest.mark.skipif(os.geteuid() != 0, reason="has files of two users, so it runs as root only")


@pytest.fixture(params=["together", "apart"])
def make(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Make]:
    """Yield a factory of empty hosts, with the log either below the data or on a separate disk."""
    numbers = count()

    def build() -> Disks:
        folder = place / str(next(numbers))
        folder.mkdir()
        return Disks(folder, request.param == "apart")

    with in_memory(tmp_path) as place:
        place.chmod(0o755)
        yield build


RESTORED = {"data/member/snap/db": "the backup", "config/member": "member of the backup"}


def inodes(disks: Disks) -> dict[str, int]:
    """Return the inode of each entry in the host's folder, to show that none was added or replaced."""
    return {path.name: path.stat().st_ino for path in disks.place.iterdir()}


@runs()
def test_undo_after_a_restore_brings_back_the_original_files(make: Make) -> None:
    disks = make()
    disks.live("before")
    before = disks.seen()
    places = inodes(disks)
    disks.restore()
    assert disks.seen().items() >= RESTORED.items()
    assert "log of the backup" in disks.seen().values()
    assert "before" not in disks.seen().values()
    disks.undo()
    disks.undo(f"{AGAIN}-undone-again")
    assert disks.seen() == before
    assert disks.written <= disks.texts()
    assert inodes(disks) == places


def cuts(
    make: Make, live: bool, run: Callable[[Disks], None], *, restored: bool = False
) -> Iterator[tuple[Disks, dict[str, str]]]:
    """Yield hosts on which a run was killed before or after each step, with their data from before the restore."""
    for when, program in CUTS:
        for at in count(1):
            disks = make()
            if live:
                disks.live("before")
            before = disks.seen()
            disks.restore() if restored else disks.prepare()
            if not disks.killed(at, when, lambda: run(disks), program):  # noqa: B023 (called at once)
                assert at > 1
                break
            if live:
                assert (disks.config / "member").exists(), "without its mark it would start without its data"
            if disks.wal.exists():
                assert (disks.data / "member").exists(), "with its log alone it would start, too"
                whose = (disks.data / "member/snap/db").read_text()
                assert (disks.config / "member").read_text() == f"member of {whose}", "taken for another's"
            yield disks, before
            assert disks.seen() == before
            assert disks.written <= disks.texts()


either = pytest.mark.parametrize("live", [True, False], ids=["a member", "blank"])


@either
@pytest.mark.long
def test_restore_killed_at_any_rename_is_finished_by_a_rerun(make: Make, live: bool) -> None:
    for disks, _ in cuts(make, live, Disks.swap):
        disks.restore(f"{AGAIN}-unused")
        assert disks.seen().items() >= RESTORED.items()
        disks.undo()


@either
@pytest.mark.long
def test_restore_killed_at_any_rename_can_be_undone(make: Make, live: bool) -> None:
    for disks, _ in cuts(make, live, Disks.swap):
        disks.undo()


@either
@pytest.mark.long
def test_undo_killed_at_any_rename_is_finished_by_a_rerun(make: Make, live: bool) -> None:
    for disks, _ in cuts(make, live, Disks.undo, restored=True):
        disks.undo(f"{AGAIN}-undone-again")


@pytest.mark.long
@either
def test_restore_after_a_killed_undo_keeps_the_original_data(make: Make, live: bool) -> None:
    for disks, _ in cuts(make, live, Disks.undo, restored=True):
        disks.restore(f"{AGAIN}-unused")
        assert disks.seen().items() >= RESTORED.items()
        disks.undo(f"{AGAIN}-undone-again")


@pytest.mark.parametrize("make", ["apart"], indirect=True)
@pytest.mark.parametrize("lost", ["data/member", "log/wal"])
def test_restore_and_undo_work_if_the_data_or_wal_disk_was_lost(make: Make, lost: str) -> None:
    disks = make()
    disks.live("before")
    shutil.rmtree(disks.place / lost)
    disks.written &= disks.texts()
    before = disks.seen()
    disks.restore()
    disks.restore(f"{AGAIN}-unused")
    assert disks.seen().items() >= RESTORED.items()
    disks.undo()
    assert disks.seen() == before
    assert disks.written <= disks.texts()


@pytest.mark.parametrize("at", [1, 2])
def test_killed_preparation_leaves_the_data_and_is_redone_cleanly(make: Make, at: int) -> None:
    disks = make()
    disks.live("before")
    before = disks.seen()
    assert disks.killed(at, "before", disks.prepare)
    assert disks.seen() == before
    disks.prepare()
    assert disks.seen() == before
    assert sorted(path.name for path in disks.data.iterdir()) == ["etcdctl-remote.restored", "member"]


def test_data_that_was_restored_by_hand_stays_through_a_restore_and_its_undo(make: Make) -> None:
    disks = make()
    theirs = [
        place / name / "db" for place in (disks.data, disks.log) for name in ("restored", "restored.new")
    ]
    for path in theirs:
        path.parent.mkdir()
        path.write_text("mine")
    disks.live("before")
    disks.restore()
    disks.undo()
    assert {path.read_text() for path in theirs} == {"mine"}


def test_bad_snapshot_or_full_disk_is_refused_and_changes_nothing(make: Make) -> None:
    disks = make()
    disks.live("before")
    before = disks.seen()
    (disks.place / "backup").write_text("damaged")
    with pytest.raises(Refused, match=r"n1: .*sha256 does not match.*the existing data is unchanged"):
        disks.prepare()
    (disks.place / "backup").write_text("too big")
    with pytest.raises(Refused, match="no space left on device") as caught:
        disks.prepare()
    assert "free some space" in caught.value.hint
    disks.room(1 << 20)
    with pytest.raises(Refused, match="has 1024 KiB free, 262144 KiB are needed") as caught:
        disks.prepare()
    assert "free some space" in caught.value.hint
    assert disks.seen() == before
    assert [path.name for path in disks.data.iterdir()] == ["member"]
    assert [path.name for path in disks.log.iterdir()] == (["wal"] if disks.apart else [])


@runs()
def test_killed_restore_tool_is_reported_by_its_signal(make: Make) -> None:
    disks = make()
    disks.live("before")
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
    PrepareData("n1", snapshot, ETCD, "/data", "", ("etcdutl",)).run(host, quiet)
    drill_there(host, snapshot)
    restore, drill = (command.timeout for command in host.asked if command.about != compression.TIMING)
    assert min(restore, drill) > 3 * (8 << 33) / 10e6


def drill_there(host: Any, snapshot: Path) -> None:
    """Send a snapshot for a test restore, and ignore the result."""
    with suppress(Failed):
        drill_on_node(host, "/opt/etcd", snapshot)


def test_data_is_not_swapped_while_etcd_runs_or_nothing_is_prepared(make: Make) -> None:
    disks = make()
    disks.live("before")
    before = disks.seen()
    with pytest.raises(CommandFailed, match="no restored data was prepared"):
        disks.swap()
    disks.prepare()
    for move in (disks.swap, disks.undo):
        disks.program("systemctl", "#!/bin/sh\necho activating\n")
        with pytest.raises(Failed, match=r"etcd.service is activating; its data was not touched"):
            move()
        disks.program("systemctl", "#!/bin/sh\necho inactive\n")
        with (disks.data / "member/snap/db").open() as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            with pytest.raises(Failed, match="is locked: an etcd that systemd did not start"):
                move()
    assert disks.seen() == before
    assert sorted(path.name for path in disks.data.iterdir()) == ["etcdctl-remote.restored", "member"]


@root
def test_root_owned_data_can_be_swapped_and_put_back(make: Make) -> None:
    """etcd was once started by hand as root. The swap must not fail on that once all members are stopped."""
    disks = make()
    disks.live("before")
    before = disks.seen()
    disks.prepare()
    for path in (disks.data / "member", disks.data / "member/snap", disks.data / "member/snap/db", disks.wal):
        os.chown(path, 0, 0)
        path.chmod(0o700 if path.is_dir() else 0o600)
    disks.swap()
    assert disks.seen().items() >= RESTORED.items()
    disks.undo()
    assert disks.seen() == before


@root
@runs(
    "restore/prepare",
    "restore/prepare.owner",
    "restore/swap",
    "restore/swap_out.owner",
    "restore/swap_in.owner",
)
def test_undo_succeeds_on_a_host_that_lost_its_data_directory(make: Make) -> None:
    disks = make()
    disks.live("before")
    disks.restore()
    shutil.rmtree(disks.data)
    disks.undo()
    assert not disks.data.exists()


# -- after the first release -----------------------------------------------------------------


def released(disks: Disks, script: str, *values: str, backup: bytes = b"") -> None:
    """Run a script of the first release, which did everything as root."""
    disks.host.run(Command(script, values), backup)


def released_swap_arguments(disks: Disks) -> tuple[str, ...]:
    at = disks.places(f"{KEPT}-unused")
    return (
        at.data,
        at.wal,
        at.config,
        f"moved-aside.{at.old_data_stamp}",
        f"moved-aside.{at.superseded_stamp}",
        "member of the backup",
    )


@root
@runs("restore/put_back", "restore/put_back_out.owner", "restore/put_back_in.owner")
def test_restore_made_by_the_first_release_can_be_undone(make: Make) -> None:
    """That release kept the old data in directories and files that belong to root."""
    disks = make()
    disks.live("before")
    before = disks.seen()
    log = str(disks.log) if disks.apart else ""
    words = (str(disks.place / "bin/etcdutl"), "snapshot", "restore")
    released(disks, PREPARE, ETCD, str(disks.data), log, "10", "10", *words, backup=b"the backup")
    released(disks, SWAP, *released_swap_arguments(disks))
    kept = disks.data / f"moved-aside.{KEPT}"
    assert (kept.owner(), (kept / "whole").owner()) == ("root", "root")
    assert disks.seen().items() >= RESTORED.items()
    disks.undo()
    assert disks.seen() == before


@root
@pytest.mark.parametrize("at", [1, 2])
def test_interrupted_restore_of_the_first_release_is_finished(make: Make, at: int) -> None:
    disks = make()
    disks.live("before")
    before = disks.seen()
    log = str(disks.log) if disks.apart else ""
    words = (str(disks.place / "bin/etcdutl"), "snapshot", "restore")
    released(disks, PREPARE, ETCD, str(disks.data), log, "10", "10", *words, backup=b"the backup")
    swap = (SWAP, *released_swap_arguments(disks))
    assert disks.killed(at, "after", lambda: released(disks, *swap))
    disks.restore(f"{AGAIN}-unused")
    assert disks.seen().items() >= RESTORED.items()
    disks.undo()
    assert disks.seen() == before


@root
def test_restore_does_not_chown_link_targets_or_unrelated_directories(make: Make) -> None:
    disks = make()
    disks.live("before")
    theirs = disks.place / "theirs"
    (theirs / "etcdctl-remote.restored.new").mkdir(parents=True)
    (theirs / "etcdctl-remote.restored.new/notes").write_text("mine")
    for name in ("moved-aside.1", "moved-aside.2", "etcdctl-remote.restored.new"):
        (disks.data / name).symlink_to(theirs / "etcdctl-remote.restored.new")
    (disks.data / "mine").mkdir()
    disks.restore()
    assert {path.owner() for path in (theirs, *theirs.rglob("*"), disks.data / "mine")} == {"root"}
    assert (theirs / "etcdctl-remote.restored.new/notes").read_text() == "mine"
