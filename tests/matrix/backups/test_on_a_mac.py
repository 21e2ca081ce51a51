"""The backups of an attached cluster, from a computer that has only the tools of POSIX and etcd's zip for macOS.

`macos.PROGRAM` is our program, made to believe that it runs on a Mac. `hand_made` sets etcd up without our program, and
writes the key `precious` (`oracle.KEY`) with the value "kept". `oracle.etcdctl` asks that cluster directly.
"""

import base64
import json
import os
import platform
import shutil
import subprocess

import pytest

from etcdctl_remote.features.backups.programs import ARCHITECTURES
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes, macos
from tests.cluster import adopting, drive
from tests.lab.fixture_types import NEWEST
from tests.matrix.mistakes import oracle
from tests.matrix.mistakes.hand_made import hand_made
from tests.matrix.mistakes.setups import DATA

pytestmark = pytest.mark.cluster


def test_backup_verify_salvage_and_restore(lab_factory, release, programs, tmp_path):
    tools = macos.posix_tools(tmp_path / "posix")
    for_linux = release(NEWEST)
    for path in (for_linux, for_linux.with_name("SHA256SUMS")):
        shutil.copy(path, tmp_path)
    environment = {"PATH": str(tools), "XDG_CACHE_HOME": str(tmp_path / "cache")}

    with hand_made(lab_factory(nodes=2), release) as cluster:
        lab = cluster.lab

        def run(*words, code=0):
            return drive.ends(lab, code, *words, program=macos.PROGRAM, env=environment).json()

        cluster.create_working(NEWEST, style="variables")  # its settings are environment variables
        adopting.attach(lab)
        adopting.edit(lab, release={"archive": str(tmp_path / for_linux.name)})
        # With only the archive for Linux, this computer has no etcd for the test restore.
        assert run("backup", code=exit_codes.FAILED)["problem_codes"] == ["backup-untested"]

        # With the zip for macOS, backups are tested and restored.
        macos.darwin_zip(programs(NEWEST), tmp_path, NEWEST, ARCHITECTURES[platform.machine()])
        assert run("backup")["drilled"]
        run("backup.verify")
        run("backup.list", "--check")
        oracle.etcdctl(cluster, "put", oracle.KEY, "later")
        run("restore", "--from", "latest", "--confirm", lab.name)
        assert oracle.etcdctl(cluster, "get", oracle.KEY, "--print-value-only").strip() == "kept"

        # Salvage a copy of the killed member's data.
        oracle.etcdctl(cluster, "put", "after", "the restore")
        data = execute(
            lab.nodes[0], 'systemctl kill -s KILL etcd; systemctl stop etcd; tar -czC "$1" . | base64', DATA
        )
    (tmp_path / "data.tar.gz").write_bytes(base64.b64decode(data))
    # The folder into which the earlier tasks have unpacked the zip.
    (unpacked,) = (tmp_path / "cache/etcdctl-remote/releases/programs").iterdir()
    words = ("salvage", "--from", "data.tar.gz", "--out", "salvaged.db", "--etcd", unpacked, "-o", "json")
    done = subprocess.run(
        [*macos.PROGRAM, *words],
        cwd=tmp_path,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done
    assert json.loads(done.stdout)["keys"] == 2  # `precious` and `after`
    assert macos.refused_calls(tools) == []  # no tool was called with an option that POSIX lacks
