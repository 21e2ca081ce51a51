"""No script goes around `lib/durable.sh`, and the check with strace notices what a power cut would lose.

That library syncs each change to the disk. The first tests search the scripts' text for writes that do not use it.
"""

import re
import subprocess
from itertools import pairwise

import pytest

from etcdctl_remote import scripts
from tests import sync_order
from tests.host_scripts import TEXTS, code
from tests.shells import runs, sh

NAMES = sorted(TEXTS)
# Scripts that need no sync, because nothing that they write has to survive a power cut.
NOTHING_TO_KEEP = {
    # They work below /run.
    *sync_order.TRIALS,
    "attach/trial_etcd",
    "backups/snapshot",
    "install/trial_etcd",
    "lib/lock_files",
    "lock/beside",
    "lock/hold",
    "lock/under",
    "upkeep/reboot/run",
    "systemd/lint",
    # They work on temporary files, which a later run makes again.
    "attach/join.owner",
    "backups/drill",
    "files/upload",
    "backups/lib/drill",
    "lib/lint",
    "lib/piped",
    "backups/lib/replay",
    "lib/temporary_etcd",
    "lib/temporary_root",
    "preflight/fsync.owner",
    "patroni/edit.owner",
    "backups/restore/revive.owner",
    "backups/salvage/replay",
    "backups/salvage/send_files.owner",
}
STAGING = {
    "lib/write": ['mkdir -- "$@"', "tar -xmpf - -C / --no-same-owner || {", 'chown -h -- "$owner" "$@"']
}
"""Lines that fill several temporary directories at once, so that `$new` cannot name them."""
# Programs that write. The lookaheads except `mktemp -u`, which only prints a name, and a tar to standard output.
PROGRAMS = (
    "mv|cp|ln|rm|rmdir|unlink|mkdir|mktemp(?! -u)|install|touch|tee|truncate|tar(?! -cSf - )"
    "|chown|chgrp|chmod|restorecon --"
)
WRITES = re.compile(
    # Such a program as a word of its own, `find -delete` or `dd of=`;
    rf"(?<![\w$/.-])({PROGRAMS}|systemctl (enable|disable|mask|unmask)|sed -i) | -delete| of="
    # or a redirection with `>` or `>>` to a file outside /dev and /proc.
    r"|(?<![<\\])>>? ?(?!/dev/|/proc/)[\"$/a-z]"
)


def code_lines(name):
    return [line.strip() for line in code(name).splitlines()]


def unsynced_writes(lines):
    """Find lines that write, unless they prepare `$new` or a sync follows at once."""
    writes = []
    for line, next_line in pairwise([*lines, ""]):
        command = re.sub(r'echo "[^"]*"', "", line)  # a message is not a command
        # Scripts call their temporary file `$new`. `mv a "$new"` only prepares it, but `mv "$new" a` is a real write.
        moves_elsewhere = re.search(r'\bmv (?!.* "\$new[^"]*"( &&|$))', command)
        prepares = '"$new' in command and not moves_elsewhere
        is_synced = re.search(r"\bsync_(paths|parents|tree) ", f"{command}\n{next_line}")
        if WRITES.search(command) and not prepares and not is_synced:
            writes.append(line)
    return writes


def test_no_script_writes_around_the_library():
    writes = {name: unsynced_writes(code_lines(name)) for name in NAMES if name != "lib/durable"}
    assert {name: lines for name, lines in writes.items() if lines and name not in NOTHING_TO_KEEP} == STAGING
    # No script is excused without need.
    assert {name for name in NOTHING_TO_KEEP - set(sync_order.TRIALS) if not writes[name]} == set()


@pytest.mark.parametrize(
    "line", ['mv -T "$new" "$1"', 'echo "a" >"$6"', 'as_owner "$1" rm "$2"', "systemctl enable a"]
)
def test_a_write_around_the_library_is_found(line):
    assert unsynced_writes([line]) == [line]


def test_only_the_library_calls_sync():
    calling = [name for name in NAMES if re.search(r"(?<![\w=-])sync\b", "\n".join(code_lines(name)))]
    assert calling == ["lib/durable"]


def test_a_library_is_sent_once_however_often_it_is_included():
    assert scripts.load("clients/write").count("sync_paths()") == 1


@pytest.mark.parametrize(
    ("commands", "fault"),
    [
        ("echo >a.new; mv a.new a; sync -d a .", "a.new is not synced before it becomes a"),
        ("echo >a.new; sync -d a.new; mv a.new a", "a is not synced before the script ends"),
        ("rm old; ln -s a link; sync -d .", "old is not synced before link changes"),
        ("chmod 600 old; sync -d .", "old is not synced before the script ends"),
        ("mkdir a; ./systemctl start etcd; sync -d .", "a is not synced before systemctl runs"),
        ("sync -f /proc", "a whole file system is synced"),
    ],
)
def test_strace_shows_a_sync_that_is_missing_or_late(tmp_path, commands, fault):
    (tmp_path / "old").touch()
    (tmp_path / "systemctl").symlink_to("/bin/true")
    trace = tmp_path / "trace"
    subprocess.run(
        sync_order.with_strace(["sh", "-c", commands], trace), cwd=tmp_path, capture_output=True, check=True
    )
    assert sync_order.find_faults(trace)[0].replace(f"{tmp_path}/", "") == fault


@runs("files/durable.owner")
@pytest.mark.parametrize(
    ("version", "flags"), [("(GNU coreutils) 9.1", "--"), ("(uutils coreutils) 0.2", "-d --")]
)
def test_each_kind_of_sync_gets_the_flags_for_a_single_file(host, tmp_path, version, flags):
    host.add("sync", f"echo 'sync {version}'")
    assert host.run("files/durable.owner", "sync_paths", tmp_path).code == 0
    assert host.calls == ["sync --version", f"sync {flags} {tmp_path}"]


@runs()
def test_a_failed_sync_fails_the_write_and_keeps_the_old_content(host, tmp_path):
    host.add("sync", "exit 1")
    (tmp_path / "file").write_text("old")
    assert host.run("files/durable.owner", "durable_write", tmp_path / "file", "new").code == 1
    assert {path.name: path.read_text() for path in tmp_path.iterdir() if path.is_file()} == {"file": "old"}


@runs()
def test_the_identity_changes_without_room_for_a_second_file(tmp_path):
    (tmp_path / "identity").write_text("old")
    # Writing the temporary file fails as on a full disk. The marker `member` becomes a link to the identity.
    (tmp_path / ".etcdctl-remote.new").symlink_to("/dev/full")
    command = sh(
        scripts.load("lib/mark") + 'mark_member "$@"', tmp_path / "member", tmp_path / "identity", "new\n"
    )
    subprocess.run(command, capture_output=True, check=True)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {
        "member": "new\n",
        "identity": "new\n",
    }
