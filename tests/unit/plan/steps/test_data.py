"""The steps that move data aside and remove files, in a real shell.

`stub_host` is this computer, with /etc, /opt and /var below `tmp_path`. Its keywords replace programs with shell code:
with `mountpoint="exit 0"`, every directory counts as a mount point. A `stamp` ends the name of data that is moved aside.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.node import Remove
from tests.shells import runs
from tests.unit.plan.steps.stub_hosts import ignore_progress, stub_host

pytestmark = runs()


def test_data_is_moved_aside_once(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    (data / "member").mkdir(parents=True)
    step = MoveAside("n1", "/var/lib/etcd", stamp="20261121T050000")
    for _ in range(2):
        step.run(stub_host(tmp_path), ignore_progress)
    assert sorted(path.name for path in data.parent.iterdir()) == ["etcd.20261121T050000"]
    assert (data.parent / "etcd.20261121T050000/member").is_dir()


def test_the_identity_is_kept_with_the_data_moved_aside(tmp_path: Path) -> None:
    """A destroy can be undone only if the old data still shows which member it belongs to."""
    data = tmp_path / "var/lib/etcd"
    (data / "member").mkdir(parents=True)
    identity = Identity(cluster="demo", cluster_id="c1", member_id="a", name="n1")
    MoveAside("n1", "/var/lib/etcd", stamp="S", whose=identity).run(stub_host(tmp_path), ignore_progress)
    assert (data.parent / "etcd.S/etcdctl-remote.identity").read_bytes() == identity.encode()


def test_move_aside_fails_if_the_target_already_exists(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    for folder in (data, data.with_name("etcd.S")):
        (folder / "member").mkdir(parents=True)
    with pytest.raises(CommandFailed):
        MoveAside("n1", "/var/lib/etcd", stamp="S").run(stub_host(tmp_path), ignore_progress)
    assert (data / "member").is_dir()


def test_remove_deletes_only_the_named_paths(tmp_path: Path) -> None:
    etc = tmp_path / "etc"
    (etc / "pki/g1").mkdir(parents=True)
    (etc / "kept").write_text("x")
    (etc / "link").symlink_to("kept")
    # A path that is missing, or whose name looks like an option, is no error.
    Remove("n1", "remove", paths=("/etc/pki", "/etc/link", "/etc/gone", "/etc/-rf")).run(
        stub_host(tmp_path), ignore_progress
    )
    assert [path.name for path in etc.iterdir()] == ["kept"]


def test_remove_takes_empty_parents_along(tmp_path: Path) -> None:
    for folder in ("etc/etcd/pki", "opt/etcd/v3.6.14"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "opt/etcd/theirs").touch()
    parents = ("/etc/etcd", "/opt/etcd")
    Remove("n1", "remove", paths=("/etc/etcd/pki", "/opt/etcd/v3.6.14"), parents=parents).run(
        stub_host(tmp_path), ignore_progress
    )
    assert not (tmp_path / "etc/etcd").exists()
    assert [path.name for path in (tmp_path / "opt/etcd").iterdir()] == ["theirs"]


@runs("data/move_aside", "data/move_aside.owner")
def test_data_in_a_mount_point_is_moved_aside_within_the_mount(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    for name in ("member", "lost+found", ".hidden"):
        (data / name).mkdir(parents=True)
    for _ in range(2):
        MoveAside("n1", "/var/lib/etcd", stamp="S").run(
            stub_host(tmp_path, mountpoint="exit 0"), ignore_progress
        )
    # A mount point cannot be renamed, so its content moves. Hidden entries and lost+found stay.
    assert sorted(path.name for path in data.iterdir()) == [".hidden", "lost+found", "moved-aside.S"]
    assert sorted(path.name for path in (data / "moved-aside.S").iterdir()) == ["member"]


# `linked` says whether our link `current` still exists.
@pytest.mark.parametrize("linked", [True, False])
def test_remove_leaves_certificates_of_others(tmp_path: Path, linked: bool) -> None:
    pki = tmp_path / "etc/etcd/pki"
    (pki / "0123456789abcdef").mkdir(parents=True)
    if linked:
        (pki / "current").symlink_to("0123456789abcdef")
    # Our folders are named with 16 hexadecimal digits, and `g` is not one.
    for name in ("ca.pem", "0123456789abcdeg"):
        (pki / name).touch()
    step = Remove(
        "n1", "remove", paths=(), parents=("/etc/etcd/pki", "/etc/etcd"), certificates="/etc/etcd/pki"
    )
    step.run(stub_host(tmp_path), ignore_progress)
    assert {path.name for path in pki.iterdir()} == {"ca.pem", "0123456789abcdeg"}


@runs("files/remove")
def test_a_mount_point_is_emptied_not_removed(tmp_path: Path) -> None:
    data = tmp_path / "var/lib/etcd"
    (data / "member/wal").mkdir(parents=True)
    Remove("n1", "delete", paths=("/var/lib/etcd",)).run(
        stub_host(tmp_path, mountpoint="exit 0"), ignore_progress
    )
    assert list(data.iterdir()) == []
