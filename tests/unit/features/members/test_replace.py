"""The planner of replace-node, in a world whose member list changes.

The `world` is a simulated cluster, and `run` executes a plan in it. `world.membership.roster` is etcd's member list by ID,
and `world.membership.member_id_on` has the ID of each host's member. A machine's `log` is its data: the list of written
keys, or None if it has no data. A plan without steps is false. `by` is the node of the new member; empty means the same
host. While a replacement is under way, a note on the host of the new member records it, so that a second run continues
instead of beginning again.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.members.add import plan as plan_addition
from etcdctl_remote.plan.permit import risks
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.membership import JoinAsLearner, PromoteMember, RemoveMember
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import World, run
from tests.simulation.kills import killed_runs
from tests.simulation.membership import lose_data, membership_world
from tests.unit.features.members.removal_plans import without_node
from tests.unit.features.members.replacement_plans import plan_replacement


def delete_notes(world: World) -> None:
    """Delete the notes of the pending change, as a successful run does."""
    for machine in world.machines.values():
        machine.paths.pop(Layout.PENDING_CHANGE, None)


def assert_converged(desired: DesiredState, world: World, gone: str = "") -> None:
    """Assert that all expected members are voters with all data, and that a deploy has nothing to do.

    `gone` is a node that has left the cluster.
    """
    left = replace(desired, cluster=without_node(desired.cluster, gone))
    state = world.observe()
    hosts = {name: host for name, host in state.hosts.items() if name != gone}
    assert not planner.plan(left, replace(state, hosts=hosts))
    assert len(world.membership.voters()) == len(left.cluster.nodes) == len(world.membership.roster)
    assert all(world.machines[node.name].log == world.acknowledged for node in left.cluster.nodes)
    assert world.membership.removed_leading == []  # no member was removed while it was the leader


# The member to replace, the node that replaces it (empty: the same host), and the node that has lost its data.
# "n2 and all" means that its whole host was reinstalled.
CASES = [
    pytest.param("n1", "", "", id="same host, healthy"),
    pytest.param("n2", "", "n2", id="same host, data lost"),
    pytest.param("n2", "", "n2 and all", id="same host, reinstalled"),
    pytest.param("n2", "n4", "", id="another host, healthy"),
    pytest.param("n1", "n4", "n1", id="another host, dead"),
]


def before_replacement(tmp_path: Path, by: str, lost: str) -> tuple[DesiredState, World]:
    """Return a cluster of n1 to n3, with a blank n4 if `by` is given. See `CASES` for the arguments."""
    desired = desired_cluster(tmp_path, size=4) if by else desired_cluster(tmp_path)
    world = membership_world(desired_cluster(tmp_path), extra=[desired])
    world.leader = "n3" if lost else "n1"
    if lost:
        lose_data(world, lost.removesuffix(" and all"), all_of_it=lost.endswith(" and all"))
    return desired, world


@pytest.mark.parametrize(("name", "by", "lost"), CASES)
def test_member_is_replaced_by_a_new_member_with_a_new_id(
    tmp_path: Path, name: str, by: str, lost: str
) -> None:
    desired, world = before_replacement(tmp_path, by, lost)
    old_id = world.membership.member_id_on[name]
    starts = {node: machine.starts for node, machine in world.machines.items()}
    run(plan_replacement(desired, world.observe(), name, by), world)
    assert_converged(desired, world, gone=name if by else "")
    assert old_id not in world.membership.roster
    assert all(
        world.machines[node].starts == count for node, count in starts.items() if node not in (name, by)
    )
    assert len(world.machines[name].aside) == (0 if lost else 1)  # any old data was moved aside


def test_etcd_is_on_the_host_before_the_old_member_is_removed(tmp_path: Path) -> None:
    """A download that fails must not leave the cluster a voter short."""
    desired, world = before_replacement(tmp_path, by="", lost="")
    lose_data(world, "n2")
    state = world.observe()
    state = replace(state, hosts={**state.hosts, "n2": replace(state.hosts["n2"], releases=frozenset())})
    kinds = [type(step) for step in plan_replacement(desired, state, "n2", by="").steps]
    assert kinds[0] is InstallRelease
    assert kinds.count(InstallRelease) == kinds.count(RemoveMember) == 1


def test_recently_booted_host_does_not_require_the_cluster_name(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=4)
    state = membership_world(desired_cluster(tmp_path), extra=[desired]).observe()
    hosts = {**state.hosts, "n1": replace(state.hosts["n1"], booted=4.0)}
    plan = plan_replacement(desired, replace(state, hosts=hosts), "n3", by="n4")
    assert [risk for risk in risks(plan) if risk.severe] == []  # only a severe risk needs the name


def test_replace_is_refused_before_removal_if_another_learner_exists(tmp_path: Path) -> None:
    """etcd allows one learner at a time, so the task would stop after the removal, with two voters left."""
    desired = desired_cluster(tmp_path, size=4)
    world = membership_world(desired_cluster(tmp_path), extra=[desired])
    plan = plan_addition(desired, world.observe(), ["n4"])
    without_promotion = tuple(stage for stage in plan.stages if not stage.title.startswith("Promote"))
    run(replace(plan, stages=without_promotion), world)

    with pytest.raises(Refused) as caught:
        plan_replacement(desired, world.observe(), "n3", by="")
    assert (
        "would not add n3 once the old member n3 is removed: n4 is a learner, and etcd has only one at a time: "
        "run `add-node --name n4` (or `remove-node --name n4`)" in caught.value.message
    )
    assert len(world.membership.roster) == 4

    # Once n4 is a voter, the replacement works.
    run(plan_addition(desired, world.observe(), ["n4"]), world)
    run(plan_replacement(desired, world.observe(), "n3", by=""), world)
    assert_converged(desired, world)


@pytest.mark.long
@pytest.mark.parametrize(("name", "by", "lost"), CASES)
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path, name: str, by: str, lost: str) -> None:
    desired, start = before_replacement(tmp_path, by, lost)
    for world in killed_runs(start, lambda world: plan_replacement(desired, world.observe(), name, by)):
        world.write("between")
        run(plan_replacement(desired, world.observe(), name, by), world)
        assert_converged(desired, world, gone=name if by else "")
        assert len(world.machines[name].aside) == (0 if lost else 1)
        assert not plan_replacement(desired, world.observe(), name, by), (
            "a third run, after a kill before the final check, must have nothing to do"
        )


def test_rerun_keeps_the_new_member_while_the_pending_note_exists(tmp_path: Path) -> None:
    desired, world = before_replacement(tmp_path, by="", lost="")
    first_plan = plan_replacement(desired, world.observe(), "n2", by="")
    run(first_plan, world)
    again = plan_replacement(desired, world.observe(), "n2", by="")
    assert not again
    assert "already added the new member, and it is kept" in " ".join(again.note_texts)
    assert plan_replacement(desired, world.observe(), "n3", by="").changes == first_plan.changes, (
        "the note is about n2"
    )

    # A new member that has lost its data is replaced, despite the note.
    lose_data(world, "n2")
    new_id = world.membership.member_id_on["n2"]
    run(plan_replacement(desired, world.observe(), "n2", by=""), world)
    assert new_id not in world.membership.roster
    assert not plan_replacement(desired, world.observe(), "n2", by="")

    # Without the note, the same command begins another replacement.
    delete_notes(world)
    assert plan_replacement(desired, world.observe(), "n2", by="").changes == first_plan.changes


def test_learner_without_data_is_replaced_despite_a_kill_at_any_step(tmp_path: Path) -> None:
    """The learner is the new member of an interrupted replacement. Without its data it must not start under its ID."""
    desired, start = before_replacement(tmp_path, by="", lost="n2")
    first = plan_replacement(desired, start.observe(), "n2", by="")
    run(replace(first, stages=first.stages[:-1]), start)  # all but the promotion
    learner = start.membership.member_id_on["n2"]
    assert start.membership.roster[learner].learner
    lose_data(start, "n2")

    worlds = killed_runs(start, lambda world: plan_replacement(desired, world.observe(), "n2", by=""))
    assert len(worlds) > 5
    for world in worlds:
        run(plan_replacement(desired, world.observe(), "n2", by=""), world)
        assert_converged(desired, world)
        assert learner not in world.membership.roster


@pytest.mark.parametrize("size", [2, 4])
@pytest.mark.long
def test_killed_replacement_by_another_host_finishes_at_any_size(tmp_path: Path, size: int) -> None:
    new = f"n{size + 1}"
    desired = desired_cluster(tmp_path, size + 1)
    start = membership_world(desired_cluster(tmp_path, size), extra=[desired])
    for world in killed_runs(start, lambda world: plan_replacement(desired, world.observe(), "n1", new)):
        run(plan_replacement(desired, world.observe(), "n1", new), world)
        assert_converged(desired, world, gone="n1")


def test_existing_voter_cannot_be_the_replacement(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=5)
    world = membership_world(desired_cluster(tmp_path, size=5), extra=[desired])
    with pytest.raises(Refused, match="n4 is already a voter, so n5 would be removed") as caught:
        plan_replacement(desired, world.observe(), "n5", by="n4")
    assert "`remove-node --name n5`" in (caught.value.hint or "")


@pytest.mark.parametrize(
    ("host", "text", "resumed"),
    [
        # The host with the note, and the note: the task, the old node, and the old member's ID.
        # `{n5:x}` stands for the ID of n5's member, in hex.
        ("n4", "replace-node n5 {n5:x}", True),
        ("n4", "replace-node n5 77", False),
        ("n4", "replace-node n3 {n5:x}", False),
        ("n4", "remove-node n5 {n5:x}", False),
        ("n3", "replace-node n5 {n5:x}", False),
    ],
)
def test_voter_is_accepted_as_replacement_only_with_a_matching_note(
    tmp_path: Path, host: str, text: str, resumed: bool
) -> None:
    desired = desired_cluster(tmp_path, size=5)
    world = membership_world(desired)
    world.write_files(
        host, [FileSpec(Layout.PENDING_CHANGE, f"{text}\n".format(**world.membership.member_id_on).encode())]
    )
    if resumed:
        run(plan_replacement(desired, world.observe(), "n5", by="n4"), world)
        assert_converged(desired, world, gone="n5")
    else:
        with pytest.raises(Refused, match="n4 is already a voter"):
            plan_replacement(desired, world.observe(), "n5", by="n4")


@pytest.mark.parametrize("by", ["", "n2"])
def test_only_voter_cannot_be_replaced(tmp_path: Path, by: str) -> None:
    desired = desired_cluster(tmp_path, size=2)
    world = membership_world(desired_cluster(tmp_path, size=1), extra=[desired])
    with pytest.raises(Refused, match="n1 is the only voter of demo; nothing was changed") as caught:
        plan_replacement(desired, world.observe(), "n1", by)
    assert "first add another node with `add-node`" in (caught.value.hint or "")


@pytest.mark.parametrize(("lost", "first"), [("", JoinAsLearner), ("n2", RemoveMember)])
def test_new_member_joins_first_unless_the_old_member_is_dead(tmp_path: Path, lost: str, first: type) -> None:
    """With a dead member, etcd would not add the new one in time, so the dead one is removed first."""
    desired, world = before_replacement(tmp_path, by="n4", lost=lost)
    steps = plan_replacement(desired, world.observe(), "n2", by="n4").steps
    assert isinstance(next(step for step in steps if isinstance(step, JoinAsLearner | RemoveMember)), first)


@pytest.mark.parametrize("leader", ["n1", "n2", "n3"])
def test_a_replaced_leader_is_promoted_through_its_successor(tmp_path, leader):
    """With auth on, older releases cannot promote through a follower."""
    desired, world = before_replacement(tmp_path, by="", lost="")
    world.leader = leader
    state = world.observe()
    with_reversed_lists = {
        name: replace(host, members=host.members[::-1]) for name, host in state.hosts.items()
    }
    steps = plan_replacement(desired, replace(state, hosts=with_reversed_lists), leader, by="").steps
    (successor,) = (step.to for step in steps if isinstance(step, MoveLeader))
    assert [step.host for step in steps if isinstance(step, PromoteMember)] == [successor]
