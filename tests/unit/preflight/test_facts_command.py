"""What the script that looks at a host finds on this machine."""

from __future__ import annotations

import os
import pwd
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory.model import PathsSpec
from etcdctl_remote.preflight.facts import ask
from tests.unit.operations.here import Local, cluster


@pytest.mark.skipif(os.geteuid() != 0, reason="changes owners, so it runs as root only")
def test_whose_files_lie_in_the_data_directory(tmp_path: Path) -> None:
    """What tasks moved aside, or left when they were cut off, is root's, and no reason to change owners."""
    user, data = pwd.getpwuid(65534), tmp_path / "data"
    log = data / "member/wal"
    for folder in (log, data / "moved-aside.20261220T154727/member", data / "restored", data / "lost+found"):
        folder.mkdir(parents=True)
    for path in (data, data / "member", log):
        os.chown(path, user.pw_uid, user.pw_gid)
    spec = replace(cluster(paths=PathsSpec(data=str(data))), user=user.pw_name)
    host: Any = Local("n1")

    assert ask(spec, spec.nodes[0], host).strange == ()
    os.chown(log, 0, 0)
    assert ask(spec, spec.nodes[0], host).strange == (str(log),)
