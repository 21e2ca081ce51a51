"""Restart: one member at a time, the leader last; after an interrupted run the next one begins again.

The `world` is a simulated cluster whose leader is n1, and `run` executes a plan in it. `nodes=()` means all members. An
observed host with `endpoint=None` and `members=None` has a member that does not answer. `Risk.OUTAGE` means that the
cluster will be unavailable, and `Risk.SPARE` that one more failure during a restart would stop it.
"""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, Refused
from etcdctl_remote.observed.diagnosis.split import without_answers
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.state import ClusterState, Data, quorum
from etcdctl_remote.plan.permit import refuse_closed_gates, risks
from etcdctl_remote.plan.quorum_gate import Risk
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import Crash, World, run
from tests.simulation.rebuilds import new_operator
from tests.unit.features.plan_steps import plan_restart, restart_order


def start_counts(world: World) -> dict[str, int]:
    return {name: machine.starts for name, machine in world.machines.items()}


def starts_since(world: World, before: dict[str, int]) -> dict[str, int]:
    return {name: count - before[name] for name, count in start_counts(world).items()}


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_every_member_restarts_once_and_the_leader_last(tmp_path: Path, size: int) -> None:
    desired = desired_cluster(tmp_path, size)
    world = deployed_world(desired)
    world.reset_run()
    before = start_counts(world)
    leader = world.leader
    plan = plan_restart(desired, world.observe(), nodes=())
    run(plan, world)
    assert restart_order(plan)[-1] == leader
    assert starts_since(world, before) == dict.fromkeys(before, 1)
    # The fewest members that served at any time. A cluster of one or two has no quorum during a restart.
    assert world.fewest_serving == (size - 1 if size > 2 else 0)
    assert world.machines["n1"].log == world.acknowledged


def test_a_leader_that_cannot_hand_over_is_not_restarted(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    before = start_counts(world)
    world.keeps_leader = True  # etcd ignores requests to transfer the leadership
    with pytest.raises(CommandFailed, match="context deadline exceeded"):
        run(plan_restart(desired, world.observe(), nodes=()), world)
    assert starts_since(world, before) == {"n1": 0, "n2": 1, "n3": 1}
    assert world.leader == "n1"


def test_only_the_named_members_restart(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=5)
    plan = plan_restart(desired, deployed_world(desired).observe(), nodes=("n4", "n2"))
    assert restart_order(plan) == ["n2", "n4"]


@pytest.mark.parametrize(
    ("size", "expected_risks"), [(1, (Risk.OUTAGE,)), (2, (Risk.OUTAGE,)), (3, (Risk.SPARE,)), (5, ())]
)
def test_restart_risks_depend_on_the_cluster_size(
    tmp_path: Path, size: int, expected_risks: tuple[Risk, ...]
) -> None:
    desired = desired_cluster(tmp_path, size)
    assert risks(plan_restart(desired, deployed_world(desired).observe(), nodes=())) == expected_risks


def with_host_fields(state: ClusterState, node: str, **host_fields: Any) -> ClusterState:
    return replace(state, hosts={**state.hosts, node: replace(state.hosts[node], **host_fields)})


@pytest.mark.parametrize(
    ("host_fields", "refusal"),
    [
        ({"data": Data.EMPTY}, "is empty, so it would not start again"),
        ({"missing_files": ("/usr/local/bin/etcd",)}, "/usr/local/bin/etcd is missing; run `deploy`"),
    ],
)
def test_restart_refuses_members_that_would_not_start_again(
    tmp_path: Path, host_fields: dict[str, Any], refusal: str
) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    for node in ("n1", "n3"):
        state = with_host_fields(state, node, **host_fields)
    with pytest.raises(Refused) as caught:
        plan_restart(desired, state, nodes=())
    assert set(caught.value.hosts) == {"n1", "n3"}
    assert refusal in caught.value.hosts["n1"]


def test_restart_refuses_a_stopped_member_and_advises_start(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n2"].running = False
    with pytest.raises(Refused) as caught:
        plan_restart(desired, world.observe(), nodes=())
    assert "`start`" in caught.value.hosts["n2"]


def test_restart_is_refused_when_stopped_members_prevent_a_quorum(tmp_path: Path) -> None:
    """The task would wait for a quorum in vain. A hanging member is restarted if enough others run, as that may help."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n2"].running = world.machines["n3"].running = False
    world.settle()
    with pytest.raises(Refused, match="has no quorum while etcd is stopped on n2, n3") as caught:
        plan_restart(desired, world.observe(), nodes=("n1",))
    assert "`start`" in (caught.value.hint or "")

    # All members run, but none answers.
    state = deployed_world(desired).observe()
    for name in state.hosts:
        state = with_host_fields(state, name, endpoint=None, members=None)
    assert restart_order(plan_restart(desired, state, nodes=("n1",))) == ["n1"]


def test_restart_stops_when_another_member_goes_down_after_planning(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    plan = plan_restart(desired, world.observe(), nodes=())
    before = start_counts(world)
    world.machines["n3"].running = False
    world.settle()
    with pytest.raises(
        Refused, match=f"only 1 of 3 voters would be available, but a quorum needs {quorum(3)}"
    ):
        run(plan, world)
    assert start_counts(world) == before


def test_a_rerun_after_a_kill_at_any_step_restarts_every_member_again(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    for kill_step in range(plan_restart(desired, deployed_world(desired).observe(), nodes=()).changes):
        world = deployed_world(desired)
        world.reset_run(steps_until_kill=kill_step)
        with pytest.raises(Crash):
            run(plan_restart(desired, world.observe(), nodes=()), world)
        world.steps_until_kill = None
        before = start_counts(world)
        run(plan_restart(desired, world.observe(), nodes=()), world)
        assert starts_since(world, before) == dict.fromkeys(before, 1), kill_step
        assert world.fewest_serving == 2  # never more than one member was down


def test_a_member_that_does_not_serve_restarts_first(tmp_path: Path) -> None:
    """A killed run may just have restarted n3. No serving member may stop while n3 is down."""
    desired = desired_cluster(tmp_path)
    state = with_host_fields(deployed_world(desired).observe(), "n3", endpoint=None, members=None)
    assert restart_order(plan_restart(desired, state, nodes=())) == ["n3", "n2", "n1"]


def observer_without_quorum(world, active):
    """Return an `observe` in which no member answers until all have restarted, as with a wrong setting on each.

    `active` is the state that systemd reports until then: "activating" or "active".
    """
    before = start_counts(world)

    def observe(dials=()):
        state = world.observe({}, dials)
        if all(machine.starts > before[name] for name, machine in world.machines.items()):
            return state
        for name, host in state.hosts.items():
            state = with_host_fields(
                state, name, endpoint=None, members=None, unit=replace(host.unit, active=active)
            )
        return state

    return observe


def state_without_quorum(desired):
    """Return a state in which systemd reports all members as active, but none answers."""
    observe = observer_without_quorum(deployed_world(desired), active="active")
    return observe()


@pytest.mark.parametrize(("active", "expected_risks"), [("activating", ()), ("active", (Risk.OUTAGE,))])
def test_members_without_a_quorum_restart_together(tmp_path, active, expected_risks):
    """If systemd reports them as active, they may serve clients although they do not answer us."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    observe = observer_without_quorum(world, active)
    plan = plan_restart(desired, observe(), nodes=())
    assert risks(plan) == expected_risks
    run(plan, world, observe=observe)
    assert observe().serving.keys() == world.machines.keys()


def test_some_members_that_cannot_be_asked_do_not_restart_together(tmp_path):
    desired = desired_cluster(tmp_path)
    with pytest.raises(Refused, match="does not report whether it has a quorum"):
        plan_restart(desired, state_without_quorum(desired), nodes=("n1", "n2"))


def test_the_members_of_a_split_cluster_do_not_restart_together(tmp_path):
    """`without_answers` gives the state as tasks see it if the hosts belong to several clusters."""
    desired = desired_cluster(tmp_path)
    with pytest.raises(Refused, match="the cluster is split") as refused:
        plan_restart(desired, without_answers(deployed_world(desired).observe()), nodes=())
    assert refused.value.code == "several-clusters"


@pytest.mark.parametrize(
    "host_fields",
    [
        pytest.param({"unasked": True}, id="no key"),
        pytest.param({"wire": Wire(Served(b"its certificate"), Served())}, id="rejected"),
    ],
)
def test_members_do_not_restart_together_if_one_could_not_be_asked(tmp_path, host_fields):
    """We have no key to connect with, or n2 shows its certificate and rejects ours. Either way it may serve others."""
    desired = desired_cluster(tmp_path)
    state = with_host_fields(state_without_quorum(desired), "n2", **host_fields)
    with pytest.raises(Refused, match="could not be asked") as refused:
        plan_restart(desired, state, nodes=())
    assert list(refused.value.hosts) == ["n2"]


def test_members_that_deny_our_login_do_not_restart_together(tmp_path):
    desired = desired_cluster(tmp_path)
    state = state_without_quorum(desired)
    state = with_host_fields(state, "n1", members_error="etcdserver: permission denied")
    with pytest.raises(Refused, match="nothing was changed") as refused:
        refuse_closed_gates(plan_restart(desired, state, nodes=()))
    assert "nothing was changed" not in refused.value.what  # a task that has already made changes quotes this


@pytest.mark.parametrize("active", ["activating", "active"])
def test_a_quorum_that_has_come_back_is_not_interrupted(tmp_path, active):
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    observe = observer_without_quorum(world, active)
    plan = plan_restart(desired, observe(), nodes=())

    # The run observes the world itself, in which all members serve.
    world.reset_run()
    with pytest.raises(Refused, match="have elected a leader"):
        run(plan, world)
    assert world.fewest_serving == 3  # no member has stopped


@pytest.mark.parametrize("crashing", [("n2",), ("n2", "n3"), ("n1", "n2", "n3")])
def test_members_between_two_crashes_are_restarted(tmp_path, crashing):
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    for name in crashing:
        world.stop(name)
        world.machines[name].looping = True  # systemd restarts its etcd again and again
    run(plan_restart(desired, world.observe(), crashing), world)
    assert world.observe().serving.keys() == world.machines.keys()


def test_attached_members_are_tried_before_they_restart_together(tmp_path, monkeypatch):
    operator = new_operator("attached", tmp_path, monkeypatch)
    for name in ("n2", "n3"):
        operator.world.stop(name)
        operator.world.machines[name].looping = True
    assert [len(stage.steps) for stage in operator.restart().stages] == [3, 3]  # three trials, three restarts
    operator.assert_serves("first", "second")
