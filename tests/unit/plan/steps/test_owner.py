"""Steps in another user's directory, in which that user has planted links. This needs two users, and so root.

A step runs as root, but must work in the data directory as its owner, so that no planted link leads it to root's files.
The links point at `secret` and `theirs/`, which lie beside the data directory and belong to root. `daemon` plays etcd's
user. A mount point cannot be renamed, so `MoveAside` moves its content to `moved-aside.STAMP` inside it.
"""

import os
import pwd
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.host.spec import DirSpec
from etcdctl_remote.engine.preflight import fsync
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.upkeep import database_copies
from etcdctl_remote.features.upkeep.steps.upkeep import RemoveCopies
from etcdctl_remote.plan.steps.data import DeleteData, MoveAside
from etcdctl_remote.plan.steps.node import Remove
from etcdctl_remote.remote import files
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.unit.memory_folders import in_memory
from tests.unit.plan.released_scripts import MOVE_ASIDE
from tests.unit.plan.steps.stub_hosts import ignore_progress

pytestmark = [
    runs(),
    pytest.mark.skipif(os.geteuid() != 0, reason="has files of two users, so it runs as root only"),
]

ETCD = 1
"""The UID and GID of `daemon`."""
IDENTITY = Identity(cluster="demo", cluster_id="c1", member_id="a", name="n1")


@pytest.fixture
def data(tmp_path: Path) -> Iterator[Path]:
    """Yield a member's data directory. Afterwards, assert that root's files beside it are unchanged."""
    assert pwd.getpwuid(ETCD).pw_gid == ETCD
    with in_memory(tmp_path) as place:
        place.chmod(0o755)
        (place / "secret").write_text("root's")
        (place / "secret").chmod(0o600)
        (place / "theirs").mkdir()
        (place / "theirs/secret").write_text("root's")
        (place / "data/member/snap").mkdir(parents=True)
        chown_to_etcd(place / "data")
        yield place / "data"
        assert (place / "secret").read_text() == (place / "theirs/secret").read_text() == "root's"
        assert [path.name for path in (place / "theirs").iterdir()] == ["secret"]


def chown_to_etcd(folder: Path) -> None:
    """Give a folder and its content to etcd's user, with mode 0700."""
    folder.chmod(0o700)
    for path in (folder, *folder.rglob("*")):
        os.chown(path, ETCD, ETCD, follow_symlinks=False)


def host_with_mount_points(place: Path) -> Any:
    """Return a host on which every directory counts as a mount point."""
    (place / "bin").mkdir()
    (place / "bin/mountpoint").write_text("#!/bin/sh\n")  # always succeeds
    (place / "bin/mountpoint").chmod(0o755)
    return LocalHost("n1", path=f"{place}/bin:{LocalHost.path}")


def test_move_aside_works_in_a_mount_point_with_root_owned_leftovers(data: Path) -> None:
    (data / "etcdctl-remote.identity").symlink_to(data.parent / "secret")
    (data / "link").symlink_to(data.parent / "theirs")
    host = host_with_mount_points(data.parent)

    # The first release of this program moved data as root (`MOVE_ASIDE`), and left a folder that belongs to root.
    words = (str(data), "", f"{data}/moved-aside.1", "")
    path = f"{data.parent}/bin:{LocalHost.path}"
    subprocess.run(["sh", "-c", MOVE_ASIDE, "sh", *words], check=True, env={"PATH": path})
    assert (data / "moved-aside.1").owner() == "root"

    (data / "member").mkdir()
    chown_to_etcd(data / "member")
    for _ in range(2):
        MoveAside("n1", str(data), stamp="2", whose=IDENTITY).run(host, ignore_progress)
    assert sorted(path.name for path in data.iterdir()) == ["moved-aside.1", "moved-aside.2"]
    assert {path.stat().st_uid for path in data.iterdir()} == {ETCD}
    assert (data / "moved-aside.2/etcdctl-remote.identity").read_bytes() == IDENTITY.encode()


def test_move_aside_fails_if_the_target_is_a_link_to_a_root_directory(data: Path) -> None:
    (data / "moved-aside.2").symlink_to(data.parent / "theirs")
    with pytest.raises(CommandFailed, match="Permission denied"):
        MoveAside("n1", str(data), stamp="2").run(host_with_mount_points(data.parent), ignore_progress)
    assert (data / "member/snap").is_dir()


def test_remove_deletes_links_but_not_their_targets(data: Path) -> None:
    host: Any = LocalHost("n1")
    (data / "restored").symlink_to(data.parent / "theirs")
    Remove("n1", "remove", paths=(f"{data}/restored", f"{data.parent}/none/restored")).run(
        host, ignore_progress
    )
    assert [path.name for path in data.iterdir()] == ["member"]

    (data / "member/link").symlink_to(data.parent / "theirs")
    DeleteData("n1", "delete", str(data)).run(host, ignore_progress)
    assert not data.exists()


def test_remove_in_a_users_directory_deletes_only_our_certificates(data: Path) -> None:
    # Our sets of certificates are named with 16 hexadecimal digits. So is the planted link, which goes without its target.
    for name in ("0123456789abcdef", "theirs"):
        (data / name).mkdir()
        (data / name / "server.key").write_text("root's")
    (data / "0123456789abcdee").symlink_to(data.parent / "theirs")
    Remove("n1", "remove", paths=(), certificates=str(data)).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert sorted(path.name for path in data.iterdir()) == ["member", "theirs"]


def test_leftover_copies_are_removed_even_with_a_newline_in_the_name(data: Path) -> None:
    snap = data / "member/snap"
    host = LocalHost("n1")
    for name in ("db.tmp.1\nsecret", "db.tmp.2"):
        (snap / name).write_text("x")
        os.utime(snap / name, (time.time() - 60,) * 2)  # a fresh copy would be left alone
    chown_to_etcd(data)
    # `left` is in bytes: one for each file.
    assert database_copies.find_copies(host, str(data)).leftover_bytes == 2  # type: ignore[arg-type]
    RemoveCopies("n1", str(data), left=2).run(host, ignore_progress)  # type: ignore[arg-type]
    assert list(snap.iterdir()) == []


@runs("files/write")
def test_directory_is_created_in_a_users_directory_but_not_via_a_link(data: Path) -> None:
    host: Any = LocalHost("n1")
    (data / "link").symlink_to(data.parent / "theirs")
    (data / "disk").mkdir()

    for name in ("logs", "disk"):
        files.write(host, dirs=[DirSpec(f"{data}/{name}", 0o750, "daemon", "daemon")])
        assert ((data / name).owner(), (data / name).stat().st_mode & 0o777) == ("daemon", 0o750)

    with pytest.raises(
        CommandFailed, match=r"link is a symbolic link inside .*/data/, which is not owned by root"
    ):
        files.write(host, dirs=[DirSpec(f"{data}/link", 0o750, "daemon", "daemon")])
    assert (data.parent / "theirs").owner() == "root"

    # A missing parent is created for root.
    files.write(host, dirs=[DirSpec(f"{data.parent}/own/logs", 0o750, "daemon", "daemon")])
    assert [path.owner() for path in (data.parent / "own", data.parent / "own/logs")] == ["root", "daemon"]


def test_root_owned_folders_in_the_data_directory_stay_unless_they_are_named(data: Path) -> None:
    (data / "backups").mkdir(mode=0o700)
    (data / "backups/a.db").touch()
    (data / "moved-aside.1/member").mkdir(parents=True)
    MoveAside("n1", str(data), stamp="2").run(host_with_mount_points(data.parent), ignore_progress)
    assert sorted(path.name for path in data.iterdir()) == ["backups", "moved-aside.1", "moved-aside.2"]
    assert (data / "backups/a.db").owner() == "root"

    # A folder that is named for removal goes, with all that root has in it.
    (data / "inner/backups").mkdir(parents=True, mode=0o700)
    (data / "inner/backups/a.db").touch()
    os.chown(data / "inner", ETCD, ETCD)
    Remove("n1", "delete", paths=(f"{data}/inner", f"{data}/moved-aside.1")).run(
        LocalHost("n1"), ignore_progress
    )  # type: ignore[arg-type]
    assert sorted(path.name for path in data.iterdir()) == ["backups", "moved-aside.2"]


def test_disk_latency_probe_runs_as_the_directorys_owner(data: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fsync, "WRITES", 2)  # each one starts three processes
    host = host_with_mount_points(data.parent)
    # This `dd` prints the ID of the user who runs it.
    (data.parent / "bin/dd").write_text("#!/bin/sh\nid -u\n")
    (data.parent / "bin/dd").chmod(0o755)
    # Asked for a device number (`-c %d`), this `stat` prints its last argument, the path. So each directory seems to be
    # a file system of its own. Other calls go to the real `stat`.
    (data.parent / "bin/stat").write_text(
        '#!/bin/sh\n[ "$1 $2" != "-c %d" ] || { for last; do :; done; echo "$last"; exit; }\nexec /usr/bin/stat "$@"\n'
    )
    (data.parent / "bin/stat").chmod(0o755)
    assert set(host.run(fsync.command(str(data))).text.split()) == {str(ETCD)}
    # For a missing directory in a folder of root's, the probe runs as root.
    assert set(host.run(fsync.command(f"{data.parent}/none")).text.split()) == {"0"}


@runs("data/move_aside", "data/delete", "files/write")
def test_root_owned_link_to_the_data_directory_is_followed_and_kept(data: Path) -> None:
    host: Any = LocalHost("n1")
    link = data.parent / "link"
    # A chain of two links, both made by root: link -> between -> data.
    (data.parent / "between").symlink_to(f"{data}/")
    link.symlink_to("between")

    MoveAside("n1", str(link), stamp="2").run(host, ignore_progress)
    assert (link / "moved-aside.2/member/snap").is_dir()
    assert (data / "moved-aside.2").owner() == "daemon"

    DeleteData("n1", "empty", str(link)).run(host, ignore_progress)
    files.write(host, dirs=[DirSpec(str(link), 0o750, "daemon", "daemon")])
    assert link.is_symlink() is True
    assert list(data.iterdir()) == []
    assert data.stat().st_mode & 0o777 == 0o750


def test_root_owned_link_to_another_users_link_is_not_followed(data: Path) -> None:
    """The other user has replaced the target of root's link. Root's directory must not be chowned, emptied or moved."""
    host: Any = LocalHost("n1")
    link = data.parent / "link"
    (data / "etcd").symlink_to(data.parent / "theirs")
    link.symlink_to(data / "etcd")
    with pytest.raises(CommandFailed, match="which is not owned by root"):
        files.write(host, dirs=[DirSpec(str(link), 0o700, "daemon", "daemon")])
    with pytest.raises(CommandFailed, match="not a link that only root can change"):
        DeleteData("n1", "empty", str(link)).run(host, ignore_progress)
    with pytest.raises(CommandFailed, match="Permission denied"):
        MoveAside("n1", str(link), stamp="2", whose=IDENTITY).run(host, ignore_progress)
    assert (data.parent / "theirs").owner() == "root"
