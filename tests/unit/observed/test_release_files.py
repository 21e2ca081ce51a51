"""The script checks whether a release on a host has changed since it was unpacked.

The file `.complete` is written when the unpacking has ended.
"""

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
        pytest.param(lambda etcd: etcd.unlink(), id="deleted"),
        pytest.param(lambda etcd: etcd.write_bytes(b""), id="emptied"),
        pytest.param(lambda etcd: etcd.write_bytes(b"half of i"), id="overwritten"),
        pytest.param(lambda etcd: etcd.chmod(0o644), id="not executable"),
        pytest.param(lambda etcd: (etcd.parent / ".complete").unlink(), id="unpacking cut off"),
    ],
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
