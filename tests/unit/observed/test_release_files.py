"""The script checks whether a release on a host has changed since it was unpacked."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from tests.shells import runs, sh

pytestmark = runs()


def is_intact(release: Path) -> bool:
    script = scripts.load("lib/unpacked") + 'unpacked "$1"'
    return subprocess.run(sh(script, release), check=False).returncode == 0


@pytest.mark.parametrize(
    "harm",
    [
        lambda etcd: etcd.unlink(),
        lambda etcd: etcd.write_bytes(b""),
        lambda etcd: etcd.write_bytes(b"half of i"),
        lambda etcd: etcd.chmod(0o644),
        lambda etcd: (etcd.parent / ".complete").unlink(),
    ],
    ids=["deleted", "emptied", "overwritten", "not executable", "cut off"],
)
def test_damaged_release_files_are_detected(tmp_path: Path, harm: Callable[[Path], object]) -> None:
    for name in ("etcd", "etcdctl"):
        program = tmp_path / name
        program.write_bytes(b"program")
        program.chmod(0o755)
        os.utime(program, (0, 0))
    mark = tmp_path / ".complete"
    mark.touch()
    os.utime(mark, (1, 1))  # a program that is newer than this file has been changed
    assert is_intact(tmp_path)
    harm(tmp_path / "etcd")
    assert not is_intact(tmp_path)
