"""One diagnosis for `status` and `members`."""

from dataclasses import replace

from etcdctl_remote.features.members.members import _rows
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.faults import Fault, diagnose
from tests.simulation.builders import desired_cluster
from tests.simulation.membership import membership_world
from tests.simulation.parts.membership import MemberEntry


def test_a_healthy_cluster_has_no_fault(tmp_path) -> None:
    desired = desired_cluster(tmp_path)
    assert diagnose(desired.cluster, membership_world(desired).observe()) == ()


def test_status_and_members_advise_the_same(tmp_path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.stop("n3")
    world.machines["n3"].log = None  # its data is gone
    state = world.observe()

    (diagnosis,) = diagnose(desired.cluster, state)
    assert (diagnosis.row.node, diagnosis.fault) == ("n3", Fault.DATA_GONE)
    assert "`replace-node --name n3`" in diagnosis.finding.sentence
    assert status(desired.cluster, state, {}).advice == (diagnosis.finding.sentence,)
    assert [row.fix for row in _rows(desired.cluster, state)] == ["", "", diagnosis.finding.sentence]


def test_stray_member_with_a_nodes_name_is_advised_for_removal_by_id(tmp_path) -> None:
    """`remove-node --name n3` would mean the healthy member."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    # `roster` is the member list.
    world.membership.roster[0x77] = MemberEntry(
        0x77, "n3", "https://10.9.9.9:2380", learner=False, started=True
    )
    (diagnosis,) = diagnose(desired.cluster, world.observe())
    assert (diagnosis.row.id, diagnosis.fault) == (0x77, Fault.MEMBERSHIP)
    assert diagnosis.finding.sentence.endswith("`remove-node --name 77`")


def test_a_new_node_out_of_reach_is_not_to_be_replaced(tmp_path) -> None:
    state = replace(membership_world(desired_cluster(tmp_path)).observe(), unreachable={"n4": "no route"})
    (diagnosis,) = diagnose(desired_cluster(tmp_path, size=4).cluster, state)
    assert (diagnosis.fault, diagnosis.finding.sentence) == (
        Fault.DOWN,
        "the state of n4 is unknown: no route",
    )
