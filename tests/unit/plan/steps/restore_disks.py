"""A host's data directories on this machine, on which the steps of a restore run and can be killed."""

import os
import pwd
import shutil
import signal
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.plan.steps.restore import Places, PrepareData, PutBack, SwapData
from tests.simulation.fake_hosts import LocalHost
from tests.unit.plan.steps.stub_hosts import ignore_progress

ETCD = "daemon" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name
"""The owner of the data: an unprivileged user if we are root, and otherwise ourselves."""
FIRST_STAMP = "20261121T050000"
LATER_STAMP = "20261121T060000"
"""Stamps of a restore, and of a later run."""

FAKE_ETCDUTL = r"""#!/bin/sh
# etcdutl snapshot restore, as far as directories go
for word do
  case $word in
    --data-dir=*) data=${word#*=} ;;
    --wal-dir=*) log=${word#*=} ;;
    *snapshot) snapshot=$word ;;
  esac
done
case $(cat "$snapshot") in
  damaged) mkdir -p "$data/member"; echo "Error: sha256 does not match" >&2; exit 1 ;;
  too*big) mkdir -p "$data/member"; echo "Error: write $log: no space left on device" >&2; exit 1 ;;
esac
mkdir -p "$data/member/snap" "${log:=$data/member/wal}"
cat "$snapshot" >"$data/member/snap/db"
printf %s "log of $(cat "$snapshot")" >"$log/0.wal"
"""

KILLING_WRAPPER = r"""#!/bin/sh
# A program, until the run is killed before or after one of its calls
echo >>{calls}
[ "$(wc -l <{calls})" != {at} ] || {{ {does}; kill -9 "$PPID"; exit 1; }}
exec {program} "$@"
"""


@dataclass
class Disks:
    """One host: its data directory, perhaps one for the log, its configuration, and the programs that scripts find."""

    place: Path
    apart: bool  # whether the write-ahead log has a directory of its own

    def __post_init__(self) -> None:
        self.data, self.log, self.config = (self.place / name for name in ("data", "log", "config"))
        for folder in (self.data, self.log, self.config, self.place / "bin"):
            folder.mkdir()
        self.config.chmod(0o700)
        for folder in (self.data, self.log):
            self.chown_to_etcd(folder)
        self.program("systemctl", "#!/bin/sh\necho inactive\n")
        self.set_free_space(1 << 40)
        self.program("etcdutl", FAKE_ETCDUTL)
        (self.place / "backup").write_text("the backup")
        self.written = set[str]()  # all that applications wrote, which no step may delete
        self.host: Any = LocalHost("n1", path=f"{self.place}/bin:{LocalHost.path}")

    def program(self, name: str, text: str) -> None:
        """Install a fake program."""
        path = self.place / "bin" / name
        path.write_text(text)
        path.chmod(0o755)

    @staticmethod
    def chown_to_etcd(folder: Path) -> None:
        """Give a folder and its content to etcd's user, with mode 0700."""
        folder.chmod(0o700)
        for path in (folder, *folder.rglob("*")):
            shutil.chown(path, ETCD, pwd.getpwnam(ETCD).pw_gid)

    def set_free_space(self, free: int) -> None:
        """Make df report this many free bytes."""
        self.program("df", f"#!/bin/sh\nprintf '%s\\n' head '/dev/vdb 1 1 {free >> 10} 1% /'\n")

    @property
    def wal(self) -> Path:
        return self.log / "wal" if self.apart else self.data / "member/wal"

    def create_member(self, content: str) -> None:
        """Create a member's data, and the marker that it has been ready."""
        (self.data / "member/snap").mkdir(parents=True)
        (self.data / "member/snap/db").write_text(content)
        self.wal.mkdir()
        (self.wal / "0.wal").write_text(f"log of {content}")
        self.write(f"written {content}")
        self.chown_to_etcd(self.data)
        self.chown_to_etcd(self.log)
        self.write_marker(content)

    def write(self, content: str) -> None:
        """Simulate a write of an application, which must never be deleted."""
        (self.data / "member/snap/since").write_text(content)
        self.written.add(content)

    def write_marker(self, content: str) -> None:
        (self.config / "identity").write_text(f"member of {content}")
        (self.config / "member").unlink(missing_ok=True)
        (self.config / "member").symlink_to("identity")

    def member_files(self) -> dict[str, str]:
        """Return the files that etcd would find, by path. The identity is included only if the marker exists."""
        roots = [self.data / "member", self.log / "wal"]
        files = [path for root in roots for path in root.rglob("*") if path.is_file()]
        marks = [self.config / "member"] if (self.config / "member").exists() else []
        return {str(path.relative_to(self.place)): path.read_text() for path in (*files, *marks)}

    def texts(self) -> set[str]:
        """Return the contents of all files below the data and log directories."""
        files = [path for root in (self.data, self.log) for path in root.rglob("*") if path.is_file()]
        return {path.read_text() for path in files}

    # -- steps -----------------------------------------------------------------------------------

    def places(self, stamp: str) -> Places:
        """The original data is moved aside under FIRST_STAMP, and data that a restore made under `stamp`."""
        return Places(
            data=str(self.data),
            wal=str(self.log) if self.apart else "",
            config=str(self.config),
            old_data_stamp=FIRST_STAMP,
            superseded_stamp=stamp,
        )

    def swap(self, stamp: str = f"{FIRST_STAMP}-unused") -> None:
        SwapData("n1", self.places(stamp), "member of the backup").run(self.host, ignore_progress)

    def prepare(self) -> None:
        words = (str(self.place / "bin/etcdutl"), "snapshot", "restore")
        log = str(self.log) if self.apart else ""
        PrepareData("n1", self.place / "backup", ETCD, str(self.data), log, words).run(
            self.host, ignore_progress
        )

    def restore(self, stamp: str = f"{FIRST_STAMP}-unused") -> None:
        """Do what a run does on one host; then clients write."""
        self.prepare()
        self.swap(stamp)
        self.write(f"written after {stamp}")

    def undo(self, stamp: str = f"{LATER_STAMP}-undone") -> None:
        PutBack("n1", self.places(stamp)).run(self.host, ignore_progress)

    def kill_at(self, at: int, when: str, run: Callable[[], None], program: str = "mv") -> bool:
        """Call `run`, and kill its script before or after call number `at` of a program. Return whether it was killed."""
        calls = self.place / "calls"
        real = shutil.which(program)
        calls.write_text("")
        calls.chmod(0o666)
        does = f'{real} "$@"' if when == "after" else ":"
        self.program(program, KILLING_WRAPPER.format(calls=calls, at=at, program=real, does=does))
        try:
            run()
        except CommandFailed as error:
            if error.exit_status not in (-signal.SIGKILL, 128 + signal.SIGKILL):
                raise
            return True
        finally:
            (self.place / "bin" / program).unlink()
        return False


only_apart = pytest.mark.parametrize("make_disks", ["apart"], indirect=True)
"""For a test that treats the log like the data. With a separate disk, it covers both directories."""
MakeDisks = Callable[[], Disks]


# A part of `member_files` after a restore.
RESTORED = {"data/member/snap/db": "the backup", "config/member": "member of the backup"}
