"""The planners of start and stop, against a simulated cluster.

The `world` holds the simulated hosts, and `run` executes a plan in it. A machine's `log` is its data: the list of written
keys, or None if it has no data. An observed host with `endpoint=None` and `members=None` has a member that does not
answer. `UnitState()` is a stopped unit. `growing_cluster` has `start` members, and an inventory of `end` nodes.

A plan without steps is false. Its `left_out` names the nodes that it should start but cannot, and `incomplete` makes the
task fail.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import planner as deploy_planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.report import status
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.operations.deploy.start_stop import plan_start, plan_stop, stop
from etcdctl_remote.plan.conditions import would_start
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import StartEtcd
from etcdctl_remote.remote.runners import Unit
from tests.simulation.builders import blank_world, deployed_world, desired_cluster, foreign_world
from tests.simulation.cluster import ClusterWorld, Crash, Machine, run
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import replay_session
from tests.simulation.membership import growing_cluster


def observe(desired: DesiredState, world: ClusterWorld) -> ClusterState:
    """Observe the paths that the operations ask for."""
    return world.observe(dict.fromkeys(world.machines, (desired.cluster.paths.identity,)))


def start_plan(desired: DesiredState, world: ClusterWorld) -> Plan:
    return plan_start(desired.cluster, observe(desired, world))


def stop_plan(desired: DesiredState, world: ClusterWorld) -> Plan:
    return plan_stop(desired.cluster, observe(desired, world))


def step_hosts(plan: Plan) -> list[str]:
    return [step.host for step in plan.steps]


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_stop_and_start_keep_the_data_and_are_idempotent(tmp_path: Path, size: int) -> None:
    desired = desired_cluster(tmp_path, size)
    world = deployed_world(desired)
    plan = stop_plan(desired, world)
    assert "every client of demo stops working" in plan.notes[0]
    run(plan, world)
    assert not any(machine.running for machine in world.machines.values())
    assert not stop_plan(desired, world)
    run(start_plan(desired, world), world)
    assert world.has_quorum()
    assert all(machine.log == ["first"] for machine in world.machines.values())
    assert not start_plan(desired, world)


def test_stop_and_start_killed_after_any_step_are_finished_by_a_rerun(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    for kill_step in range(3):
        world = deployed_world(desired)
        for planner in (stop_plan, start_plan):
            world.steps_until_kill = kill_step
            with pytest.raises(Crash):
                run(planner(desired, world), world)
            world.steps_until_kill = None
            run(planner(desired, world), world)
            assert not planner(desired, world)
        assert all(machine.running for machine in world.machines.values())


def state_with_data_removed(desired: DesiredState, *names: str) -> ClusterState:
    """Return a state in which all members serve, although the data of the named ones was removed."""
    state = observe(desired, deployed_world(desired))
    gone = {name: replace(state.hosts[name], data=Data.EMPTY) for name in names}
    return replace(state, hosts={**state.hosts, **gone})


@pytest.mark.parametrize("answers", [True, False])
def test_stop_refuses_a_member_whose_data_was_removed(tmp_path: Path, answers: bool) -> None:
    """Whether it answers or not, the member runs only on its open files, and could never start again."""
    desired = desired_cluster(tmp_path)
    state = state_with_data_removed(desired, "n2")
    if not answers:
        silent = replace(state.hosts["n2"], endpoint=None, members=None, listed_by=None)
        state = replace(state, hosts={**state.hosts, "n2": silent})
    with pytest.raises(Refused) as caught:
        plan_stop(desired.cluster, state)
    assert caught.value.message == "n2 would not start again after a stop; nothing was changed"
    assert caught.value.hosts == {"n2": "is running, but /var/lib/etcd is empty"}
    for word in ("`backup`", "`replace-node --name n2`", "`sudo systemctl stop etcd`"):
        assert word in caught.value.hint


def test_stop_is_refused_when_a_majority_has_lost_its_data(tmp_path: Path) -> None:
    """If two of three have lost their data, `start` could not bring the cluster back."""
    desired = desired_cluster(tmp_path)
    with pytest.raises(
        Refused, match="n1, n2 would not start again after a stop, which leaves 1 of 3 members and no quorum"
    ):
        plan_stop(desired.cluster, state_with_data_removed(desired, "n1", "n2"))


def test_stop_is_refused_if_data_disappears_during_the_confirmation(tmp_path: Path) -> None:
    """An hour may pass before the answer, so the state is checked again afterwards."""
    desired = desired_cluster(tmp_path)
    # The first observation finds all data, and the second finds that n3 has lost its data.
    session = replay_session(
        desired, state_with_data_removed(desired), state_with_data_removed(desired, "n3")
    )
    with pytest.raises(Refused, match="n3 would not start again"):
        stop(session, unattended_consent([], confirm="demo"))


def test_only_stopped_members_are_started(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    plan = start_plan(desired, world)
    assert step_hosts(plan) == ["n2"]
    run(plan, world)
    assert world.machines["n1"].starts == 1  # only the start by the deploy


def test_all_are_started_together(tmp_path: Path) -> None:
    """A serial start would wait for a quorum that cannot form. Within the stage, each waits until those before it listen."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    run(stop_plan(desired, world), world)
    (stage,) = start_plan(desired, world).stages
    peers = [f"https://{node.advertised}:2380" for node in desired.cluster.nodes]
    assert stage.steps == (
        StartEtcd("n1", after=()),
        StartEtcd("n2", after=(peers[0],)),
        StartEtcd("n3", after=(peers[0], peers[1])),
    )


@pytest.mark.parametrize(("members", "nodes"), [(1, 3), (3, 5)])
def test_nodes_not_yet_added_do_not_prevent_starting_the_members(
    tmp_path: Path, members: int, nodes: int
) -> None:
    """The inventory names new nodes before they join, so the size of the majority is taken from the members' units."""
    desired, world = growing_cluster(tmp_path, members, nodes)
    world.stop_all()
    state = observe(desired, world)

    # `status` and `deploy` both advise `start`.
    advice = status(desired.cluster, state, {}).advice
    assert advice[0] == "no member responds: run `start`"
    with pytest.raises(Refused) as caught:
        deploy_planner.plan(desired, state)
    assert caught.value.hint == "run `start`"

    plan = start_plan(desired, world)
    assert step_hosts(plan) == [f"n{i}" for i in range(1, members + 1)]
    run(plan, world)
    assert world.has_quorum()


def test_stopped_member_is_started_when_the_cluster_has_a_quorum(tmp_path: Path) -> None:
    """The member list may be longer than the inventory. A serving member proves that there is a quorum."""
    desired, world = growing_cluster(tmp_path, start=5, end=5)
    world.stop("n1")
    state = observe(desired, world)
    few = replace(desired.cluster, nodes=desired.cluster.nodes[:3])
    reachable = {name: state.hosts[name] for name in ("n1", "n2")}
    plan = plan_start(few, replace(state, hosts=reachable, unreachable={"n3": "timed out"}))
    assert step_hosts(plan) == ["n1"]


def test_start_skips_a_foreign_host_and_is_marked_incomplete(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=3)
    world.stop("n1")
    state = observe(desired, world)
    reachable = {name: state.hosts[name] for name in ("n1", "n2")}
    why = {"n3": "etcd 3.5.30 of another installation runs here"}
    plan = plan_start(
        desired.cluster, replace(state, hosts=reachable, unreachable=why, foreign_hosts=frozenset(why))
    )
    assert step_hosts(plan) == ["n1"]
    assert plan.incomplete
    assert "n3 is not started: etcd 3.5.30 of another installation runs here" in plan.notes


def test_a_member_without_its_data_is_not_started(tmp_path: Path) -> None:
    """The member would have forgotten what it acknowledged. The others are started, and a note explains that."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    run(stop_plan(desired, world), world)
    world.machines["n2"].log = None
    plan = start_plan(desired, world)
    assert step_hosts(plan) == ["n1", "n3"]
    notes = (
        "n2 is not started: /var/lib/etcd does not exist: a member without its data must be replaced, never started "
        '(docs/troubleshooting.md, "A member lost its data")',
    )
    assert (plan.notes, plan.left_out) == (notes, ("n2",))
    assert plan.incomplete

    # A second run has no steps, but says the same.
    run(plan, world)
    again = start_plan(desired, world)
    assert not again
    assert (again.notes, again.left_out) == (notes, ("n2",))
    assert again.incomplete
    assert not world.machines["n2"].running
    assert world.has_quorum()


def test_a_foreign_data_directory_is_not_started(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    run(stop_plan(desired, world), world)
    world.machines["n3"].foreign = True
    world.machines["n3"].log = None
    assert step_hosts(start_plan(desired, world)) == ["n1", "n2"]


def test_fresh_hosts_are_refused(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    with pytest.raises(Refused) as caught:
        start_plan(desired, blank_world(desired))
    assert caught.value.hint == "run `deploy`"
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}


@pytest.mark.parametrize("planner", [start_plan, stop_plan])
def test_another_clusters_members_are_not_touched(tmp_path: Path, planner: object) -> None:
    """The same hosts are in two inventories. Only the inventory of their own cluster may start and stop them."""
    desired = desired_cluster(tmp_path)
    world = foreign_world(tmp_path)
    if planner is start_plan:
        world.stop_all()
    with pytest.raises(Refused) as caught:
        planner(desired, world)  # type: ignore[operator]
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    assert "does not belong to demo" in caught.value.hosts["n1"]


def test_an_etcd_set_up_by_hand_is_not_touched(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    theirs = Machine("n2", world.machines["n2"].peer, log=["theirs"], running=True)
    world.machines["n2"] = theirs
    with pytest.raises(Refused) as caught:
        stop_plan(desired, world)
    assert set(caught.value.hosts) == {"n2"}

    world.stop_all()
    plan = start_plan(desired, world)
    assert step_hosts(plan) == ["n1", "n3"]
    assert plan.notes == (
        "n2 is not started: the host has data, but this cluster's etcd is not installed: "
        "`deploy` installs it, or shows what to do",
    )


def test_member_waiting_in_its_first_start_can_be_stopped(tmp_path: Path) -> None:
    """Its identity file shows that it is ours, even before it has a marker."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n1"].paths.pop("/etc/etcd/member")  # the marker, which appears once it has served
    state = observe(desired, world)
    waiting = replace(state.hosts["n1"], marker=None, endpoint=None, members=None)
    assert step_hosts(plan_stop(desired.cluster, replace(state, hosts={"n1": waiting}))) == ["n1"]


@pytest.mark.parametrize("planner", [plan_start, plan_stop])
def test_planning_fails_if_no_host_is_reachable(tmp_path: Path, planner: object) -> None:
    desired = desired_cluster(tmp_path)
    state = observe(desired, deployed_world(desired))
    with pytest.raises(Unreachable) as caught:
        planner(desired.cluster, replace(state, hosts={}, unreachable={"n1": "timed out"}))  # type: ignore[operator]
    assert caught.value.hosts == {"n1": "timed out"}


def test_an_unreachable_host_does_not_prevent_a_start(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop_all()
    state = observe(desired, world)
    reachable = {name: host for name, host in state.hosts.items() if name != "n3"}
    plan = plan_start(
        desired.cluster, replace(state, hosts=reachable, unreachable={"n3": "no route to host"})
    )
    assert [step.host for step in plan.steps] == ["n1", "n2"]
    assert plan.notes == (
        "n3 is not started: no route to host; it may or may not be running. "
        "Make the host reachable, then run `start` again",
    )
    assert plan.left_out == ("n3",)
    assert not plan.incomplete


def test_a_running_member_whose_data_was_removed_is_named(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe(desired, deployed_world(desired))
    emptied = replace(state.hosts["n1"], data=Data.ABSENT)
    plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n1": emptied}))
    assert not plan
    assert plan.left_out == ()
    assert not plan.incomplete
    (note,) = plan.notes
    assert note.startswith(
        "n1 is running, but /var/lib/etcd does not exist: a member without its data must be replaced"
    )


def test_a_running_member_without_its_data_still_votes(tmp_path: Path) -> None:
    """n2's data is gone, n1 runs although its data was removed, and n3 is down. Starting n3 restores the quorum."""
    desired = desired_cluster(tmp_path)
    state = observe(desired, deployed_world(desired))
    endpoint = state.hosts["n1"].endpoint
    assert endpoint
    alone = replace(
        state.hosts["n1"],
        data=Data.ABSENT,
        endpoint=replace(endpoint, leader=0),
        members=None,
        listed_by=None,
    )
    down = {
        name: replace(state.hosts[name], unit=UnitState(), endpoint=None, members=None, listed_by=None)
        for name in ("n2", "n3")
    }
    down["n2"] = replace(down["n2"], data=Data.ABSENT)
    without_quorum = replace(state, hosts={"n1": alone, **down})
    plan = plan_start(desired.cluster, without_quorum)
    assert (step_hosts(plan), plan.left_out) == (["n3"], ("n2",))
    assert plan.incomplete
    advice = status(desired.cluster, without_quorum, {}).advice
    assert advice[0].startswith("n1 is running, but ")
    assert advice[-1].endswith("See `logs --node n3`, then run `start`")


def test_start_is_incomplete_if_a_running_member_is_unhealthy(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe(desired, deployed_world(desired))
    hangs = replace(state.hosts["n3"], endpoint=None, members=None, listed_by=None)
    plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n3": hangs}))
    assert not plan
    assert plan.left_out == ()
    assert plan.incomplete
    assert plan.notes[0].startswith("n3 is running but unhealthy: etcd does not respond (active). See `logs")


@pytest.mark.parametrize("wal", [Data.ABSENT, Data.EMPTY, Data.OTHER])
def test_member_without_its_wal_is_not_started(tmp_path: Path, wal: Data) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop_all()
    state = observe(desired, world)
    host = state.hosts["n2"]
    assert host.installed
    emptied = replace(host, installed=replace(host.installed, wal="/wal"), wal=wal)
    plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n2": emptied}))
    assert step_hosts(plan) == ["n1", "n3"]
    assert plan.incomplete
    assert plan.notes[0].startswith("n2 is not started: /wal ")


def test_start_skips_blank_masked_or_unknown_hosts(tmp_path: Path) -> None:
    lost = "/var/lib/etcd does not exist, but it is in the member list: run `replace-node --name n2`"
    desired = desired_cluster(tmp_path)
    state = observe(desired, deployed_world(desired))
    stopped = replace(state.hosts["n2"], unit=UnitState(), endpoint=None, members=None)
    for host, why in (
        (HostState("n2"), lost),  # a blank host
        (
            replace(stopped, data=Data.UNKNOWN),
            "its data directory cannot be read: check the directory",
        ),
        (replace(stopped, data=Data.ABSENT, marker=None), lost),
        (
            replace(stopped, missing=("/b/etcd",)),
            "it would not start: /b/etcd is missing; run `deploy` to put back",
        ),
        (replace(stopped, unit=UnitState(enabled="masked")), "etcd.service is masked:"),
    ):
        plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n2": host}))
        assert not plan
        assert plan.left_out == ("n2",)
        assert plan.incomplete
        assert plan.notes[0].startswith(f"n2 is not started: {why}")


def test_start_is_refused_with_too_few_members_for_a_quorum(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop_all()
    state = observe(desired, world)
    lost = {"n2": "no route to host", "n3": "no route to host"}
    with pytest.raises(Refused, match="only 1 of 3 members") as caught:
        plan_start(desired.cluster, replace(state, hosts={"n1": state.hosts["n1"]}, unreachable=lost))
    assert caught.value.hosts == {"n2": "no route to host", "n3": "no route to host"}
    assert caught.value.hint == (
        "make n2 and n3 reachable. If a host is lost permanently, put a blank host at its address or remove it from "
        "the inventory, then run `recover`"
    )


def test_stop_refuses_a_running_member_that_lost_its_certificate(tmp_path):
    """We cannot connect to the member any more, but it serves its open connections, and would not start again."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    lost = ("/etc/etcd/pki/current/server.crt",)
    host = replace(state.hosts["n2"], endpoint=None, members=None, listed_by=None, missing=lost)
    state = replace(state, hosts={**state.hosts, "n2": host})
    with pytest.raises(Refused, match="n2 would not start again after a stop"):
        plan_stop(desired.cluster, state)
    # The safety check before a stop gives the same reason.
    assert "server.crt is missing" in would_start("n2")(state)


@pytest.mark.parametrize("edited", [True, False])
def test_start_loads_the_edited_unit_of_a_member_that_runs_between_two_crashes(tmp_path, edited):
    """systemd retries n2 by itself. So `start` has a step for it only if its unit was edited, and must be loaded again."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = state.hosts["n2"]
    crashing = replace(
        host,
        endpoint=None,
        members=None,
        unit=replace(host.unit, active="activating", crashes=3),
        installed=replace(host.installed, runner=Unit("theirs.service", edited=edited)),
    )
    plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n2": crashing}))
    assert [step.host for step in plan.steps] == (["n2"] if edited else [])
