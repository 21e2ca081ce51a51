"""Certificates are renewed and CAs replaced while applications write, and the applications do not notice.

A *leaf* is a node's certificate, as opposed to a CA's. The fixture `pair` is an etcd version and a Debian release. The
functions of `rotation_killed` kill a rotation at this pair's share of the steps, and run it again. Each part of the test
returns a line for the summary of the test run.
"""

from contextlib import suppress
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab, LabNode
from tests.cluster import clients, drive, rotation_killed
from tests.cluster.drive import Factory
from tests.cluster.load_settings import DATA_IN_MEMORY
from tests.cluster.rotation_checks import assert_no_request_repeated, replace_ca_under_load, served_serials
from tests.cluster.version_pairs import Pair
from tests.reporting import SUMMARY_LINE, RecordProperty

pytestmark = [pytest.mark.alone, pytest.mark.cluster, pytest.mark.preinstalled]

CPU_CGROUP = Path("/sys/fs/cgroup/cpu")
"""The root of the CPU controller on a machine with cgroups v1."""


def deploy_cluster(lab_factory: Factory, pair: Pair) -> Lab:
    lab = lab_factory(nodes=3, version=pair.version, os=pair.os, disks=DATA_IN_MEMORY)
    drive.deploy(lab)
    for node in lab.nodes:
        leave_engine_cgroup(node)
    return lab


def leave_engine_cgroup(node: LabNode) -> None:
    """Move a node's processes out of Docker's CPU cgroup, so that nodes do not wait for each other.

    In that group, an etcd with a millisecond of work waited up to 150 ms because the containers had been busy. A
    process that starts later is in Docker's group again.
    """
    procs_file = CPU_CGROUP / "docker" / (node.handle().id or "") / "cgroup.procs"
    while procs_file.is_file() and (remaining := procs_file.read_text("ascii").split()):
        for process in remaining:
            with suppress(ProcessLookupError):
                (CPU_CGROUP / procs_file.name).write_text(process, "ascii")


@pytest.mark.timeout(900)
def test_applications_keep_writing_during_leaf_and_ca_rotation(
    lab_factory: Factory, tmp_path: Path, record_property: RecordProperty, pair: Pair
) -> None:
    lab = deploy_cluster(lab_factory, pair)
    record_property(SUMMARY_LINE, f"leaves: {renew_leaves(lab, tmp_path / 'leaves')}")
    record_property(
        SUMMARY_LINE, f"leaves, {rotation_killed.kill_leaf_rotation(lab, tmp_path / 'leaves', pair)}"
    )
    record_property(SUMMARY_LINE, f"CA: {replace_ca_under_load(lab, tmp_path / 'ca', tmp_path / 'old')}")
    killed = rotation_killed.kill_ca_replacement(lab, tmp_path / "ca-killed", tmp_path / "old-killed", pair)
    record_property(SUMMARY_LINE, f"CA, {killed}")


def renew_leaves(lab: Lab, folder: Path) -> str:
    """No request fails, none is repeated, no process ends, and every port shows a new certificate."""
    clients.equip(lab, folder)
    old_pids = drive.pids(lab)
    old_on_disks = drive.certificates(lab)
    old_served = served_serials(lab)

    with clients.writing(lab, folder) as writes:
        drive.must(lab, "rotate-certs", "--force", "-y")

    new_pids = drive.pids(lab)
    new_on_disks = drive.certificates(lab)
    new_served = served_serials(lab)
    assert new_pids == old_pids, "no process was restarted"
    assert not set(new_on_disks.values()) & set(old_on_disks.values()), "every leaf on every disk is new"
    assert not set(new_served.values()) & set(old_served.values()), "every port shows a new one"
    assert_no_request_repeated(lab, writes)
    drive.assert_converged(lab)
    return clients.summary(writes)
