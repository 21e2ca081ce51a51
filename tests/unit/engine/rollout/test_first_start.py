"""Interrupted first starts: what a deploy plans for them, and what it waits for.

A *world* simulates the hosts: `observe()` returns their state, and `run` executes a plan on them. An empty plan is
false. A stage's *gate* is checked before its steps, and its `until` is awaited after them. Both return a reason to hold
on, or None to go ahead.
`Data.MEMBER` is a data directory whose log has records. `Data.NO_LOG` has etcd's files but no record, as an unfinished
first start leaves it. To *reset* such a member is to stop it, move those files aside, and start it anew.
`first_stage_done` gives a world in which etcd is installed and has never started.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.checks.data_unchanged import data_unchanged
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.data import SetAside
from etcdctl_remote.plan.steps.node import StartEtcd, StopEtcd
from tests.simulation.builders import desired_cluster, first_stage_done, with_host
from tests.simulation.cluster import World, run

LOOPING = UnitState(active="activating", sub="auto-restart", enabled="enabled")  # systemd keeps restarting it
NAMES = ("n1", "n2", "n3")


def state_with_remains(
    desired: DesiredState, data: Data, unit: UnitState | None = None, on: str = "n1"
) -> ClusterState:
    """Return the state of installed hosts, one of which has the remains of a first start."""
    world, _ = first_stage_done(desired)
    state = world.observe()
    host = replace(state.hosts[on], data=data)
    return with_host(state, on, replace(host, unit=unit) if unit else host)


def hosts_with_step(deploy_plan: Plan, kind: type) -> list[str]:
    return [step.host for step in deploy_plan.steps if isinstance(step, kind)]


@pytest.mark.parametrize(
    # n1's data and unit (None: stopped), then the hosts that the plan stops, and those whose files it moves aside.
    ("data", "unit", "stopped", "aside"),
    [
        pytest.param(Data.EMPTY, None, [], [], id="never started"),
        pytest.param(Data.NO_LOG, None, [], ["n1"], id="stopped with remains"),
        pytest.param(Data.EMPTY, LOOPING, ["n1"], ["n1"], id="looping without files"),
        pytest.param(Data.NO_LOG, LOOPING, ["n1"], ["n1"], id="looping with remains"),
        pytest.param(Data.NO_LOG, replace(LOOPING, pid=7), ["n1"], ["n1"], id="looping, during an attempt"),
        pytest.param(Data.MEMBER, LOOPING, [], [], id="looping with real data"),
    ],
)
def test_data_without_wal_records_or_marker_is_moved_aside(
    tmp_path: Path, data: Data, unit: UnitState | None, stopped: list[str], aside: list[str]
) -> None:
    desired = desired_cluster(tmp_path)
    deploy_plan = plan(desired, state_with_remains(desired, data, unit))
    assert hosts_with_step(deploy_plan, StopEtcd) == stopped
    assert hosts_with_step(deploy_plan, SetAside) == aside
    assert hosts_with_step(deploy_plan, StartEtcd) == list(NAMES)
    titles = [stage.title for stage in deploy_plan.stages]
    assert titles.index("Start all members together") == len(titles) - 1


def world_with_stuck_member(desired: DesiredState, name: str) -> World:
    """Return a world in which two members serve, and the third founding member exits at each start."""
    world, _ = first_stage_done(desired)
    world.machines[name].stuck = True
    for each in NAMES:
        world.start(each)
    return world


def stage(deploy_plan: Plan, title: str) -> Stage:
    return next(stage for stage in deploy_plan.stages if stage.title == title)


def test_crash_looping_founding_member_is_reset_beside_a_quorum(tmp_path: Path) -> None:
    """Without the reset, each deploy would refuse, and tell the operator that the next deploy moves the data aside."""
    desired = desired_cluster(tmp_path)
    world = world_with_stuck_member(desired, "n1")
    state = world.observe()
    assert state.has_quorum
    assert (state.hosts["n1"].unit.sub, state.hosts["n1"].data) == ("auto-restart", Data.NO_LOG)

    deploy_plan = plan(desired, state)
    assert hosts_with_step(deploy_plan, StopEtcd) == ["n1"]
    assert hosts_with_step(deploy_plan, SetAside) == ["n1"]

    run(deploy_plan, world)
    assert all(host.health.serves_reads and host.marker for host in world.observe().hosts.values())
    assert not plan(desired, world.observe()).stages


def test_member_with_a_process_or_with_data_is_not_reset(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = world_with_stuck_member(desired, "n1")
    state = world.observe()
    host = state.hosts["n1"]
    for other in (replace(host, unit=replace(LOOPING, pid=7)), replace(host, data=Data.MEMBER)):
        deploy_plan = plan(desired, with_host(state, "n1", other))
        assert hosts_with_step(deploy_plan, StopEtcd) == []
        assert hosts_with_step(deploy_plan, SetAside) == []


def test_a_member_that_began_since_the_plan_was_made_is_not_stopped(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = world_with_stuck_member(desired, "n1")
    gate = stage(plan(desired, world.observe()), "Stop first starts that are stuck").gate
    assert gate
    assert gate(world.observe()) is None  # None means that the gate is open

    # n1 cannot be reached.
    state = world.observe()
    assert (
        gate(replace(state, hosts={"n2": state.hosts["n2"]}, unreachable={"n1": "no route"}))
        == "n1: no route"
    )

    # The others lose their quorum.
    world.stop("n2")
    assert "n1: the other members no longer report" in (gate(world.observe()) or "")

    # n1 starts after all.
    world.start("n2")
    world.stop("n1")
    world.machines["n1"].stuck = False
    world.start("n1")
    assert "n1: the other members no longer report" in (gate(world.observe()) or "")


def test_no_member_is_stopped_once_a_leader_is_elected(tmp_path: Path) -> None:
    """The other members may have elected a leader since the plan was made."""
    desired = desired_cluster(tmp_path)
    running = state_with_remains(desired, Data.NO_LOG, replace(LOOPING, pid=7))
    stop = plan(desired, running).stages[0]
    assert stop.gate
    assert stop.gate(running) is None
    assert "elected a leader" in (stop.gate(world_with_stuck_member(desired, "n1").observe()) or "")


@pytest.mark.parametrize(
    ("before", "unit", "after", "accepted"),
    [
        pytest.param(Data.NO_LOG, None, Data.EMPTY, True, id="the remains were moved aside"),
        pytest.param(Data.NO_LOG, None, Data.NO_LOG, False, id="the remains are still there"),
        pytest.param(Data.NO_LOG, None, Data.MEMBER, False, id="a log appeared on a stopped member"),
        pytest.param(Data.NO_LOG, LOOPING, Data.MEMBER, True, id="a retry succeeded after remains"),
        pytest.param(Data.EMPTY, LOOPING, Data.MEMBER, True, id="a retry succeeded from nothing"),
        pytest.param(Data.EMPTY, LOOPING, Data.NO_LOG, False, id="a retry left new remains"),
        pytest.param(Data.EMPTY, None, Data.NO_LOG, False, id="remains appeared on a stopped member"),
        pytest.param(Data.EMPTY, LOOPING, Data.OTHER, False, id="foreign files appeared"),
        pytest.param(Data.MEMBER, None, Data.EMPTY, False, id="the data vanished"),
    ],
)
def test_start_gate_accepts_only_expected_data_directory_changes(
    tmp_path: Path, before: Data, unit: UnitState | None, after: Data, accepted: bool
) -> None:
    """`before` and `unit` are what the plan saw on n1, and `after` is its data when the gate looks."""
    desired = desired_cluster(tmp_path)
    gate = data_unchanged(desired, state_with_remains(desired, before, unit), NAMES)
    reason = gate(state_with_remains(desired, after))
    assert (reason is None) is accepted, reason
