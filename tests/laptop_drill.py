"""Download etcd's real release for this computer, and test-restore a snapshot with it: `python -m tests.laptop_drill`.

It needs only the installed package, so that the workflow can run it on a Mac.
"""

import os
import select
import subprocess
import sys
import tempfile
from pathlib import Path

from etcdctl_remote.desired.etcd import versions
from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.features.backups.programs import unpack_local_programs
from etcdctl_remote.features.backups.trial_member import drill_locally

CLIENTS = "unix://localhost:0"
PEERS = "unix://peer:0"
KEYS = ("a", "b", "c")
DRILL = """import pathlib, sys
from etcdctl_remote.features.backups.trial_member import drill_locally
folder = pathlib.Path(sys.argv[1])
drill_locally(folder, folder / "etcdutl", folder)"""


def save_snapshot(programs, folder):
    urls = (
        f"--listen-client-urls={CLIENTS}",
        f"--advertise-client-urls={CLIENTS}",
        f"--listen-peer-urls={PEERS}",
    )
    etcdctl = (programs / "etcdctl", f"--endpoints={CLIENTS}", "--dial-timeout=60s", "--command-timeout=60s")
    with subprocess.Popen([programs / "etcd", "--log-level=error", *urls], cwd=folder) as etcd:
        try:
            for words in (*(("put", key, "1") for key in KEYS), ("snapshot", "save", "saved.db")):
                subprocess.run([*etcdctl, *words], cwd=folder, check=True)
        finally:
            etcd.kill()
    return folder / "saved.db"


def restore_snapshot(programs):
    with tempfile.TemporaryDirectory() as folder:
        place = Path(folder, "drills")
        result = drill_locally(programs, save_snapshot(programs, Path(folder)), place)
        assert result.content.keys == len(KEYS), result
        assert list(place.iterdir()) == []


def kill_guarded_run():
    """A process that a script has started must end when the program is killed."""
    with tempfile.TemporaryDirectory() as folder:
        tool = Path(folder, "etcdutl")
        tool.write_text(f"#!/bin/sh\nexec >{folder}/running\necho started\nexec sleep 600\n")
        tool.chmod(0o755)
        os.mkfifo(f"{folder}/running")
        with (
            subprocess.Popen([sys.executable, "-c", DRILL, folder]) as run,
            Path(folder, "running").open() as running,
        ):
            assert running.readline() == "started\n"
            run.kill()
            assert select.select([running], [], [], 60)[0], "the tool has outlived its run"


def main():
    version = versions.newest(max(versions.minor_versions()))
    with tempfile.TemporaryDirectory() as cache:
        programs = unpack_local_programs(ReleaseSpec(), version, Path(cache), print)
        assert programs, f"etcd {version} is not available for this computer"
        restore_snapshot(programs)
    kill_guarded_run()
    print(f"a snapshot was restored with etcd {version}")


if __name__ == "__main__":
    main()
