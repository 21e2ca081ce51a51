"""A run's spool folder is private, and is removed however the run ends.

The spool is the temporary folder in which a run tests and encrypts its snapshot. `spool(place)` creates one below `place`,
locks it, and removes those there that nobody has locked.
"""

import fcntl
import os
import subprocess
import sys
from pathlib import Path
from stat import S_IMODE
from typing import IO

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.local.spool import refuse_full, spool, write

KILLED_RUN_SCRIPT = """
import os, signal, sys
from pathlib import Path
from etcdctl_remote.local.spool import spool
with spool(Path(sys.argv[1])) as folder:
    (folder / "demo.db").write_text("secret")
    print(folder.name, flush=True)
    os.kill(os.getpid(), signal.SIGKILL)
"""


def test_each_run_gets_a_private_spool_that_is_removed_afterwards(tmp_path: Path) -> None:
    place = tmp_path / "cache/spool"
    with spool(place) as one, spool(place) as two:
        assert one != two
        assert S_IMODE(place.stat().st_mode) == S_IMODE(one.stat().st_mode) == 0o700
        write(one / "x", b"secret")
        assert S_IMODE((one / "x").stat().st_mode) == 0o600
        with spool(place):
            assert (one / "x").read_bytes() == b"secret"
    assert list(place.iterdir()) == []


def test_next_run_removes_the_spool_of_a_killed_run(tmp_path: Path) -> None:
    """The spool may hold an unencrypted snapshot."""
    process = subprocess.run(
        [sys.executable, "-c", KILLED_RUN_SCRIPT, str(tmp_path)], capture_output=True, text=True
    )
    leftover = tmp_path / process.stdout.strip()
    assert (leftover / "demo.db").exists()
    with spool(tmp_path):
        assert not leftover.exists()


def test_cleanup_spares_the_spool_of_a_run_that_is_just_starting(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One run cleans up while another has created its folder, but not yet locked it."""
    real_flock = fcntl.flock

    def late(file: IO[str], how: int) -> None:
        """Let another run start and clean up just before this run takes its lock."""
        monkeypatch.setattr(fcntl, "flock", real_flock)
        with spool(tmp_path):
            real_flock(file, how)

    monkeypatch.setattr(fcntl, "flock", late)
    with spool(tmp_path) as folder:
        write(folder / "x", b"secret")
    assert list(tmp_path.iterdir()) == []


def test_unusable_or_full_spool_folder_fails_up_front(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(Failed, match="nothing was changed") as caught, spool(tmp_path / "file"):
        pytest.fail("there is no such place")
    assert "XDG_CACHE_HOME" in caught.value.hint

    refuse_full(tmp_path, need=1)
    with pytest.raises(Failed, match=r"are free, but .* are needed"):
        # Twice the size of the whole disk.
        refuse_full(tmp_path, need=os.statvfs(tmp_path).f_frsize * os.statvfs(tmp_path).f_blocks * 2)
