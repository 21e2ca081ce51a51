"""The planners of remove-node, promote and move-leader, and the rows of `members`.

The `world` is a simulated cluster, and `run` executes a plan in it. `world.membership.roster` is etcd's member list by ID,
and `world.membership.member_id_on` has the ID of each host's member. A machine's `log` is its data: the list of written
keys, or None if it has no data. A plan without steps is false.

A stage's `gate` is checked before the stage, and its `until` is awaited afterwards. Each returns None if it is satisfied,
and otherwise the reason. `Risk.THIN` means that no spare member is left.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.members import move_leader, promote
from etcdctl_remote.features.members.members import _rows
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.permit import risks
from etcdctl_remote.plan.quorum_gate import Risk
from etcdctl_remote.plan.step import Transient
from etcdctl_remote.plan.steps.leadership import MoveLeader
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import World, run
from tests.simulation.kills import killed_runs
from tests.simulation.membership import membership_world
from tests.simulation.parts.membership import MemberEntry
from tests.unit.features.members.removal_plans import AT, plan_removal, without_node

ANY_NODE = ""
"""No node is named, so `move-leader` or `promote` chooses."""


def assert_removed(desired: DesiredState, world: World, name: str) -> None:
    """Assert that the member is gone from the list, its host and the units, its data is kept, and the others converged."""
    left = replace(desired, cluster=without_node(desired.cluster, name))
    machine = world.machines[name]
    assert sorted(entry.peer for entry in world.membership.roster.values()) == sorted(
        map(left.cluster.peer_url, left.cluster.nodes)
    )
    assert not machine.running
    assert machine.log is None
    assert len(machine.aside) == 1
    assert machine.unit == ""
    state = world.observe()
    hosts = {node: host for node, host in state.hosts.items() if node != name}
    assert not planner.plan(left, replace(state, hosts=hosts))
    assert world.membership.removed_leading == []  # no member was removed while it was the leader
    world.write("after")


@pytest.mark.parametrize("size", [2, 3, 5])
@pytest.mark.parametrize("name", ["n1", "n2"])
@pytest.mark.parametrize("leader", ["n1", "n2"])
def test_any_member_can_be_removed_without_restarting_the_others(
    tmp_path: Path, size: int, name: str, leader: str
) -> None:
    desired = desired_cluster(tmp_path, size)
    world = membership_world(desired)
    world.leader = leader
    plan = plan_removal(desired, world.observe(), name)
    run(plan, world)
    assert_removed(desired, world, name)
    assert all(machine.starts == 1 for machine in world.machines.values())  # only the first start
    assert not plan_removal(desired, world.observe(), name)


@pytest.mark.slow
@pytest.mark.parametrize("leader", ["n1", "n3"])
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path, leader: str) -> None:
    desired = desired_cluster(tmp_path)
    start = membership_world(desired)
    start.leader = leader
    for world in killed_runs(start, lambda world: plan_removal(desired, world.observe(), "n1")):
        world.write("between")
        run(plan_removal(desired, world.observe(), "n1"), world)
        assert_removed(desired, world, "n1")


def test_member_whose_advertise_name_was_edited_can_be_removed(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    node = replace(desired.cluster.node("n3"), advertise="n3.example.net")
    edited = replace(desired, cluster=replace(desired.cluster, nodes=(*desired.cluster.nodes[:2], node)))
    with pytest.raises(Refused) as caught:
        planner.plan(edited, world.observe())
    assert "`readdress`" in caught.value.hosts["n3"]
    run(plan_removal(edited, world.observe(), "n3"), world)
    assert_removed(desired, world, "n3")


def test_unreachable_member_is_removed_without_touching_its_host(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.stop("n3")
    state = world.observe()
    hosts = {name: host for name, host in state.hosts.items() if name != "n3"}
    lost = replace(state, hosts=hosts, unreachable={"n3": "no route to host"})
    plan = plan_removal(desired, lost, "n3")
    assert plan.hosts == ("n1", "n2")
    assert any("n3 is unreachable" in note for note in plan.note_texts)
    assert not any("n3 is the leader" in note for note in plan.note_texts)
    run(plan, world)
    assert len(world.membership.roster) == 2
    assert world.machines["n3"].log == world.acknowledged


def test_member_is_matched_by_its_whole_address_not_a_prefix(tmp_path: Path) -> None:
    text = (
        'cluster: demo\nversion: "3.6.14"\nnodes: {a: 10.0.0.21, b: 10.0.0.2, c: 10.0.0.22, d: 10.0.0.212}\n'
    )
    # b's address is a prefix of all the others. `base` only supplies the release archives.
    base = desired_cluster(tmp_path, size=1)
    cluster = reader.parse(text, tmp_path / "inventory.yaml")
    other = tmp_path / "other"
    other.mkdir()
    store = Store(other / "certs")
    store.save(store.prepare(cluster, AT))
    desired = DesiredState(cluster, store.prepare(cluster, AT), base.archives)
    for name in ("a", "b", "c"):
        world = membership_world(desired)
        run(plan_removal(desired, world.observe(), name), world)
        assert_removed(desired, world, name)


def test_last_voter_cannot_be_removed(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=1)
    world = membership_world(desired)
    with pytest.raises(UsageError, match="n1 is the only voter"):
        plan_removal(desired, world.observe(), "n1")


@pytest.mark.parametrize(("size", "is_risky"), [(2, True), (3, True), (4, False), (5, False)])
def test_removal_that_leaves_no_spare_member_is_flagged_as_a_risk(
    tmp_path: Path, size: int, is_risky: bool
) -> None:
    desired = desired_cluster(tmp_path, size)
    plan_risks = risks(plan_removal(desired, membership_world(desired).observe(), "n2"))
    assert (Risk.THIN in plan_risks) == is_risky  # no spare member is left


def test_a_removal_that_costs_the_quorum_is_refused(tmp_path: Path) -> None:
    """One of three is dead. Removing a second would leave one serving member of two."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.stop("n3")
    plan = plan_removal(desired, world.observe(), "n2")
    with pytest.raises(Refused, match="without n2, only 1 of 2 voters would be available"):
        run(plan, world)
    assert len(world.membership.roster) == 3


@pytest.mark.parametrize("name", ["old", "77"])
def test_member_missing_from_the_inventory_is_removed_by_name_or_id(tmp_path: Path, name: str) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.membership.roster[0x77] = MemberEntry(0x77, "old", "https://10.9.9.9:2380")
    run(plan_removal(desired, world.observe(), name), world)
    assert 0x77 not in world.membership.roster
    assert len(world.membership.roster) == 3


def test_ambiguous_or_unknown_member_names_are_refused(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    for id in (0x77, 0x78):
        world.membership.roster[id] = MemberEntry(id, "old", f"https://10.9.9.{id}:2380")
    with pytest.raises(UsageError, match="2 members are named old"):
        plan_removal(desired, world.observe(), "old")
    n2_id = world.membership.member_id_on["n2"]
    with pytest.raises(UsageError, match="is the node n2"):
        plan_removal(desired, world.observe(), f"{n2_id:x}")
    with pytest.raises(UsageError, match="no node or member is named n9; nothing was changed"):
        plan_removal(desired, world.observe(), "n9")


def test_without_a_quorum_nothing_is_planned(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.stop("n1")
    world.stop("n2")
    with pytest.raises(Refused, match="the member list is unknown"):
        plan_removal(desired, world.observe(), "n3")


# -- promote, move-leader, members ---------------------------------------------------------------


def test_move_leader_transfers_to_the_named_member_or_a_follower(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.leader = "n1"
    run(move_leader.plan(desired.cluster, world.observe(), "n3"), world)
    assert world.leader == "n3"
    run(move_leader.plan(desired.cluster, world.observe(), ANY_NODE), world)
    assert world.leader != "n3"

    # A move to the leader has no steps.
    transfer = move_leader.plan(desired.cluster, world.observe(), world.leader or "")
    assert not transfer
    assert "is already the leader" in transfer.note_texts[0]
    assert transfer.notes[0].kind == "fact"

    # A stopped member is refused if it is named, and is passed over otherwise.
    world.leader = "n1"
    world.stop("n2")
    with pytest.raises(Refused, match="n2 is unhealthy, so it cannot become the leader"):
        move_leader.plan(desired.cluster, world.observe(), "n2")
    steps = move_leader.plan(desired.cluster, world.observe(), ANY_NODE).steps
    assert [(step.host, step.to) for step in steps if isinstance(step, MoveLeader)] == [("n1", "n3")]


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param({"halting": "reboot at noon"}, id="a shutdown is scheduled"),
        pytest.param({"packaging": "dpkg"}, id="a package manager runs"),
    ],
)
def test_leadership_is_not_moved_to_a_host_about_to_go_down(tmp_path: Path, fields: dict[str, str]) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.leader = "n1"
    before = world.observe()
    state = replace(before, hosts={**before.hosts, "n3": replace(before.hosts["n3"], **fields)})  # type: ignore[arg-type]
    with pytest.raises(Refused, match=r"n3.*, so it should not become the leader; nothing was changed"):
        move_leader.plan(desired.cluster, state, "n3")
    steps = move_leader.plan(desired.cluster, state, ANY_NODE).steps
    assert [step.to for step in steps if isinstance(step, MoveLeader)] == ["n2"]

    # The gate notices a host that begins to go down after the plan was made.
    gate = move_leader.plan(desired.cluster, before, "n3").stages[0].gate
    assert gate
    assert "n3" in (gate(state) or "")

    # Both followers are about to go down.
    hosts = {name: host if name == "n1" else replace(host, **fields) for name, host in before.hosts.items()}  # type: ignore[arg-type]
    with pytest.raises(Refused, match=r"no other voter is ready to take over: .*n2"):
        move_leader.plan(desired.cluster, replace(before, hosts=hosts), ANY_NODE)


def test_move_leader_waits_for_a_host_that_just_booted(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.leader = "n1"
    long_after_boot = world.observe()

    def state_after_boot(*names: str) -> ClusterState:
        just_booted = {name: replace(long_after_boot.hosts[name], booted=4.0) for name in names}
        return replace(long_after_boot, hosts={**long_after_boot.hosts, **just_booted})

    # A follower that has run for longer is preferred. If there is none, the gate waits.
    assert move_leader.plan(desired.cluster, state_after_boot("n3"), ANY_NODE).stages[0].steps[0].to == "n2"
    for to in (ANY_NODE, "n3"):
        gate = move_leader.plan(desired.cluster, state_after_boot("n2", "n3"), to).stages[0].gate
        reason = gate(state_after_boot("n2", "n3"))
        assert isinstance(reason, Transient)  # a reason that goes away by itself
        assert reason.text == "n3 booted only 4 s ago"
        assert gate(long_after_boot) is None


def test_only_learners_are_promoted(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    assert "n2 is already a voter" in promote.plan(desired.cluster, world.observe(), "n2").note_texts
    assert "there is no learner" in promote.plan(desired.cluster, world.observe(), ANY_NODE).note_texts

    world.membership.roster[world.membership.member_id_on["n3"]].learner = True
    run(promote.plan(desired.cluster, world.observe(), ANY_NODE), world)
    assert not world.membership.roster[world.membership.member_id_on["n3"]].learner

    del world.membership.roster[world.membership.member_id_on["n3"]]
    world.stop("n3")
    with pytest.raises(UsageError, match="n3 is not a member"):
        promote.plan(desired.cluster, world.observe(), "n3")


def test_promote_skips_an_unreachable_host_and_updates_it_later(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.membership.roster[world.membership.member_id_on["n3"]].learner = True
    state = world.observe()
    away = replace(
        state, hosts={name: state.hosts[name] for name in ("n1", "n3")}, unreachable={"n2": "timed out"}
    )
    plan = promote.plan(desired.cluster, away, "n3")
    assert plan.left_out == ("n2",)
    assert plan.incomplete
    assert "n2 is left out, so its unit keeps the old member list: timed out" in plan.note_texts
    run(plan, world)

    # n2 is back, and its unit lacks n3.
    machine = world.machines["n2"]
    old = machine.unit.replace(",n3=https://10.0.0.3:2380", "")
    machine.paths[Layout.UNIT] = replace(machine.paths[Layout.UNIT], text=old)
    later = promote.plan(desired.cluster, world.observe({"n2": (Layout.UNIT,)}), "n3")
    assert later.left_out == ()
    assert not later.incomplete
    assert [str(step) for step in later.steps] == [f"write {Layout.UNIT}"]
    run(later, world)
    assert not promote.plan(desired.cluster, world.observe({"n2": (Layout.UNIT,)}), "n3")


def test_every_member_is_listed_with_its_role_and_a_fix(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=5)
    world = membership_world(desired_cluster(tmp_path, size=4), extra=[desired])
    world.leader = "n1"
    # n2 is a learner, n3 has lost its data, n4 is at another address, and n5 has not joined. Member 77 is a "ghost": the
    # inventory lacks it.
    world.membership.roster[world.membership.member_id_on["n2"]].learner = True
    world.membership.roster[world.membership.member_id_on["n4"]].peer = world.machines["n4"].peer = (
        "https://10.0.0.44:2380"
    )
    world.membership.roster[0x77] = MemberEntry(
        0x77, "", "https://10.9.9.9:2380", learner=True, started=False
    )
    world.stop("n3")
    world.machines["n3"].log = None
    rows = {row.node or f"{row.id:x}": row for row in _rows(desired.cluster, world.observe())}
    assert [(name, row.role) for name, row in rows.items()] == [
        ("n1", "leader"),
        ("n2", "learner"),
        ("n3", "voter"),
        ("n4", "voter"),
        ("n5", "not a member"),
        ("77", "ghost"),
    ]
    assert rows["n1"].fix == ""
    assert "`replace-node --name n3`" in rows["n3"].fix
    assert "`readdress`" in rows["n4"].fix
    assert (
        rows["n5"].fix
        == "n5 is in the inventory but not in the member list; run `add-node --name n5` to add it"
    )
    assert "`remove-node --name 77`" in rows["77"].fix


def test_plan_notes_that_an_unreachable_leader_cannot_hand_over(tmp_path: Path) -> None:
    """Its etcd is healthy, but its sshd is not. The plan warns that writes will wait for an election."""
    desired = desired_cluster(tmp_path)
    state = membership_world(desired).observe()
    leader = state.leader or ""
    hosts = {name: host for name, host in state.hosts.items() if name != leader}
    lost = replace(state, hosts=hosts, unreachable={leader: "timed out"})
    assert any(
        f"{leader} is the leader and cannot be asked" in note
        for note in plan_removal(desired, lost, leader).note_texts
    )


@pytest.mark.parametrize("linked", [True, False])
def test_removing_an_unreachable_member_that_may_still_vote_is_a_risk(tmp_path: Path, linked: bool) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.leader = "n1"
    state = world.observe()
    # `links` are the peers that a member is connected to. With `linked`, n1 still has a link to the unreachable n3.
    ids = {name: host.member_id or 0 for name, host in state.hosts.items()}
    links = frozenset({ids["n2"], ids["n3"]} if linked else {ids["n2"]})
    hosts = {
        name: replace(host, wire=Wire(client=Served(), peer=Served(), links=links))
        for name, host in state.hosts.items()
    }
    lost = replace(state, hosts={"n1": hosts["n1"], "n2": state.hosts["n2"]}, unreachable={"n3": "timed out"})
    plan = plan_removal(desired, lost, "n3")
    assert (
        any(
            "n3 may still be running and voting: n1 reported a link to it" in note for note in plan.note_texts
        )
        == linked
    )
    assert risks(plan) == ((Risk.THIN,) if linked else ())


def test_follower_can_be_removed_while_the_leaders_host_is_unreachable(tmp_path: Path) -> None:
    """The stage that transfers the leadership only waits until n4 does not lead, so it needs no answer from n5."""
    desired = desired_cluster(tmp_path, size=5)
    world = membership_world(desired)
    world.leader = "n5"
    state = world.observe()
    hosts = {name: host for name, host in state.hosts.items() if name != "n5"}
    lost = replace(state, hosts=hosts, unreachable={"n5": "timed out"})
    transfer = next(
        stage for stage in plan_removal(desired, lost, "n4").stages if stage.title.startswith("Transfer")
    )
    assert transfer.until
    assert transfer.until(lost) is None
    world.leader = "n4"
    assert transfer.until(world.observe()) == "n4 is still the leader"
