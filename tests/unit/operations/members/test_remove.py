"""The planners of remove-node, replace-node, promote and move-leader, in a world whose member list changes."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.members import move_leader, promote
from etcdctl_remote.operations.status.members import _rows
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.permit import risks
from etcdctl_remote.plan.quorum_gate import Risk
from etcdctl_remote.plan.step import Fact, Transient
from etcdctl_remote.plan.steps.leadership import MoveLeader
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, run
from tests.simulation.membership import MemberEntry, MembershipWorld, membership_world
from tests.unit.operations.members.removal_plans import AT, plan_removal, without_node


def settled(want: DesiredState, world: MembershipWorld, name: str) -> None:
    """Assert that the member is gone from the list, its host and the units, its data is kept, and the others converged."""
    left = replace(want, cluster=without_node(want.cluster, name))
    machine = world.machines[name]
    assert sorted(e.peer for e in world.roster.values()) == sorted(
        map(left.cluster.peer_url, left.cluster.nodes)
    )
    assert not machine.running
    assert (machine.log, machine.aside, machine.unit) == (None, [machine.aside[0]], "")
    now = world.observe()
    hosts = {node: host for node, host in now.hosts.items() if node != name}
    assert not planner.plan(left, replace(now, hosts=hosts))
    assert world.removed_leading == []
    world.write("after")


@pytest.mark.parametrize("size", [2, 3, 5])
@pytest.mark.parametrize("name", ["n1", "n2"])
@pytest.mark.parametrize("leader", ["n1", "n2"])
def test_any_member_can_be_removed_without_restarting_the_others(
    tmp_path: Path, size: int, name: str, leader: str
) -> None:
    want = desired_cluster(tmp_path, size)
    world = membership_world(want)
    world.leader = leader
    todo = plan_removal(want, world.observe(), name)
    run(todo, world)
    settled(want, world, name)
    assert all(machine.starts == 1 for machine in world.machines.values())
    assert not plan_removal(want, world.observe(), name)


@pytest.mark.slow
@pytest.mark.parametrize("leader", ["n1", "n3"])
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path, leader: str) -> None:
    want = desired_cluster(tmp_path)
    total = plan_removal(want, membership_world(want).observe(), "n1").changes
    for cut in range(total):
        world = membership_world(want)
        world.leader = leader
        world.budget = cut
        with pytest.raises(Crash):
            run(plan_removal(want, world.observe(), "n1"), world)
        world.budget = None
        world.write("between")
        run(plan_removal(want, world.observe(), "n1"), world)
        settled(want, world, "n1")


def test_member_whose_advertise_name_was_edited_can_be_removed(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    node = replace(want.cluster.node("n3"), advertise="n3.example.net")
    edited = replace(want, cluster=replace(want.cluster, nodes=(*want.cluster.nodes[:2], node)))
    with pytest.raises(Refused) as caught:
        planner.plan(edited, world.observe())
    assert "`readdress`" in caught.value.hosts["n3"]
    run(plan_removal(edited, world.observe(), "n3"), world)
    settled(want, world, "n3")


def test_unreachable_member_is_removed_without_touching_its_host(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.stop("n3")
    now = world.observe()
    hosts = {name: host for name, host in now.hosts.items() if name != "n3"}
    lost = replace(now, hosts=hosts, unreachable={"n3": "no route to host"})
    todo = plan_removal(want, lost, "n3")
    assert todo.hosts == ("n1", "n2")
    assert any("n3 is unreachable" in note for note in todo.notes)
    assert not any("n3 is the leader" in note for note in todo.notes)
    run(todo, world)
    assert len(world.roster) == 2
    assert world.machines["n3"].log == world.acknowledged


def test_member_is_matched_by_its_whole_address_not_a_prefix(tmp_path: Path) -> None:
    text = (
        'cluster: demo\nversion: "3.6.14"\nnodes: {a: 10.0.0.21, b: 10.0.0.2, c: 10.0.0.22, d: 10.0.0.212}\n'
    )
    base = desired_cluster(tmp_path, 1)
    cluster = reader.parse(text, tmp_path / "inventory.yaml")
    other = tmp_path / "other"
    other.mkdir()
    store = Store(other / "certs")
    store.save(store.prepare(cluster, AT))
    want = DesiredState(cluster, store.prepare(cluster, AT), base.archives)
    for name in ("a", "b", "c"):
        world = membership_world(want)
        run(plan_removal(want, world.observe(), name), world)
        settled(want, world, name)


def test_last_voter_cannot_be_removed(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path, 1)
    world = membership_world(want)
    with pytest.raises(UsageError, match="n1 is the only voter"):
        plan_removal(want, world.observe(), "n1")


@pytest.mark.parametrize(("size", "named"), [(2, True), (3, True), (4, False), (5, False)])
def test_removal_that_leaves_no_spare_member_is_flagged_as_a_risk(
    tmp_path: Path, size: int, named: bool
) -> None:
    want = desired_cluster(tmp_path, size)
    found = risks(plan_removal(want, membership_world(want).observe(), "n2"))
    assert (Risk.THIN in found) == named


def test_a_removal_that_costs_the_quorum_is_refused(tmp_path: Path) -> None:
    """One of three is dead. Removing a second would leave one serving member of two."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.stop("n3")
    todo = plan_removal(want, world.observe(), "n2")
    with pytest.raises(Refused, match="without n2, only 1 of 2 voters would be available"):
        run(todo, world)
    assert len(world.roster) == 3


@pytest.mark.parametrize("name", ["old", "77"])
def test_member_missing_from_the_inventory_is_removed_by_name_or_id(tmp_path: Path, name: str) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.roster[0x77] = MemberEntry(0x77, "old", "https://10.9.9.9:2380")
    run(plan_removal(want, world.observe(), name), world)
    assert 0x77 not in world.roster
    assert len(world.roster) == 3


def test_ambiguous_or_unknown_member_names_are_refused(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    for id in (0x77, 0x78):
        world.roster[id] = MemberEntry(id, "old", f"https://10.9.9.{id}:2380")
    with pytest.raises(UsageError, match="2 members are named old"):
        plan_removal(want, world.observe(), "old")
    own = world.who["n2"]
    with pytest.raises(UsageError, match="is the node n2"):
        plan_removal(want, world.observe(), f"{own:x}")
    with pytest.raises(UsageError, match="no node or member is named n9; nothing was changed"):
        plan_removal(want, world.observe(), "n9")


def test_without_a_quorum_nothing_is_planned(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.stop("n1")
    world.stop("n2")
    with pytest.raises(Refused, match="the member list is unknown"):
        plan_removal(want, world.observe(), "n3")


# -- promote, move-leader, members ---------------------------------------------------------------


def test_move_leader_transfers_to_the_named_member_or_a_follower(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.leader = "n1"
    run(move_leader.plan(want.cluster, world.observe(), "n3"), world)
    assert world.leader == "n3"
    run(move_leader.plan(want.cluster, world.observe(), ""), world)
    assert world.leader != "n3"
    todo = move_leader.plan(want.cluster, world.observe(), world.leader or "")
    assert not todo
    assert "is already the leader" in todo.notes[0]
    assert isinstance(todo.notes[0], Fact)
    world.leader = "n1"
    world.stop("n2")
    with pytest.raises(Refused, match="n2 is unhealthy, so it cannot become the leader"):
        move_leader.plan(want.cluster, world.observe(), "n2")
    steps = [s for stage in move_leader.plan(want.cluster, world.observe(), "").stages for s in stage.steps]
    assert [(s.host, s.to) for s in steps if isinstance(s, MoveLeader)] == [("n1", "n3")]


@pytest.mark.parametrize("ill", [{"halting": "reboot at noon"}, {"packaging": "dpkg"}])
def test_leadership_is_not_moved_to_a_host_about_to_go_down(tmp_path: Path, ill: dict[str, str]) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.leader = "n1"
    before = world.observe()
    now = replace(before, hosts={**before.hosts, "n3": replace(before.hosts["n3"], **ill)})  # type: ignore[arg-type]
    with pytest.raises(Refused, match=r"n3.*, so it should not become the leader; nothing was changed"):
        move_leader.plan(want.cluster, now, "n3")
    steps = [s for stage in move_leader.plan(want.cluster, now, "").stages for s in stage.steps]
    assert [s.to for s in steps if isinstance(s, MoveLeader)] == ["n2"]
    gate = move_leader.plan(want.cluster, before, "n3").stages[0].gate
    assert gate
    assert "n3" in (gate(now) or "")
    hosts = {name: host if name == "n1" else replace(host, **ill) for name, host in before.hosts.items()}  # type: ignore[arg-type]
    with pytest.raises(Refused, match=r"no other voter is ready to take over: .*n2"):
        move_leader.plan(want.cluster, replace(before, hosts=hosts), "")


def test_move_leader_waits_for_a_host_that_just_booted(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.leader = "n1"
    later = world.observe()

    def booted(*names: str) -> ClusterState:
        return replace(
            later, hosts={**later.hosts, **{n: replace(later.hosts[n], booted=4.0) for n in names}}
        )

    assert move_leader.plan(want.cluster, booted("n3"), "").stages[0].steps[0].to == "n2"
    for to in ("", "n3"):
        gate = move_leader.plan(want.cluster, booted("n2", "n3"), to).stages[0].gate
        reason = gate(booted("n2", "n3"))
        assert isinstance(reason, Transient)
        assert reason == "n3 booted only 4 s ago"
        assert gate(later) is None


def test_only_learners_are_promoted(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    assert "n2 is already a voter" in promote.plan(want.cluster, world.observe(), "n2").notes
    assert "there is no learner" in promote.plan(want.cluster, world.observe(), "").notes
    world.roster[world.who["n3"]].learner = True
    run(promote.plan(want.cluster, world.observe(), ""), world)
    assert not world.roster[world.who["n3"]].learner
    del world.roster[world.who["n3"]]
    world.stop("n3")
    with pytest.raises(UsageError, match="n3 is not a member"):
        promote.plan(want.cluster, world.observe(), "n3")


def test_promote_skips_an_unreachable_host_and_updates_it_later(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.roster[world.who["n3"]].learner = True
    now = world.observe()
    away = replace(
        now, hosts={name: now.hosts[name] for name in ("n1", "n3")}, unreachable={"n2": "timed out"}
    )
    todo = promote.plan(want.cluster, away, "n3")
    assert (todo.left_out, todo.incomplete) == (("n2",), True)
    assert "n2 is left out, so its unit keeps the old member list: timed out" in todo.notes
    run(todo, world)
    machine = world.machines["n2"]
    old = machine.unit.replace(",n3=https://10.0.0.3:2380", "")
    machine.paths[Layout.UNIT] = replace(machine.paths[Layout.UNIT], text=old)
    later = promote.plan(want.cluster, world.observe({"n2": (Layout.UNIT,)}), "n3")
    assert (later.left_out, later.incomplete) == ((), False)
    assert [str(step) for stage in later.stages for step in stage.steps] == [f"write {Layout.UNIT}"]
    run(later, world)
    assert not promote.plan(want.cluster, world.observe({"n2": (Layout.UNIT,)}), "n3")


def test_every_member_is_listed_with_what_to_do(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path, 5)
    world = membership_world(desired_cluster(tmp_path, 4), [want])
    world.leader = "n1"
    world.roster[world.who["n2"]].learner = True
    world.roster[world.who["n4"]].peer = world.machines["n4"].peer = "https://10.0.0.44:2380"
    world.roster[0x77] = MemberEntry(0x77, "", "https://10.9.9.9:2380", learner=True, started=False)
    world.stop("n3")
    world.machines["n3"].log = None
    rows = {row.node or f"{row.id:x}": row for row in _rows(want.cluster, world.observe())}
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
        == "n5 is in the inventory but not in the member list: run `add-node --name n5` to add it"
    )
    assert "`remove-node --name 77`" in rows["77"].fix


def test_plan_notes_that_an_unreachable_leader_cannot_hand_over(tmp_path: Path) -> None:
    """Its etcd is healthy, but its sshd is not. The plan warns that writes will wait for an election."""
    want = desired_cluster(tmp_path)
    now = membership_world(want).observe()
    leader = now.leader or ""
    hosts = {name: host for name, host in now.hosts.items() if name != leader}
    lost = replace(now, hosts=hosts, unreachable={leader: "timed out"})
    assert any(
        f"{leader} is the leader and cannot be asked" in note
        for note in plan_removal(want, lost, leader).notes
    )


@pytest.mark.parametrize("linked", [True, False])
def test_removing_an_unreachable_member_that_may_still_vote_is_a_risk(tmp_path: Path, linked: bool) -> None:
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.leader = "n1"
    now = world.observe()
    ids = {name: host.member_id or 0 for name, host in now.hosts.items()}
    links = frozenset([ids["n2"], *([ids["n3"]] if linked else [])])
    hosts = {name: replace(host, wire=Wire(Served(), Served(), links)) for name, host in now.hosts.items()}
    lost = replace(now, hosts={"n1": hosts["n1"], "n2": now.hosts["n2"]}, unreachable={"n3": "timed out"})
    todo = plan_removal(want, lost, "n3")
    assert (
        any("n3 may still be running and voting: n1 reported a link to it" in note for note in todo.notes)
        == linked
    )
    assert risks(todo) == ((Risk.THIN,) if linked else ())


def test_follower_can_be_removed_while_the_leaders_host_is_unreachable(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path, 5)
    world = membership_world(want)
    world.leader = "n5"
    now = world.observe()
    hosts = {name: host for name, host in now.hosts.items() if name != "n5"}
    lost = replace(now, hosts=hosts, unreachable={"n5": "timed out"})
    handing = next(
        stage for stage in plan_removal(want, lost, "n4").stages if stage.title.startswith("Transfer")
    )
    assert handing.until
    assert handing.until(lost) is None
    world.leader = "n4"
    assert handing.until(world.observe()) == "n4 is still the leader"
