"""Change the peer port of a running cluster, one member at a time. Each new URL is listed before its member restarts.

A *world* simulates the hosts: `observe()` returns their state, and `run` executes a plan on them. An empty plan is
false. Its `roster` is the member list, and `fewest_serving` the fewest members that served at any time.
The step `MoveMember` updates the peer URL of its `target` in the member list, with etcdctl on its `host`.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.plan.steps.membership import MoveMember
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, World, run
from tests.simulation.kills import killed_runs
from tests.simulation.membership import membership_world
from tests.unit.features.plan_steps import moves_and_restarts


def cluster_with_new_ports(tmp_path: Path, size: int, **ports: int) -> tuple[DesiredState, World]:
    """Return the desired state with other ports, and a cluster that serves on the old ones."""
    desired = desired_cluster(tmp_path, size)
    world = membership_world(desired)
    world.fewest_serving = None  # count only from here on
    cluster = replace(desired.cluster, ports=replace(desired.cluster.ports, **ports))
    return replace(desired, cluster=cluster), world


@pytest.mark.parametrize("size", [1, 3, 5])
def test_each_member_gets_its_new_peer_url_and_then_restarts(tmp_path: Path, size: int) -> None:
    desired, world = cluster_with_new_ports(tmp_path, size, peer=12380)
    deploy_plan = plan(desired, world.observe())
    restarted = [host for kind, host in moves_and_restarts(deploy_plan) if kind == "RestartEtcd"]
    assert moves_and_restarts(deploy_plan) == [
        (kind, host) for host in restarted for kind in ("MoveMember", "RestartEtcd")
    ]
    assert restarted[-1] == world.leader

    run(deploy_plan, world)
    assert not plan(desired, world.observe())
    assert {entry.peer.rpartition(":")[2] for entry in world.membership.roster.values()} == {"12380"}
    assert all(machine.starts == 2 for machine in world.machines.values())  # the first start and one restart
    assert size == 1 or (world.fewest_serving or 0) >= size - 1


@pytest.mark.slow
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path) -> None:
    desired, start = cluster_with_new_ports(tmp_path, size=3, peer=12380)
    for kill_step, world in enumerate(killed_runs(start, lambda world: plan(desired, world.observe()))):
        world.write("between")
        run(plan(desired, world.observe()), world)
        assert not plan(desired, world.observe()), f"not converged after a kill at step {kill_step}"
        # No acknowledged write is lost.
        assert all(machine.log == world.acknowledged for machine in world.machines.values())


def test_stopped_member_gets_its_new_peer_url_before_starting(tmp_path: Path) -> None:
    desired, world = cluster_with_new_ports(tmp_path, size=3, peer=12380)
    world.stop("n3")
    deploy_plan = plan(desired, world.observe())
    assert moves_and_restarts(deploy_plan)[0] == ("MoveMember", "n3")
    assert ("RestartEtcd", "n3") not in moves_and_restarts(deploy_plan)
    run(deploy_plan, world)
    assert not plan(desired, world.observe())
    assert {entry.peer.rpartition(":")[2] for entry in world.membership.roster.values()} == {"12380"}


def test_rerun_converges_if_a_member_reboots_during_the_port_change(tmp_path: Path) -> None:
    """The run is killed after each of its first four steps in turn.

    Then the first member's host boots, perhaps with the new port in its unit.
    """
    for kill_step in range(1, 5):
        desired, world = cluster_with_new_ports(tmp_path, size=3, peer=12380)
        deploy_plan = plan(desired, world.observe())
        first = deploy_plan.stages[0].hosts[0]
        world.steps_until_kill = kill_step
        with pytest.raises(Crash):
            run(deploy_plan, world)
        world.steps_until_kill = None

        world.stop(first)
        world.start(first)
        run(plan(desired, world.observe()), world)
        assert not plan(desired, world.observe()), f"not converged after a kill at step {kill_step}"


def test_last_peer_url_update_goes_through_a_member_on_the_new_port(tmp_path: Path) -> None:
    desired, world = cluster_with_new_ports(tmp_path, size=3, peer=12380, client=12379)
    deploy_plan = plan(desired, world.observe())
    moves = [step for step in deploy_plan.steps if isinstance(step, MoveMember)]
    first, last = moves[0].target, moves[2].target
    # The last member sends the first two updates. Its own goes through the first member, which has the new ports.
    assert [step.host for step in moves] == [last, last, first]
    assert [":12379" in " ".join(step.etcdctl) for step in moves] == [False, False, True]


def test_peer_port_change_is_refused_while_a_learner_exists(tmp_path: Path) -> None:
    """etcd has had a bug that made a voter of a learner whose URL was changed, so a learner must be promoted first."""
    desired, world = cluster_with_new_ports(tmp_path, size=3, peer=12380)
    world.membership.roster[world.membership.member_id_on["n2"]].learner = True
    with pytest.raises(Refused) as caught:
        plan(desired, world.observe())
    assert "run `promote --name n2`, then `deploy`" in caught.value.hosts["n2"]
