"""One diagnosis for `status` and `members`."""

from __future__ import annotations

from dataclasses import replace

from etcdctl_remote.observed.diagnosis.faults import Fault, diagnose
from etcdctl_remote.observed.report import status
from etcdctl_remote.operations.status.members import _rows
from tests.simulation.builders import desired_cluster
from tests.simulation.membership import MemberEntry, membership_world


def test_a_healthy_cluster_has_no_fault(tmp_path) -> None:
    want = desired_cluster(tmp_path)
    assert diagnose(want.cluster, membership_world(want).observe()) == ()


def test_status_and_members_advise_the_same(tmp_path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.stop("n3")
    world.machines["n3"].log = None
    now = world.observe()
    (found,) = diagnose(want.cluster, now)
    assert (found.row.node, found.fault) == ("n3", Fault.DATA_GONE)
    assert "`replace-node --name n3`" in found.advice
    assert status(want.cluster, now, {}).advice == (found.advice,)
    assert [row.fix for row in _rows(want.cluster, now)] == ["", "", found.advice]


def test_stray_member_with_a_nodes_name_is_advised_for_removal_by_id(tmp_path) -> None:
    """`remove-node --name n3` would mean the healthy member."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.roster[0x77] = MemberEntry(0x77, "n3", "https://10.9.9.9:2380", learner=False, started=True)
    (found,) = diagnose(want.cluster, world.observe())
    assert (found.row.id, found.fault) == (0x77, Fault.MEMBERSHIP)
    assert found.advice.endswith("`remove-node --name 77`")


def test_a_new_node_out_of_reach_is_not_to_be_replaced(tmp_path) -> None:
    now = replace(membership_world(desired_cluster(tmp_path)).observe(), unreachable={"n4": "no route"})
    (found,) = diagnose(desired_cluster(tmp_path, 4).cluster, now)
    assert (found.fault, found.advice) == (Fault.DOWN, "the state of n4 is unknown: no route")
