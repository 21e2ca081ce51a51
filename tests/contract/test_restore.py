"""A real etcd restores members from a snapshot, with their logs on a separate disk, and starts on the result.

A restore has three steps. `PrepareData` restores the snapshot into `etcdctl-remote.restored` in the data directory,
`SwapData` moves the old data aside and the restored data into its place, and `PutBack` undoes that. A restore may also
*raise* the revision, so that clients never see it go back.
"""

import json
import os
import pwd
import subprocess
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.features.recovery.revisions import can_raise, first_revision
from etcdctl_remote.plan.steps.restore import RAISE, Places, PrepareData, PutBack, SwapData
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.simulation.fake_hosts import LocalHost

pytestmark = pytest.mark.contract

ME = pwd.getpwuid(os.geteuid()).pw_name


def revision_of(etcdctl: tuple[str, ...]) -> int:
    result = subprocess.run([*etcdctl, "endpoint", "status", "-w", "json"], check=True, capture_output=True)
    return int(json.loads(result.stdout)[0]["Status"]["header"]["revision"])


def ignore_progress(done: int, total: int) -> None:
    """Ignore the progress."""


@pytest.mark.parametrize("version", ["3.4.23", "3.6.18", "3.7.5"])
def test_restore_and_undo_work_with_a_wal_on_a_separate_disk(
    version: str, programs: Release, tmp_path: Path
) -> None:
    release = programs(version)
    data = tmp_path / "data"
    log = tmp_path / "disk"
    config = tmp_path / "config"
    for folder in (data, log, config, tmp_path / "stubs"):
        folder.mkdir(mode=0o700)
    # The steps move data only while systemd says that etcd does not run.
    (tmp_path / "stubs/systemctl").write_text("#!/bin/sh\necho inactive\n")
    (tmp_path / "stubs/systemctl").chmod(0o755)
    host: Any = LocalHost("n1", path=f"{tmp_path}/stubs:{LocalHost.path}")

    def run(*commands: str) -> str:
        """Start etcd, run these etcdctl commands, and stop it. Return the output of the last command."""
        with running_etcd(release, data, f"--wal-dir={log}/wal") as (process, client):
            assert wait_for_leader(process, client)
            tool = (str(release / "etcdctl"), f"--endpoints=http://{client}")
            for words in commands:
                done = subprocess.run([*tool, *words.split()], cwd=tmp_path, check=True, capture_output=True)
            process.terminate()
            process.wait()
        return done.stdout.decode().strip()

    run("put a before", "snapshot save saved.db", "put a after")

    tool = next(path for name in ("etcdutl", "etcdctl") if (path := release / name).exists())
    words = (str(tool), "snapshot", "restore", "--name=n1", "--initial-cluster=n1=http://127.0.0.1:1")
    flags = (*words, "--initial-advertise-peer-urls=http://127.0.0.1:1", "--initial-cluster-token=new")
    PrepareData("n1", tmp_path / "saved.db", ME, str(data), str(log), flags).run(host, ignore_progress)
    # The stamps only name the folders into which data is moved aside.
    places = Places(str(data), str(log), str(config), old_data_stamp="S", superseded_stamp="S-unused")
    SwapData("n1", places, "n1").run(host, ignore_progress)
    assert run("get a --print-value-only") == "before"

    PutBack("n1", places).run(host, ignore_progress)
    assert run("get a --print-value-only") == "after"


versions_that_raise = pytest.mark.parametrize(
    "version", [version for version in FOR_TESTS if can_raise(Version.parse(version))]
)


@versions_that_raise
def test_revisions_are_raised_from_those_of_the_snapshot(
    version: str, programs: Release, tmp_path: Path
) -> None:
    """Each round starts etcd, saves a snapshot, and restores that as the data of the next round."""
    release = programs(version)
    revisions = []
    floors = (5_000_000, 8_000_000, 8_000_050)
    host: Any = LocalHost("n1")
    for number in range(len(floors) + 1):
        data = tmp_path / str(number)
        data.mkdir(mode=0o700, exist_ok=True)
        with running_etcd(release, data) as (process, client):
            assert wait_for_leader(process, client)
            tool = (str(release / "etcdctl"), f"--endpoints=http://{client}")
            puts = ["put a 1"] if number == 0 else []
            for words in (*puts, f"snapshot save {number}.db"):
                subprocess.run([*tool, *words.split()], cwd=tmp_path, check=True, capture_output=True)
            revisions.append(revision_of(tool))
        if number < len(floors):
            # Raise the revision by at least 1000, and to at least `floors[number]`.
            flags = (f"{RAISE}1000:{floors[number]}", "--mark-compacted")
            restore_command = (str(release / "etcdutl"), "snapshot", "restore", *flags)
            into = tmp_path / str(number + 1)
            PrepareData("n1", tmp_path / f"{number}.db", ME, str(into), wal="", words=restore_command).run(
                host, ignore_progress
            )
            (into / "etcdctl-remote.restored/member").rename(into / "member")
    assert revisions == [2, 5_000_000, 8_000_000, 8_001_000]  # the last is raised by the minimum of 1000


@versions_that_raise
@pytest.mark.parametrize("keys", [0, 1])
def test_restored_cluster_starts_at_the_predicted_revision(
    version: str, keys: int, programs: Release, tmp_path: Path
) -> None:
    """An etcd without writes reports revision 1, but etcdutl raises it from 0. `first_revision` must allow for that."""
    release = programs(version)
    revisions = []
    for name in ("before", "after"):
        (tmp_path / name).mkdir(mode=0o700, exist_ok=True)
        with running_etcd(release, tmp_path / name) as (process, client):
            assert wait_for_leader(process, client)
            tool = (str(release / "etcdctl"), f"--endpoints=http://{client}")
            if name == "before":
                puts = ["put a 1"] * keys
                for words in (*puts, "snapshot save saved.db"):
                    subprocess.run([*tool, *words.split()], cwd=tmp_path, check=True, capture_output=True)
            revisions.append(revision_of(tool))
        if name == "before":
            flags = ("--bump-revision=1000", "--mark-compacted", f"--data-dir={tmp_path}/after")
            restore_command = (
                str(release / "etcdutl"),
                "snapshot",
                "restore",
                f"{tmp_path}/saved.db",
                *flags,
            )
            subprocess.run(restore_command, check=True, capture_output=True)
    assert revisions == [1 + keys, first_revision(1 + keys, ("--bump-revision=1000",))]
