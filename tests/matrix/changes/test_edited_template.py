"""An edit of the unit's template reaches one member at a time, and no further than the first that fails."""

import shutil
import sys

import pytest

from etcdctl_remote.desired.host import render
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

WITH_TEMPLATES = """import pathlib, sys
from etcdctl_remote.desired.host import render
from etcdctl_remote.program import main
folder = pathlib.Path(sys.argv.pop(1))
render.templates = lambda: folder
main()"""


def program_with(folder, line):
    """Return the program as it runs in a checkout whose template has one more line."""
    shutil.copytree(render.templates(), folder)
    (folder / render.UNIT).write_text(render.unit_source().replace("Type=notify", f"Type=notify\n{line}"))
    return sys.executable, "-c", WITH_TEMPLATES, str(folder)


def hosts_with(lab, line):
    return [node.name for node in lab.nodes if line in execute(node, "cat /etc/systemd/system/etcd.service")]


def test_a_sound_edit_restarts_every_member_and_a_bad_one_stops_at_the_first(lab3, tmp_path):
    saved_cluster.restore(lab3)
    before = drive.pids(lab3)
    line = "InaccessiblePaths=/etc/etcd/pki"
    tried = drive.run(lab3, "deploy", "-y", program=program_with(tmp_path / "tried", line))
    assert tried.code == exit_codes.REFUSED, tried
    assert (hosts_with(lab3, line), drive.pids(lab3)) == ([], before)

    sound = program_with(tmp_path / "sound", "Environment=GOGC=90")
    drive.must(lab3, "deploy", "-y", program=sound)
    assert set(drive.pids(lab3).values()).isdisjoint(before.values())
    drive.must(lab3, "plan", program=sound)

    line = "ExecStartPre=/usr/local/bin/missing"
    failed = drive.run(lab3, "deploy", "-y", program=program_with(tmp_path / "bad", line))
    assert failed.code in (exit_codes.FAILED, exit_codes.REFUSED), failed
    assert "/usr/local/bin/missing" in failed.err
    assert "etcd.service.j2" in failed.err
    assert len(hosts_with(lab3, line)) <= 1

    failing = program_with(tmp_path / "failing", "ExecStartPre=/bin/false")
    failed = drive.run(lab3, "deploy", "-y", program=failing)
    assert (failed.code, "etcd.service.j2" in failed.err) == (exit_codes.FAILED, True), failed
    assert "etcd.service.j2" in drive.must(lab3, "status", program=failing).out

    drive.deploy(lab3)
    drive.assert_converged(lab3)
