"""What the script that collects a host's facts finds on this machine."""

import os
import pwd
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.preflight.facts import ask
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost, cluster_spec


@pytest.mark.skipif(os.geteuid() != 0, reason="changes owners, so it runs as root only")
def test_only_member_files_with_the_wrong_owner_are_reported(tmp_path: Path) -> None:
    user = pwd.getpwuid(65534)  # `nobody` plays etcd's user
    data = tmp_path / "data"
    log = data / "member/wal"
    for folder in (
        log,
        data / "moved-aside.20261220T154727/member",
        data / "etcdctl-remote.restored",
        data / "lost+found",
    ):
        folder.mkdir(parents=True)
    # The other three folders stay root's. etcd does not use them, so they are not reported.
    for path in (data, data / "member", log):
        os.chown(path, user.pw_uid, user.pw_gid)
    spec = replace(cluster_spec(paths=Layout(data=str(data))), user=user.pw_name)
    host: Any = LocalHost("n1")

    assert ask(spec, spec.nodes[0], host).misowned == ()
    os.chown(log, 0, 0)
    assert ask(spec, spec.nodes[0], host).misowned == (str(log),)


@pytest.mark.skipif(os.geteuid() != 0, reason="becomes another user, so it runs as root only")
@pytest.mark.parametrize("user", ["daemon", "not-yet"])
@runs("preflight/facts")
def test_every_closed_directory_above_the_data_is_found(tmp_path: Path, user: str) -> None:
    (tmp_path / "disk/a/grouped/data").mkdir(parents=True)
    (tmp_path / "link").symlink_to("disk/a/grouped/data")
    for name, mode in (("disk", 0o700), ("disk/a", 0o744), ("disk/a/grouped", 0o710)):
        (tmp_path / name).chmod(mode)
    shutil.chown(tmp_path / "disk/a/grouped", group="daemon")
    spec = replace(cluster_spec(paths=Layout(data=f"{tmp_path}/link")), user=user)
    host: Any = LocalHost("n1")

    # `closed` are the directories that etcd's user cannot enter. Those above `tmp_path` are left out.
    all_closed = ask(spec, spec.nodes[0], host).impassable_dirs
    closed = {path.partition(f"{tmp_path}/")[2] for path in all_closed} - {""}
    # The user `not-yet` does not exist, so it is in no group.
    assert closed == ({"disk", "disk/a"} if user == "daemon" else {"disk", "disk/a", "disk/a/grouped"})
