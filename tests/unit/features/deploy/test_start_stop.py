"""A cluster is stopped and started again without a loss, or the task is refused.

The `world` holds the simulated hosts, and `run` executes a plan in it. A machine's `log` is its data: the list of written
keys, or None if it has no data. A plan without steps is false.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.features.deploy.start_stop import plan_start, plan_stop, stop
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.plan.conditions import would_start
from tests.simulation.builders import blank_world, deployed_world, desired_cluster, foreign_world
from tests.simulation.cluster import Crash, Machine, run
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import replay_session
from tests.unit.features.deploy.start_stop_plans import observe, start_plan, step_hosts, stop_plan


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_stop_and_start_keep_the_data_and_are_idempotent(tmp_path: Path, size: int) -> None:
    desired = desired_cluster(tmp_path, size)
    world = deployed_world(desired)
    plan = stop_plan(desired, world)
    assert "every client of demo stops working" in plan.note_texts[0]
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
    assert plan.note_texts == (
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


def test_stop_refuses_a_running_member_that_lost_its_certificate(tmp_path):
    """We cannot connect to the member any more, but it serves its open connections, and would not start again."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    lost = ("/etc/etcd/pki/current/server.crt",)
    host = replace(state.hosts["n2"], endpoint=None, members=None, listed_by=None, missing_files=lost)
    state = replace(state, hosts={**state.hosts, "n2": host})
    with pytest.raises(Refused, match="n2 would not start again after a stop"):
        plan_stop(desired.cluster, state)
    # The safety check before a stop gives the same reason.
    assert "server.crt is missing" in would_start("n2")(state)
