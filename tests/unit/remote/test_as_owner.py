"""In another user's directory, scripts run as that user, with no more rights. This needs two users, and so root.

The fixture `data` is a directory of etcd's user, played by `daemon`, inside a directory of root. A *closed* directory is
one that this user cannot pass: root's, with mode 0700. `run(script, a, b)` runs shell code as root, with $1 and $2.
"""

import os
import pwd
import shlex
import signal
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from tests.shells import runs, sh
from tests.unit.memory_folders import in_memory
from tests.waiting import PATIENCE, until

pytestmark = [
    runs(),
    pytest.mark.skipif(os.geteuid() != 0, reason="becomes another user, so it runs as root only"),
]

ETCD = pwd.getpwnam("daemon") if os.geteuid() == 0 else pwd.getpwuid(os.geteuid())
AS_OWNER = scripts.load("lib/as_owner")
HAND_OVER = scripts.load("lib/hand_over")
TAKE_AWAY = scripts.load("lib/take_away")


def as_owner(script: str) -> str:
    """A script that runs as the owner of $1."""
    return f'{AS_OWNER}as_owner "$1" sh -c {shlex.quote(script)} sh "$@"'


@pytest.fixture
def data(tmp_path: Path) -> Iterator[Path]:
    """Yield a directory that belongs to another user, inside one that belongs to root."""
    with in_memory(tmp_path) as place:
        place.chmod(0o755)
        (place / "data").mkdir(mode=0o700)
        os.chown(place / "data", ETCD.pw_uid, ETCD.pw_gid)
        yield place / "data"


def run(script: str, *values: object) -> subprocess.CompletedProcess[str]:
    words = sh(script, *values)
    return subprocess.run(words, capture_output=True, text=True, check=False, timeout=PATIENCE)


def test_command_runs_as_the_owner_of_the_directory(data: Path) -> None:
    assert run(as_owner("id -u; id -G"), data).stdout.split() == [str(ETCD.pw_uid), str(ETCD.pw_gid)]
    assert run(as_owner("id -u"), data.parent).stdout.split() == ["0"]
    assert run(as_owner("id -u"), data / "none").returncode == 1


def test_symlink_gives_no_access_to_files_of_root(data: Path) -> None:
    secret = data.parent / "secret"
    secret.write_text("root's")
    secret.chmod(0o600)
    (data / "link").symlink_to(secret)
    process = run(as_owner('cat "$1/link"; echo his >"$1/link"'), data)
    assert process.returncode > 0
    assert process.stdout == ""
    assert secret.read_text() == "root's"


def test_lock_descriptor_is_not_inherited_by_the_owners_command(data: Path) -> None:
    busy = data.parent / "busy"  # opened as descriptor 9, as the lock is
    script = f'{AS_OWNER}exec 9>>"$2"; as_owner "$1" ls /proc/self/fd; ls /proc/self/fd'
    # Each listing begins with descriptor 0.
    owners_descriptors, roots_descriptors = run(script, data, busy).stdout.split("0\n")[1:]
    assert "9" not in owners_descriptors.split()
    assert "9" in roots_descriptors.split()


def test_terminated_command_waits_for_the_owners_cleanup(data: Path) -> None:
    # The script creates `mine`, and runs until a signal comes. Its cleanup then creates `clearing`, waits until
    # the test creates `go`, and removes `mine`.
    clearing = """trap ': >"$1/clearing"; until [ -e "$1/go" ]; do sleep 0.05; done; rm "$1/mine"' EXIT
    trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE; : >"$1/mine"; while :; do sleep 0.1; done"""
    words = sh(as_owner(clearing), data)
    with subprocess.Popen(words, start_new_session=True) as process:
        until((data / "mine").exists)

        os.killpg(process.pid, signal.SIGTERM)
        until((data / "clearing").exists)

        # A second signal does not end the wait for the cleanup.
        os.killpg(process.pid, signal.SIGTERM)
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.2)

        (data / "go").touch()
        assert process.wait(PATIENCE) == 128 + signal.SIGTERM
    assert not (data / "mine").exists()


def test_terminating_the_outer_shell_ends_the_command(data: Path) -> None:
    """The outer shell is the process that an operator is told to end."""
    words = sh(as_owner("echo; exec sleep 600"), data)  # the empty line says that it has started
    with subprocess.Popen(words, stdout=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stdout.readline()
        process.terminate()
        assert process.wait(PATIENCE) == 128 + signal.SIGTERM


def test_command_runs_with_the_primary_group_of_the_owner(data: Path) -> None:
    os.chown(data, ETCD.pw_uid, 0)
    assert run(as_owner("id -g"), data).stdout == f"{ETCD.pw_gid}\n"
    os.chown(data, 54321, 54322)  # without an account, the directory's group is used
    assert run(as_owner("id -u; id -g"), data).stdout == "54321\n54322\n"


def test_root_directory_inside_a_user_directory_runs_as_that_user(data: Path) -> None:
    """The user could replace root's directory with a link to another one."""
    (data / "root").mkdir()
    (data / "link").symlink_to(data.parent)
    for name in ("root", "link"):
        assert run(as_owner("id -u"), data / name).stdout == f"{ETCD.pw_uid}\n"


def test_hand_over_changes_the_owner_without_following_symlinks(data: Path) -> None:
    for name in ("member/wal", "moved-aside.1", "backups"):
        (data / name).mkdir(parents=True)
    (data / "member/wal/0.wal").touch(0o600)
    (data / "member/link").symlink_to(data.parent / "secret")
    (data.parent / "secret").touch()

    # By default, only etcd's own entries change their owner.
    assert run(f'{HAND_OVER}hand_over "$1"', data).returncode == 0
    owners = {str(path.relative_to(data)): path.lstat().st_uid for path in data.rglob("*")}
    assert owners.pop("backups") == 0
    assert set(owners.values()) == {ETCD.pw_uid}

    # These patterns name all entries.
    assert run(f"{HAND_OVER}hand_over \"$1\" '* .[!.]*'", data).returncode == 0
    assert (data / "backups").stat().st_uid == ETCD.pw_uid
    assert (data.parent / "secret").stat().st_uid == 0

    assert run(f'{HAND_OVER}hand_over "$1"', data / "none").returncode == 0


@pytest.mark.parametrize("mounted", ["false", "true"])
def test_user_directory_is_given_to_root_before_removal(data: Path, mounted: str) -> None:
    (data / "member").mkdir()
    (data / "link").symlink_to(data.parent)
    # `take_away` calls `mountpoint` just before it removes anything. This fake prints the directory's mode and
    # owner at that moment, and answers `mounted`. A mount point is only emptied.
    print_rights = f"stat -c '%a %u' {shlex.quote(str(data))} >&2"
    script = f'{TAKE_AWAY}mountpoint() {{ {print_rights}; {mounted}; }}\ntake_away "$1"'

    assert run(script, data).stderr == "700 0\n"
    assert data.exists() == (mounted == "true")
    assert not data.exists() or not list(data.iterdir())
    assert data.parent.exists()

    # A directory that is root's already keeps its mode.
    data.mkdir(exist_ok=True)
    data.chmod(0o755)
    assert run(script, data).stderr == "755 0\n"


def write_as_data_owner(directory):
    """Have `as_data_owner` create the file `made` in the directory. Return the file's owner; None if that fails."""
    run(f"""{scripts.load("lib/as_data_owner")}as_data_owner "$1" ': >"$1/made"' "$1" """, directory)
    return (directory / "made").stat().st_uid if (directory / "made").exists() else None


def test_the_owner_works_on_its_data_below_a_closed_directory(data):
    data.parent.chmod(0o700)
    assert write_as_data_owner(data) == ETCD.pw_uid


def test_root_works_on_its_own_data_in_the_home_of_a_user(data):
    (data / "volume").mkdir(mode=0o755)
    assert write_as_data_owner(data / "volume") == 0


def test_root_neither_follows_the_link_of_a_user_nor_works_among_that_users_files(data):
    (data.parent / "roots").mkdir(mode=0o755)
    (data / "link").symlink_to(data.parent / "roots")
    assert write_as_data_owner(data / "link") is None
    (data / "volume/member").mkdir(parents=True)
    os.chown(data / "volume/member", ETCD.pw_uid, ETCD.pw_gid)
    assert write_as_data_owner(data / "volume") is None


def share_with_group(data):
    """Make the directory root's, and writable by a group that etcd's user does not have on the host."""
    (data / "member").mkdir()
    os.chown(data / "member", ETCD.pw_uid, 0)
    os.chown(data, 0, 4321)
    data.chmod(0o775)
    data.parent.chmod(0o700)


def test_etcds_user_works_in_a_directory_of_root_that_its_group_can_write(data):
    share_with_group(data)
    assert write_as_data_owner(data) == ETCD.pw_uid
    (data.parent / "link").symlink_to(data)
    (data / "made").unlink()
    assert write_as_data_owner(data.parent / "link") is None


def prepare_restore(data, tool):
    """Run the first script of a restore, with the command `tool` in the place of etcdutl."""
    no_wal_directory = ""
    snapshot_size = margin = 0
    return run(
        scripts.load("restore/prepare"), data, no_wal_directory, ETCD.pw_uid, snapshot_size, margin, *tool
    )


def test_restore_in_an_empty_group_writable_directory_runs_as_the_named_user(data):
    share_with_group(data)
    (data / "member").rmdir()
    # The script holds the data directory open as descriptor 6.
    tool = ("sh", "-c", ": >/proc/self/fd/6/made")
    prepare_restore(data, tool)
    assert (data / "made").stat().st_uid == ETCD.pw_uid


def test_restore_below_a_closed_directory_works_with_gnu_mv_and_else_says_why_not(data):
    data.parent.chmod(0o700)
    # Like etcdutl, the tool makes `member` in the directory that `--data-dir` names.
    tool = ("sh", "-c", 'mkdir -p "${1#--data-dir=}/member"')
    process = prepare_restore(data, tool)
    if "GNU" in run("mv --version").stdout:
        assert (data / "etcdctl-remote.restored/member").is_dir(), process
    else:
        assert f"this mv needs the owner of {data} to pass" in process.stderr
        assert (process.returncode, list(data.iterdir())) == (1, [])


def test_free_space_is_read_below_a_closed_directory(data):
    (data / "member/snap").mkdir(parents=True)
    os.chown(data / "member", ETCD.pw_uid, ETCD.pw_gid)
    data.parent.chmod(0o700)
    assert int(run(scripts.load("upkeep/data/defrag_room"), data).stdout) > 0


@runs("attach/copy_data", "attach/copy_data.owner")
def test_a_copy_replaces_only_that_of_the_same_log_and_holds_only_what_the_owner_can_read(data):
    def copy():
        """Pack the data into a tar in `copies`, and return the exit code."""
        return run(scripts.load("attach/copy_data"), data, data / "wal", copies).returncode

    copies = data.parent / "copies"
    (data / "wal").mkdir()

    # The second copy of the same log replaces the first.
    assert (copy(), copy()) == (0, 0)
    (first,) = copies.glob("*.tar")

    # A new log gets a copy of its own.
    (data / "wal").rename(data / "moved-aside.1")
    (data / "wal").mkdir()
    assert copy() == 0

    (data / "secret").touch(mode=0o600)  # root's, so the owner cannot read it
    assert copy() == 1

    # The failed copy has left no file, not even a temporary `*.new`.
    (second,) = {*copies.glob("*.tar"), *copies.glob("*.new")} - {first}
    with tarfile.open(first) as old, tarfile.open(second) as new:
        assert (old.getnames(), sorted(new.getnames())) == ([".", "./wal"], [".", "./moved-aside.1", "./wal"])
    assert second.stat().st_mode & 0o777 == 0o600


@runs("attach/copy_room", "attach/copy_room.owner")
# `times` the size of the data must be free. Exit 28 means that there is no room.
@pytest.mark.parametrize(("times", "code"), [(2, 0), (10**12, 28)])
def test_a_copy_needs_room_before_its_directory_exists(data, times, code):
    (data / "db").write_bytes(b"x" * 8192)
    assert run(scripts.load("attach/copy_room"), data, data.parent / "copies", times).returncode == code


@runs("files/remove.owner")
def test_prepared_data_is_removed_below_a_closed_directory(data):
    (data / "prepared").mkdir()
    os.chown(data / "prepared", ETCD.pw_uid, ETCD.pw_gid)
    data.parent.chmod(0o700)
    # The arguments: no directory of certificates, and up to `--` the paths to remove.
    assert run(scripts.load("files/remove"), "", data / "prepared", "--").returncode == 0
    assert list(data.iterdir()) == []
