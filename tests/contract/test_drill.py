"""A drill (a test restore) with a real etcd on this machine reports a snapshot's content, and leaves nothing behind."""

import hashlib
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.layout import CANARY_KEYS
from etcdctl_remote.errors import Failed
from etcdctl_remote.etcd.files.revisions import Revisions
from etcdctl_remote.features.backups.trial_member import DrillResult, NoRoom, Unrestorable, drill_locally
from etcdctl_remote.plan.steps.snapshot import members
from tests import laptop_drill
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.contract.tls_member import running_member
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import NEWEST, Release
from tests.macos import posix_tools, refused_calls
from tests.waiting import PATIENCE, until

pytestmark = [pytest.mark.contract, pytest.mark.slow]


@dataclass
class Backup:
    """A snapshot at revision 6, compacted at 3, with the programs and a folder for drills. One of 3 keys is the canary's."""

    programs: Path
    snapshot: Path
    place: Path  # each drill makes its temporary folder here

    def drill(self, compact: int = 0) -> DrillResult:
        return drill_locally(self.programs, self.snapshot, self.place, compact)

    def leftovers(self) -> list[str]:
        """List the files and processes that are left besides the snapshot."""
        paths = [*self.place.iterdir(), *self.snapshot.parent.iterdir()]
        return [path.name for path in paths if path != self.snapshot] + [str(pid) for pid in self.processes()]

    def processes(self) -> list[int]:
        """List the processes whose working directory is below `place`, even if that has been removed."""
        pids = []
        for process in Path("/proc").glob("[0-9]*"):
            try:
                if str((process / "cwd").readlink()).startswith(str(self.place)):
                    pids.append(int(process.name))
            except OSError:
                continue
        return pids


@pytest.fixture(scope="module", params=FOR_TESTS)
def original_backup(
    request: pytest.FixtureRequest, programs: Release, tmp_path_factory: pytest.TempPathFactory
) -> Backup:
    """Save one snapshot for each release."""
    release = programs(str(request.param))
    place = tmp_path_factory.mktemp("saved")
    (place / "data").mkdir(mode=0o700)
    with running_etcd(release, place / "data") as (process, client):
        assert wait_for_leader(process, client)
        for words in (
            "put a 1",
            "put a 2",
            f"put {CANARY_KEYS}run/1 1",
            "put c 1",
            "put c 2",
            "compact 3",
            "snapshot save saved.db",
        ):
            tool = (release / "etcdctl", f"--endpoints=http://{client}")
            subprocess.run([*tool, *words.split()], cwd=place, check=True, capture_output=True)
    (place / "drills").mkdir()
    return Backup(release, place / "saved.db", place / "drills")


@pytest.fixture
def backup(original_backup: Backup, tmp_path: Path) -> Backup:
    """Return a copy of the snapshot in the test's own folder."""
    folder = tmp_path / "run"
    place = tmp_path / "drills"
    folder.mkdir()
    place.mkdir()
    (folder / "saved.db").write_bytes(original_backup.snapshot.read_bytes())
    return replace(original_backup, snapshot=folder / "saved.db", place=place)


only_newest_release = pytest.mark.parametrize("original_backup", [NEWEST], indirect=True)


def test_drill_reports_revision_key_count_and_hash(backup: Backup) -> None:
    report = backup.drill()
    assert report.content.revision == 6
    assert report.content.compacted == 3
    assert (report.content.keys, report.canary_keys) == (3, 1)
    assert Revisions(backup.snapshot).count_keys(but_prefix=CANARY_KEYS.encode()) == 2
    assert (report.alarms, report.auth, report.where) == ((), False, "laptop")

    # A drill can compact the restored data first. That changes the hash, which covers the history.
    later = backup.drill(compact=5)
    assert later.content.revision == 6
    assert later.content.compacted == 5
    assert later.content.keys == 3
    assert later.content.hash != report.content.hash

    # The name and the peer URL that `running_etcd` gives its member.
    assert members(backup.snapshot) == {"n1": "http://127.0.0.1:1"}
    assert backup.leftovers() == []


def test_snapshot_with_invalid_pages_is_unrestorable(backup: Backup) -> None:
    body = b"\1" * 8192
    # A snapshot ends with its SHA-256. This one is right, so only the restore finds the damage.
    backup.snapshot.write_bytes(body + hashlib.sha256(body).digest())
    with pytest.raises(Unrestorable, match=r"saved\.db cannot be restored \(this computer\): \S+"):
        backup.drill()
    assert backup.leftovers() == []


def write_stub(folder: Path, name: str, text: str) -> None:
    folder.mkdir(exist_ok=True)
    (folder / name).write_text(f"#!/bin/sh\n{text}\n")
    (folder / name).chmod(0o755)


@only_newest_release
def test_full_disk_is_reported_as_no_room(
    backup: Backup, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stubs = tmp_path / "bin"
    monkeypatch.setenv("PATH", str(stubs), prepend=":")

    # `df` shows that the disk is too small: a header line, then 1024 KiB in the column of free space.
    write_stub(stubs, "df", "printf '%s\\n' head '/dev/vdb 1 1 1024 1% /'")
    with pytest.raises(NoRoom, match=r"has 1024 KiB free, \d+ KiB are needed to restore saved\.db"):
        backup.drill()

    # The disk fills up during the restore.
    (stubs / "df").unlink()
    write_stub(
        stubs,
        "etcdutl",
        '[ "$2" = restore ] || exit 0; '
        'mkdir data; echo "Error: write data/member/snap/db: no space left on device" >&2; exit 1',
    )
    with pytest.raises(NoRoom, match="no space left on device"):
        replace(backup, programs=stubs).drill()
    assert backup.leftovers() == []


@only_newest_release
@pytest.mark.parametrize("killed", ["etcdutl", "etcd"])
def test_killed_process_does_not_mark_the_snapshot_unrestorable(
    backup: Backup, tmp_path: Path, killed: str
) -> None:
    stubs = tmp_path / "bin"
    write_stub(stubs, killed, "kill -9 $$")
    for name in {"etcd", "etcdctl", "etcdutl"} - {killed}:
        (stubs / name).symlink_to(backup.programs / name)
    with pytest.raises(Failed, match="killed by signal 9") as caught:
        replace(backup, programs=stubs).drill()
    assert type(caught.value) is Failed  # and not its subclass Unrestorable
    assert backup.leftovers() == []


@pytest.mark.parametrize("version", FOR_TESTS)
def test_drill_reads_a_snapshot_with_auth_on_as_root(programs: Release, tmp_path: Path, version: str) -> None:
    with running_member(programs(version), tmp_path, version) as etcd:
        for words in ("put a 1", "user add root:x", "user grant-role root root", "auth enable"):
            assert etcd.etcdctl(*words.split())
        assert etcd.etcdctl("--user=root:x", "snapshot", "save", str(tmp_path / "saved.db"))
    report = drill_locally(programs(version), tmp_path / "saved.db", tmp_path / "drills")
    assert (report.auth, report.content.keys) == (True, 1)


def snapshot_after(release: Path, folder: Path, *commands: str) -> Path:
    """Save a new member's snapshot after these commands. `{lease}` is the shortest lease that etcd grants."""
    with running_etcd(release, folder / "data") as (process, client):
        assert wait_for_leader(process, client)

        def etcdctl(words: str) -> str:
            argv = [release / "etcdctl", f"--endpoints=http://{client}", *words.split()]
            return subprocess.run(argv, cwd=folder, check=True, capture_output=True, text=True).stdout

        lease = etcdctl("lease grant 2").split()[1]
        with subprocess.Popen(
            [release / "etcdctl", f"--endpoints=http://{client}", "lease", "keep-alive", lease],
            stdout=subprocess.DEVNULL,
        ) as renewing:
            try:
                for words in (*commands, "snapshot save saved.db"):
                    etcdctl(words.format(lease=lease))
            finally:
                renewing.kill()
    return folder / "saved.db"


SLOW_ETCDCTL = """{etcdctl} "$@" || exit
case "$*" in *"get etcdctl-remote --limit=1"*)
  while {etcdctl} $(echo "$*" | sed 's/get etcdctl-remote/get leader/') | grep -q leader; do sleep 0.1; done
esac"""
"""Returns from the drill's first request only when the key `leader` has expired."""


def slowed(release: Path, folder: Path) -> Path:
    """Return programs with which a drill is as slow as on a very busy computer."""
    write_stub(folder, "etcdctl", SLOW_ETCDCTL.format(etcdctl=release / "etcdctl"))
    for program in {"etcd", "etcdutl"} & {path.name for path in release.iterdir()}:
        (folder / program).symlink_to(release / program)
    return folder


LEASED = ("put a 1", "put leader n1 --lease={lease}")


@pytest.mark.parametrize("version", FOR_TESTS)
def test_a_lease_that_expires_in_a_slow_drill_changes_no_result(
    programs: Release, tmp_path: Path, version: str
) -> None:
    release = programs(version)
    snapshot = snapshot_after(release, tmp_path, *LEASED)
    content = drill_locally(slowed(release, tmp_path / "slow"), snapshot, tmp_path / "drills").content
    assert (content.revision, content.keys) == (3, 2)
    assert content == drill_locally(release, snapshot, tmp_path / "drills").content


def test_a_slow_drill_gives_no_verdict_if_an_expiry_hides_the_hash(programs: Release, tmp_path: Path) -> None:
    """etcd 3.4 cannot hash the revision of a compaction once there is a later one."""
    release = programs("3.4.23")
    snapshot = snapshot_after(release, tmp_path, *LEASED, "compact 3")
    with pytest.raises(Failed, match="the restored data changed before it was read") as caught:
        drill_locally(slowed(release, tmp_path / "slow"), snapshot, tmp_path / "drills")
    assert type(caught.value) is Failed  # and not its subclass Unrestorable


@pytest.mark.parametrize("version", FOR_TESTS)
@pytest.mark.parametrize(
    ("commands", "revision", "keys"),
    [((), 1, 0), (("put a 1", "put b 1", "del b", "compact 4 --physical"), 4, 1)],
    ids=["no write", "deletion compacted"],
)
def test_drill_finds_a_revision_that_no_key_has(
    programs: Release, tmp_path: Path, version: str, commands: tuple[str, ...], revision: int, keys: int
) -> None:
    release = programs(version)
    content = drill_locally(
        release, snapshot_after(release, tmp_path, *commands), tmp_path / "drills"
    ).content
    assert (content.revision, content.keys) == (revision, keys)


DRILL = """
import sys
from pathlib import Path
from etcdctl_remote.features.backups.trial_member import drill_locally
drill_locally(*map(Path, sys.argv[1:]))
"""


@pytest.fixture
def running_drill(backup: Backup, tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Yield another process that is in the middle of a test restore: its etcd runs, and its etcdctl hangs."""
    stubs = tmp_path / "bin"
    marker = tmp_path / "asked"
    write_stub(stubs, "etcdctl", f": >'{marker}'; exec sleep 120")
    for name in ("etcd", "etcdutl"):
        (stubs / name).symlink_to(backup.programs / name)
    words = [sys.executable, "-c", DRILL, str(stubs), str(backup.snapshot), str(backup.place)]
    with subprocess.Popen(words, stderr=subprocess.DEVNULL) as process:
        until(marker.exists)
        yield process
        process.kill()


@only_newest_release
def test_interrupted_drill_leaves_no_files_or_processes(
    backup: Backup, running_drill: subprocess.Popen[bytes]
) -> None:
    running_drill.send_signal(signal.SIGINT)
    running_drill.wait(PATIENCE)
    assert backup.leftovers() == []


@only_newest_release
def test_etcd_ends_with_a_killed_run_and_the_next_drill_removes_its_files(
    backup: Backup, running_drill: subprocess.Popen[bytes]
) -> None:
    (folder,) = backup.place.iterdir()
    assert backup.processes()

    running_drill.kill()
    running_drill.wait()
    until(lambda: not backup.processes(), "the end of the temporary etcd")
    assert folder.exists()

    assert backup.drill().content.keys == 3
    assert backup.leftovers() == []


def test_a_drill_needs_only_the_tools_of_posix(backup: Backup, tmp_path: Path, monkeypatch) -> None:
    """The PATH has only POSIX's tools, as on macOS. `refused_calls` lists the calls that went beyond POSIX."""
    tools = posix_tools(tmp_path / "posix")
    monkeypatch.setenv("PATH", str(tools))
    assert backup.drill(compact=5).content.keys == 3
    assert refused_calls(tools) == []


@only_newest_release
def test_the_laptop_drill_script_passes_on_this_computer(backup: Backup) -> None:
    """Both functions make their own checks, and raise if one fails."""
    laptop_drill.restore_snapshot(backup.programs)
    laptop_drill.kill_guarded_run()
