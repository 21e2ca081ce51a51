"""The result of a test restore (a drill), from canned output or from the real script with fake etcd programs.

A `CannedHost` gives fixed answers, and a `LocalHost` runs the scripts on this machine. Both record their commands in
`asked`. The mark `runs` names the scripts that a test executes.
"""

import shlex
import shutil
import signal
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.backups.stored.manifest import Content
from etcdctl_remote.features.backups.trial_member import (
    EXIT_UNRESTORABLE,
    NO_ROOM,
    ROOM,
    DrillResult,
    NoRoom,
    Unrestorable,
    drill_on_node,
    read_content_at,
)
from etcdctl_remote.plan.steps.restore import MARGIN
from tests.shells import runs, sh
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result

pytestmark = runs()

# etcdctl's output of `endpoint hashkv` and of `get`. `%d` is the revision.
HASH = '[{"Endpoint":"x","HashKV":{"header":{"revision":%d},"hash":7,"compact_revision":3}}]\n'
KEYS = '{"header":{"revision":%d},"kvs":[{"key":"YQ=="}],"more":true,"count":5}\n'


def canned_drill(tmp_path: Path, text: str = "", errors: str = "", exit: int = 0) -> DrillResult:
    """Run a test restore on a node whose script gives this output and exit code."""
    (tmp_path / "x.db").touch()
    host: Any = CannedHost("n1", {"run a test restore": command_result(text, errors, exit)})
    return drill_on_node(host, "/opt/etcd/v3.6.14", tmp_path / "x.db")


def test_drill_reports_content_at_the_revision_of_the_snapshot(tmp_path: Path) -> None:
    """Leases also expire in the copy, so its revision may have risen by the time that its keys are counted."""
    drill = canned_drill(tmp_path, "6\n" + HASH % 6 + KEYS % 9 + "2\n")  # line 1: the snapshot's revision
    assert drill.canary_keys == 2
    assert drill.content == Content(revision=6, compacted=3, keys=5, hash=7)
    assert drill.alarms == ()
    assert drill.auth is False
    assert drill.where == "n1"


MALFORMED = (
    # Nothing, an incomplete answer, a negative revision, or a wrong JSON type.
    "", "\n", "[]\n", HASH % 6, HASH % 6 + "{}\n", HASH % 6 + KEYS % -6, HASH % 6 + "null\n", "[]\n" + KEYS % 6,
    # A count that is no number, a negative hash, and endless nesting.
    HASH % 6 + (KEYS % 6).replace(":5}", ':"many"}'), (HASH % 6).replace(":7,", ":-7,") + KEYS % 6, "[" * 99999,
    # A hash beyond 32 bits.
    (HASH % 6).replace(":7,", ":4294967296,") + KEYS % 6,
)  # fmt: skip
"""Answers that do not describe a snapshot's content."""


@pytest.mark.parametrize("text", MALFORMED, ids=range(len(MALFORMED)))
def test_malformed_etcd_response_is_a_failure(tmp_path: Path, text: str) -> None:
    host: Any = CannedHost("n1", {"count the keys": command_result(text)})
    with pytest.raises(Failed, match=r"n1: unexpected output from `etcdctl (endpoint hashkv|get)`: "):
        read_content_at(host, ("etcdctl",), revision=6, hashed=True)
    for revision_line in ("6\n", "", "six\n", "-1\n"):
        with pytest.raises(Failed, match="n1: unexpected response from etcd when counting its keys: "):
            canned_drill(tmp_path, revision_line + text + "0\n")


def test_drill_reports_alarms_and_enabled_auth(tmp_path: Path) -> None:
    alarms_and_auth = "memberID:1 alarm:NOSPACE \nmemberID:2 alarm:CORRUPT \nAuthentication Status: true\n"
    drill = canned_drill(tmp_path, "6\n" + HASH % 6 + KEYS % 6 + "0\n" + alarms_and_auth)
    assert drill.alarms == ("memberID:1 alarm:NOSPACE ", "memberID:2 alarm:CORRUPT ")
    assert drill.auth


def stub(folder: Path, name: str, text: str) -> None:
    """Create a fake program."""
    folder.mkdir(exist_ok=True)
    (folder / name).write_text(f"#!/bin/sh\n{text}\n")
    (folder / name).chmod(0o755)


def run_drill_script(tmp_path: Path) -> DrillResult:
    """Run the script with `bin` first in PATH."""
    (tmp_path / "x.db").write_text("a snapshot")
    places = {Layout.OWN: str(tmp_path / "drills")}
    host: Any = LocalHost(
        "n1", path=f"{tmp_path}/bin:{LocalHost.path}", rename=lambda arg: places.get(arg, arg)
    )
    return drill_on_node(host, str(tmp_path / "bin"), tmp_path / "x.db")


@pytest.mark.slow
@runs("backups/drill")
def test_concurrent_drills_do_not_remove_each_others_folders(tmp_path: Path) -> None:
    stub(tmp_path / "bin", "etcdutl", 'echo "Error: no snapshot" >&2; exit 1')
    with pytest.raises(Unrestorable):
        run_drill_script(tmp_path)

    # Record the script and its arguments, so that a second drill can be started from a shell.
    recorder: Any = CannedHost("n1")
    with suppress(Failed):
        drill_on_node(recorder, str(tmp_path / "bin"), tmp_path / "x.db")
    (tmp_path / "drill").write_text(recorder.asked[0].script)
    # Keep the first four arguments, and replace the last two, which are the folders.
    words = shlex.join([*recorder.asked[0].args[:4], str(tmp_path / "drills"), ""])

    # After each call of the programs below, a second drill runs and cleans up. AGAIN prevents a third.
    again = f'[ -n "$AGAIN" ] || AGAIN=1 sh {tmp_path}/drill {words} </dev/null >>{tmp_path}/others 2>&1'
    for name in ("mkdir", "mktemp", "flock", "mv"):
        stub(tmp_path / "bin", name, f'{shutil.which(name)} "$@" || exit\n{again}\nexit 0')

    with pytest.raises(Unrestorable, match="no snapshot"):
        run_drill_script(tmp_path)
    # Every second drill got as far as the fake etcdutl too, so none has lost its folder.
    assert set((tmp_path / "others").read_text().splitlines()) == {"Error: no snapshot"}
    assert list((tmp_path / "drills").iterdir()) == []


@pytest.mark.parametrize(
    "text",
    [
        'echo "Error: open data: permission denied" >&2; exit 1',
        'echo "Error: open data: too many open files" >&2; exit 1',
        "exit 127",
        "rm said; exit 1",  # `said` is the file in which the script collects the error
    ],
)
def test_system_failure_does_not_mark_the_snapshot_unrestorable(tmp_path: Path, text: str) -> None:
    stub(tmp_path / "bin", "etcdutl", text)
    with pytest.raises(Failed) as caught:
        run_drill_script(tmp_path)
    assert type(caught.value) is Failed


def test_damaged_pages_end_a_restore_that_would_never_end(tmp_path: Path) -> None:
    pid_file = tmp_path / "restoring"
    stub(
        tmp_path / "bin",
        "etcdutl",
        f"""[ "$2" = status ] || {{ echo $$ >{pid_file}; exec sleep 600; }}
        until [ -s {pid_file} ]; do sleep 0.01; done
        echo "Error: page 7 is its own child" >&2; exit 1""",
    )
    with pytest.raises(Unrestorable, match="page 7 is its own child"):
        run_drill_script(tmp_path)
    assert not Path("/proc", pid_file.read_text().strip()).exists()
    assert list((tmp_path / "drills").iterdir()) == []


@pytest.mark.parametrize(
    ("ending", "kind", "message"),
    [
        ('echo "Error: expected sha256" >&2; exit 1', Unrestorable, "expected sha256"),
        ('echo "Error: no space left on device" >&2; exit 1', NoRoom, "no space left"),
        ("kill -9 $$", Failed, "restored: the restore was killed by signal 9"),
    ],
)
def test_sound_pages_do_not_hide_a_failed_restore(tmp_path: Path, ending, kind, message) -> None:
    stub(tmp_path / "bin", "etcdutl", f'[ "$2" != status ] || exit 0\n{ending}')
    with pytest.raises(Failed, match=message) as caught:
        run_drill_script(tmp_path)
    assert type(caught.value) is kind


def test_drill_on_a_node_reserves_disk_space_for_the_member(tmp_path: Path) -> None:
    """The member may use the same disk, and etcd exits if it has no room for its next log segment."""
    (tmp_path / "x.db").touch()
    host: Any = CannedHost("n1", {"run a test restore": command_result("6\n" + HASH % 6 + KEYS % 6 + "0\n")})
    drill_on_node(host, "/opt/etcd/v3.6.14", tmp_path / "x.db")
    assert int(host.asked[0].args[2]) == ROOM + MARGIN  # the bytes that must be free; the snapshot is empty


@pytest.mark.parametrize(
    "why",
    [
        "fatal error: fault",
        "panic: freepages: failed to get all reachable pages",
        "2026-12-20 18:59:28.582254 C | etcdmain: walpb: crc mismatch",
    ],
)
def test_fatal_line_is_picked_from_the_etcd_log(tmp_path: Path, why: str) -> None:
    stack = "".join(f"bbolt@v1.4.3/db.go:{at} +0x26 fp=0x1\n" for at in range(9))
    before = "2026-12-20 18:59:28.581000 I | embed: snapshot count = 100000\n"
    (tmp_path / "log").write_text(f"{before}{why}\n{stack}")
    # Call the script's function that prints, from the file `log`, why etcd exited.
    process = subprocess.run(
        sh(scripts.load("lib/etcd_log") + "exit_reason"), cwd=tmp_path, capture_output=True, check=True
    )
    assert process.stdout.decode() == f"{why}\n"


def test_missing_etcd_log_prints_no_error(tmp_path: Path) -> None:
    # This function searches the file `log` for a rejected certificate.
    process = subprocess.run(
        sh(scripts.load("lib/etcd_log") + "rejection"), cwd=tmp_path, capture_output=True, check=False
    )
    assert process.returncode > 0
    assert process.stderr == b""


@runs("etcdctl/hash")
def test_hashkv_gets_a_ten_minute_timeout(tmp_path: Path) -> None:
    """Hashing 860 MB of small values took 12 s, and etcdctl's default timeout is 5 s."""
    # A fake etcdctl, whose `hashkv` succeeds only with the long timeout.
    tool = tmp_path / "etcdctl"
    tool.write_text(
        f"""#!/bin/sh
case "$*" in
  *--command-timeout=600s*hashkv*) echo '{(HASH % 6).strip()}' ;;
  *hashkv*) echo "context deadline exceeded" >&2; exit 1 ;;
  *) echo '{(KEYS % 6).strip()}' ;;
esac
"""
    )
    tool.chmod(0o755)
    host: Any = LocalHost("n1")
    assert read_content_at(host, (str(tool),), revision=6, hashed=True).hash == 7
    assert host.asked[0].timeout > 600


@pytest.mark.parametrize(
    ("code", "kind"), [(EXIT_UNRESTORABLE, Unrestorable), (NO_ROOM, NoRoom), (1, Failed)]
)
def test_exit_code_of_the_drill_selects_the_error_type(tmp_path: Path, code: int, kind: type[Failed]) -> None:
    with pytest.raises(Failed, match=r"n1.*x\.db|x\.db.*n1") as caught:
        canned_drill(tmp_path, errors="Error: so it is\n", exit=code)
    assert type(caught.value) is kind
    assert "so it is" in caught.value.message


@runs("backups/local_drill", "backups/replay")
def test_the_scripts_for_this_computer_pass_on_the_tools_error(tmp_path: Path) -> None:
    stub(tmp_path / "bin", "etcdutl", 'echo "Error: no snapshot" >&2; exit 1')
    for name, values, code in (
        # The values: the argument of `lib/temporary_root.sh`, the bytes needed, the revision to compact to, the snapshot.
        ("backups/local_drill", ("a,b", 0, 0, "x.db"), EXIT_UNRESTORABLE),
        ("backups/replay", (), 1),
    ):
        words = sh(scripts.load(name), tmp_path / "bin", *values)
        process = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert (process.returncode, process.stderr) == (code, "Error: no snapshot\n")


@runs("local/guard")
def test_the_guard_kills_its_group_once_its_input_ends() -> None:
    """The guard is a background process that ends a local drill if our program dies. `sleep` stands for etcd."""
    pipe = subprocess.PIPE
    with subprocess.Popen(sh(scripts.load("local/guard")), stdin=pipe, process_group=0) as guard:
        guard.wait()  # the script ends at once, and leaves its guard in the group
        with subprocess.Popen(["sleep", "60"], process_group=guard.pid) as member:
            assert member.poll() is None
            guard.stdin.close()
            assert member.wait() == -signal.SIGKILL
