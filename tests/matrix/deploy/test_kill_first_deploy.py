"""Kill a first deploy at any step. The next run completes, and no key is lost.

A *cut* is a `KillPoint`: a host, a step, and whether the kill comes before, during or after it. `points` lists those of the
last run.
"""

import shutil

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from etcdctl_remote.plan.journal_entries import journal_path
from tests.cluster import drive
from tests.cluster.killing import (
    KillPoint,
    assert_converges,
    assert_kill_is_named,
    check_each,
    kill_deploy_at,
    points,
)
from tests.lab import faults

pytestmark = pytest.mark.cluster

STASH = "/var/cache/lab-release"
"""A copy of the unpacked release on each node, which survives a reset."""


def reset_lab(lab: Lab, *, installed: bool) -> None:
    """Reset the nodes and the operator's folder to before the first deploy. `installed` keeps the release, to save time."""
    faults.reset(lab)
    shutil.rmtree(lab.state / "certs", ignore_errors=True)
    journal_path(lab.inventory).unlink(missing_ok=True)
    if installed:
        each(lab.nodes, lambda node: execute(node, f"cp -al {STASH} /opt/etcd"))


def write_if_serving(lab: Lab) -> bool:
    """Write a key if the cluster serves already, and return whether it does. An acknowledged write must survive."""
    states = each(lab.nodes, lambda node: execute(node, "systemctl is-active etcd || true").strip())
    if "active" not in states:
        return False
    drive.put(lab.nodes[states.index("active")], "early", "kept")
    return True


def kill_and_finish_deploy(lab: Lab, cut: KillPoint, *, installed: bool) -> None:
    """Kill a first deploy at this point. The next run must do the rest, and restart no member that serves."""
    reset_lab(lab, installed=installed)
    kill_deploy_at(lab, cut)
    served = write_if_serving(lab)
    pids = drive.pids(lab)
    assert_kill_is_named(lab, "deploy")
    assert_converges(lab)
    if served:
        assert drive.get(lab.nodes[2], "early") == "kept"
        running = {name: pid for name, pid in pids.items() if pid}
        assert drive.pids(lab).items() >= running.items(), "a serving member was restarted"


@pytest.mark.timeout(900)
def test_first_deploy_killed_at_any_step_is_finished_by_a_rerun(lab3: Lab) -> None:
    # Two uninterrupted deploys give the kill points: one that unpacks the release, and one that finds it there.
    drive.deploy(lab3)
    all_points = points(lab3)
    each(lab3.nodes, lambda node: execute(node, f"rm -rf {STASH}; cp -al /opt/etcd {STASH}"))
    reset_lab(lab3, installed=True)
    drive.deploy(lab3)
    other_cuts = points(lab3)
    # Unpacking the release takes half of a deploy's time, so it is repeated only for the kill points in that step.
    install_cuts = [cut for cut in all_points if cut.step.startswith("install etcd")]
    assert len(install_cuts) == 2  # one during that step, and one after it
    assert {cut.host for cut in other_cuts if cut.when == "after"} == {node.name for node in lab3.nodes}
    assert len(install_cuts) + len(other_cuts) == len(all_points)

    check_each(
        [*install_cuts, *other_cuts],
        lambda cut: kill_and_finish_deploy(lab3, cut, installed=cut not in install_cuts),
    )
