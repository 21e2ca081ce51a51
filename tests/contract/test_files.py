"""Files arrive whole or not at all, with their final owner and mode, whatever their names.

The host is an sshd on this machine, so the tests see its files directly. `files.write` sends many small files in one
command, whose standard input is the *payload*. `files.upload` sends one large file.
"""

import functools
import grp
import hashlib
import os
import pwd
import signal
import stat
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.spec import DirSpec, FileSpec, LinkSpec
from etcdctl_remote.errors import CommandFailed, ConnectionLost, UsageError
from etcdctl_remote.remote import files
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.ssh_host import SshHost
from etcdctl_remote.values.secret import Secret
from tests.waiting import PATIENCE, until

from .sshd import Sshd

needs_root = pytest.mark.skipif(os.getuid() != 0, reason="changes owners, so it runs as root only")
EVERY_BYTE = bytes(range(256)) * 33
SHELL_SYNTAX = "a 'q' \"d\" $HOME `id` \\ !x *;é -n"
"""A name that any shell would change if it read it."""

pytestmark = needs_root


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def temporary_files(folder: Path) -> list[str]:
    """List the temporary files. Unlike `rglob`, `os.walk` skips a folder that a script removes meanwhile."""
    paths = [Path(parent, name) for parent, folders, names in os.walk(folder) for name in (*folders, *names)]
    return [str(path) for path in paths if ".etcdctl-remote." in path.name or ".part-" in path.name]


def cut_while_writing(server: Sshd, folder: Path) -> None:
    """Cut the connection once the script has a temporary file. Before that, an empty folder would not prove its cleaning."""
    until(lambda: temporary_files(folder), "the script made no temporary file")
    server.signal_sessions(signal.SIGKILL)


def await_cleaning(folder: Path) -> None:
    """Wait until a script whose connection was cut has removed its temporary files."""
    until(lambda: not temporary_files(folder), lambda: temporary_files(folder))


def sha256_of(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


def test_many_files_dirs_and_links_in_one_round_trip(host: SshHost, tmp_path: Path) -> None:
    root = tmp_path / "node"
    began = time.time()
    files.write(
        host,
        files=[
            FileSpec(f"{root}/pki/key", Secret(EVERY_BYTE), 0o640, owner="root", group="daemon"),
            FileSpec(f"{root}/pki/empty", b"", 0o444, owner="nobody", group="daemon"),
            FileSpec(f"{root}/unit", b"[Unit]\n"),
        ],
        dirs=[DirSpec(str(root), 0o755), DirSpec(f"{root}/pki", 0o750, owner="root", group="daemon")],
        links=[LinkSpec(f"{root}/current", "pki"), LinkSpec(f"{root}/dangling", "/no/where")],
    )

    key = root / "pki/key"
    empty = root / "pki/empty"
    assert key.read_bytes() == EVERY_BYTE
    assert (mode(key), mode(empty), mode(root / "unit")) == (0o640, 0o444, 0o644)
    assert (mode(root), mode(root / "pki")) == (0o755, 0o750)
    assert key.stat().st_gid == (root / "pki").stat().st_gid == grp.getgrnam("daemon").gr_gid
    assert empty.stat().st_uid == pwd.getpwnam("nobody").pw_uid
    assert (root / "current").readlink() == Path("pki")
    assert (root / "dangling").readlink() == Path("/no/where")
    assert began - 1 < (root / "unit").stat().st_mtime <= time.time()
    assert temporary_files(root) == []


def test_paths_with_special_characters_are_written_literally(host: SshHost, tmp_path: Path) -> None:
    for name in (SHELL_SYNTAX, "-rf", "two\nlines", "end\n", " "):
        place = f"{tmp_path}/{name}"
        files.write(
            host, [FileSpec(f"{place}/{name}", b"x")], [DirSpec(place, 0o700)], [LinkSpec(f"{place}/l", name)]
        )
        assert Path(f"{place}/{name}").read_bytes() == b"x"
        assert os.readlink(f"{place}/l") == name  # noqa: PTH115 (Path would change odd targets)


@pytest.mark.parametrize("path", ["relative", "/ends/", "/nul\0"])
def test_invalid_paths_are_refused(host: SshHost, path: str) -> None:
    with pytest.raises(UsageError):
        files.write(host, [FileSpec(path, b"x")])


def test_existing_entries_are_replaced_not_followed(host: SshHost, tmp_path: Path) -> None:
    target = tmp_path / "target"
    target.mkdir()
    (tmp_path / "kept").write_text("kept")
    (tmp_path / "current").symlink_to("target")
    (tmp_path / "file").symlink_to("kept")
    files.write(
        host, [FileSpec(f"{tmp_path}/file", b"new")], links=[LinkSpec(f"{tmp_path}/current", "other")]
    )
    assert (tmp_path / "current").readlink() == Path("other")
    assert list(target.iterdir()) == []
    assert (tmp_path / "kept").read_text() == "kept"
    assert (tmp_path / "file").read_bytes() == b"new"
    assert not (tmp_path / "file").is_symlink()


def test_file_or_link_over_a_directory_fails(host: SshHost, tmp_path: Path) -> None:
    (tmp_path / "dir").mkdir()
    with pytest.raises(CommandFailed):
        files.write(host, [FileSpec(f"{tmp_path}/dir", b"x")])
    with pytest.raises(CommandFailed):
        files.write(host, links=[LinkSpec(f"{tmp_path}/dir", "x")])
    assert list((tmp_path / "dir").iterdir()) == []
    assert temporary_files(tmp_path) == []


def test_unknown_owner_fails_before_the_old_file_is_touched(host: SshHost, tmp_path: Path) -> None:
    """An unknown user must never be replaced with root silently."""
    old = tmp_path / "old"
    old.write_text("old")
    with pytest.raises(CommandFailed, match="no-such-user"):
        files.write(host, [FileSpec(str(old), b"new", owner="no-such-user")])
    assert old.read_text() == "old"
    assert temporary_files(tmp_path) == []


def test_key_is_never_readable_by_others(host: SshHost, tmp_path: Path) -> None:
    rights_of_others: set[int] = set()
    stop = threading.Event()

    def watch() -> None:
        while not stop.is_set():
            with suppress(OSError):  # a temporary directory may vanish during the listing
                rights_of_others.update(mode(path) & 0o007 for path in tmp_path.rglob("key*"))

    watcher = threading.Thread(target=watch)
    watcher.start()
    for _ in range(15):
        files.write(
            host,
            [FileSpec(f"{tmp_path}/key", Secret(os.urandom(200_000)), 0o640, owner="root", group="daemon")],
        )
    stop.set()
    watcher.join()
    assert rights_of_others == {0}


def test_secret_is_in_no_argument(host: SshHost, tmp_path: Path) -> None:
    """Contents go over standard input: no process and no error shows them."""
    command, payload = files.build_write_command(
        [FileSpec(f"{tmp_path}/key", Secret(b"hunter2"))], dirs=[], links=[], nonce="0"
    )
    assert b"hunter2" in payload
    assert "hunter2" not in repr(command)


def test_interrupted_write_leaves_the_old_file(server: Sshd, host: SshHost, tmp_path: Path) -> None:
    old = tmp_path / "old"
    old.write_text("old")
    command, payload = files.build_write_command(
        [FileSpec(str(old), b"n" * 5_000_000)], dirs=[], links=[], nonce="77"
    )
    # Start the script with half of its payload, so that it waits for the rest when the connection is cut.
    held = host.hold(
        Command("echo started; " + command.script, command.args, about=command.about, timeout=PATIENCE),
        payload[: len(payload) // 2],
    )
    assert held.first_line == "started"
    cut_while_writing(server, tmp_path)
    await_cleaning(tmp_path)
    assert old.read_text() == "old"
    assert temporary_files(tmp_path) == []


def test_truncated_write_is_noticed(host: SshHost, tmp_path: Path) -> None:
    old = tmp_path / "old"
    old.write_text("old")
    command, payload = files.build_write_command(
        [FileSpec(str(old), b"n" * 5000)], dirs=[], links=[], nonce="78"
    )
    truncated = payload[:4000]
    altered = payload.replace(b"nnnn", b"mmmm", 1)
    for wrong in (truncated, altered):
        result = host.run(command, wrong, check=False)
        assert result.exit == files.BAD_SUM
    assert old.read_text() == "old"
    assert temporary_files(tmp_path) == []


def test_upload_is_verified_and_replaces_atomically(host: SshHost, tmp_path: Path) -> None:
    local = tmp_path / "local"
    remote = tmp_path / "opt" / SHELL_SYNTAX / "release"
    local.write_bytes(os.urandom(3_000_001))
    sizes: list[int] = []
    for _ in range(2):
        files.upload(host, local, str(remote), sha256_of(local), sent=sizes.append)
    assert remote.read_bytes() == local.read_bytes()
    assert mode(remote) == 0o644
    assert sum(sizes) == 2 * 3_000_001  # two uploads
    assert temporary_files(tmp_path) == []


def test_upload_with_a_wrong_sum_leaves_the_old_file(host: SshHost, tmp_path: Path) -> None:
    local = tmp_path / "local"
    remote = tmp_path / "remote"
    local.write_bytes(b"new" * 100_000)
    remote.write_text("old")
    with pytest.raises(CommandFailed, match="arrived with a wrong checksum") as caught:
        files.upload(host, local, str(remote), sha256="0" * 64)
    assert "run the task again" in caught.value.hint
    assert remote.read_text() == "old"
    assert temporary_files(tmp_path) == []


def test_interrupted_upload_leaves_the_old_file(server: Sshd, host: SshHost, tmp_path: Path) -> None:
    local = tmp_path / "local"
    remote = tmp_path / "remote"
    with local.open("wb") as file:
        file.truncate(400_000_000)
    remote.write_text("old")
    any_checksum = "0" * 64
    cut_once = functools.cache(lambda: cut_while_writing(server, tmp_path))

    with pytest.raises(ConnectionLost):
        files.upload(host, local, str(remote), any_checksum, sent=lambda size: cut_once())
    await_cleaning(tmp_path)
    assert remote.read_text() == "old"
    assert temporary_files(tmp_path) == []


def test_full_disk_is_named(host: SshHost, tmp_path: Path) -> None:
    small = tmp_path / "small"
    small.mkdir()
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", str(small)], capture_output=True, text=True
    )
    if mounted.returncode:
        pytest.skip(f"this machine does not allow mounts: {mounted.stderr.strip()}")
    try:
        local = tmp_path / "local"
        local.write_bytes(os.urandom(3_000_000))
        too_big = [FileSpec(f"{small}/file", local.read_bytes())]
        message = rf"{small} has \d+ KiB free, \d+ KiB are needed"
        with pytest.raises(CommandFailed, match=message) as caught:
            files.upload(host, local, f"{small}/release", sha256_of(local))
        assert caught.value.exit_status == files.NO_SPACE
        assert "free some space" in caught.value.hint
        with pytest.raises(CommandFailed, match=message):
            files.write(host, too_big)
        assert list(small.iterdir()) == []
    finally:
        subprocess.run(["umount", str(small)], check=True)


# A program that uploads a file, and prints by how many KiB its peak memory has grown meanwhile.
MEASURE_UPLOAD = """
import resource, sys
from pathlib import Path
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from etcdctl_remote.remote import files
from etcdctl_remote.remote.fleet import Fleet
user, port, key, known, local, remote, digest = sys.argv[1:]
ssh = SshSpec(user=user, port=int(port), key=Path(key), known_hosts=Path(known))
cluster = ClusterSpec("demo", Version(3, 6, 14), (NodeSpec("n1", "127.0.0.1", ssh=ssh),), Path("x"))
fleet, _ = Fleet.connect(cluster)
before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
files.upload(fleet.hosts["n1"], Path(local), remote, digest)
print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before)
fleet.close()
"""


@pytest.mark.long
def test_memory_is_flat_for_200_megabytes(server: Sshd, tmp_path: Path) -> None:
    local = tmp_path / "local"
    with local.open("wb") as file:
        file.truncate(200_000_000)
    args = (
        server.ssh().user,
        server.port,
        server.key,
        server.known_hosts,
        local,
        tmp_path / "remote",
        sha256_of(local),
    )
    words = [str(arg) for arg in args]
    done = subprocess.run([sys.executable, "-c", MEASURE_UPLOAD, *words], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert int(done.stdout) < 16 * 1024  # KiB of growth
    assert (tmp_path / "remote").stat().st_size == 200_000_000


@needs_root
def test_new_directory_owner_also_gets_the_files_of_the_old_owner(host: SshHost, tmp_path: Path) -> None:
    """A user who was deleted and created again has another UID. Root's files and the targets of links keep their owner."""
    data = tmp_path / "data"
    outside = tmp_path / "outside"
    old_owner = 4711
    for folder in (data, data / "member", outside):
        folder.mkdir()
    (data / "member" / "link").symlink_to(outside)
    (data / "root's").touch()
    for path in (data, data / "member", data / "member" / "link", outside):
        os.chown(path, old_owner, old_owner, follow_symlinks=False)

    files.write(host, dirs=[DirSpec(str(data), 0o700, owner="daemon", group="daemon")])

    root = 0
    daemon = pwd.getpwnam("daemon").pw_uid
    owners = [
        path.lstat().st_uid
        for path in (data, data / "member", data / "member" / "link", data / "root's", outside)
    ]
    assert owners == [daemon, daemon, daemon, root, old_owner]


def test_the_parent_of_a_link_is_made_and_an_existing_one_left_alone(host: SshHost, tmp_path: Path) -> None:
    """An existing parent may belong to anybody, and have a special mode."""
    theirs = tmp_path / "tmp"
    theirs.mkdir()
    theirs.chmod(0o1777)
    places = [tmp_path / "new" / "bin", theirs]
    files.write(host, links=[LinkSpec(f"{place}/etcd", "/nowhere/etcd") for place in places])
    assert [(place / "etcd").readlink() for place in places] == [Path("/nowhere/etcd")] * 2
    assert [mode(place) for place in places] == [0o755, 0o1777]


def test_a_switch_retires_old_generations(host: SshHost, tmp_path: Path) -> None:
    """A generation is a directory of certificates, named by 16 hex digits. A switch points `pki/current` at a new one."""
    for digit in "123":
        place = f"{tmp_path}/pki/{digit * 16}"
        files.write(
            host,
            files=[FileSpec(f"{place}/peer.key", Secret(b"key"), 0o640)],
            dirs=[DirSpec(place, 0o750)],
            links=[LinkSpec(f"{tmp_path}/pki/current", digit * 16)],
        )
    # The current generation and the one before it stay.
    assert {path.name for path in (tmp_path / "pki").iterdir()} == {"2" * 16, "3" * 16, "current"}
