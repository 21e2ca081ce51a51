"""Restart: one member at a time, the leader last; after an interrupted run the next one begins again."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, Refused
from etcdctl_remote.observed.state import ClusterState, Data, quorum
from etcdctl_remote.plan.permit import risks
from etcdctl_remote.plan.quorum_gate import Risk
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import Crash, run
from tests.unit.operations.plan_steps import plan_restart, restart_order


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_every_member_restarts_once_and_the_leader_last(tmp_path: Path, size: int) -> None:
    want = desired_cluster(tmp_path, size)
    world = deployed_world(want)
    world.forget()
    before = {name: machine.starts for name, machine in world.machines.items()}
    leader = world.leader
    todo = plan_restart(want, world.observe(), ())
    run(todo, world)
    assert restart_order(todo)[-1] == leader
    assert {n: m.starts - before[n] for n, m in world.machines.items()} == dict.fromkeys(before, 1)
    assert world.lowest_alive == (size - 1 if size > 2 else 0)
    assert world.machines["n1"].log == world.acknowledged


def test_a_leader_that_cannot_hand_over_is_not_restarted(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    before = {name: machine.starts for name, machine in world.machines.items()}
    world.clings = True
    with pytest.raises(CommandFailed, match="context deadline exceeded"):
        run(plan_restart(want, world.observe(), ()), world)
    assert {n: m.starts - before[n] for n, m in world.machines.items()} == {"n1": 0, "n2": 1, "n3": 1}
    assert world.leader == "n1"


def test_only_the_named_members_restart(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path, 5)
    assert restart_order(plan_restart(want, deployed_world(want).observe(), ("n4", "n2"))) == ["n2", "n4"]


@pytest.mark.parametrize(
    ("size", "found"), [(1, (Risk.OUTAGE,)), (2, (Risk.OUTAGE,)), (3, (Risk.SPARE,)), (5, ())]
)
def test_restart_risks_depend_on_the_cluster_size(tmp_path: Path, size: int, found: tuple[Risk, ...]) -> None:
    want = desired_cluster(tmp_path, size)
    assert risks(plan_restart(want, deployed_world(want).observe(), ())) == found


def changed(now: ClusterState, node: str, **what: Any) -> ClusterState:
    return replace(now, hosts={**now.hosts, node: replace(now.hosts[node], **what)})


@pytest.mark.parametrize(
    ("what", "said"),
    [
        ({"data": Data.EMPTY}, "is empty, so it would not start again"),
        ({"missing": ("/usr/local/bin/etcd",)}, "/usr/local/bin/etcd is missing; run `deploy`"),
    ],
)
def test_restart_refuses_members_that_would_not_start_again(
    tmp_path: Path, what: dict[str, Any], said: str
) -> None:
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe()
    for node in ("n1", "n3"):
        now = changed(now, node, **what)
    with pytest.raises(Refused) as caught:
        plan_restart(want, now, ())
    assert set(caught.value.hosts) == {"n1", "n3"}
    assert said in caught.value.hosts["n1"]


def test_restart_refuses_a_stopped_member_and_advises_start(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.machines["n2"].running = False
    with pytest.raises(Refused) as caught:
        plan_restart(want, world.observe(), ())
    assert "`start`" in caught.value.hosts["n2"]


def test_restart_is_refused_when_stopped_members_prevent_a_quorum(tmp_path: Path) -> None:
    """It would be waited for in vain. One that hangs, where enough others run, is restarted: that may help."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.machines["n2"].running = world.machines["n3"].running = False
    world.settle()
    with pytest.raises(Refused, match="has no quorum while etcd is stopped on n2, n3") as caught:
        plan_restart(want, world.observe(), ("n1",))
    assert "`start`" in (caught.value.hint or "")
    now = deployed_world(want).observe()
    for name in now.hosts:
        now = changed(now, name, endpoint=None, members=None)
    assert restart_order(plan_restart(want, now, ("n1",))) == ["n1"]


def test_restart_stops_when_another_member_goes_down_after_planning(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    todo = plan_restart(want, world.observe(), ())
    before = {name: machine.starts for name, machine in world.machines.items()}
    world.machines["n3"].running = False
    world.settle()
    with pytest.raises(
        Refused, match=f"only 1 of 3 voters would be available, but a quorum needs {quorum(3)}"
    ):
        run(todo, world)
    assert {name: machine.starts for name, machine in world.machines.items()} == before


def test_killed_after_each_step_the_next_run_begins_again(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for cut in range(plan_restart(want, deployed_world(want).observe(), ()).changes):
        world = deployed_world(want)
        world.forget(budget=cut)
        with pytest.raises(Crash):
            run(plan_restart(want, world.observe(), ()), world)
        world.budget = None
        before = {name: machine.starts for name, machine in world.machines.items()}
        run(plan_restart(want, world.observe(), ()), world)
        assert {n: m.starts - before[n] for n, m in world.machines.items()} == dict.fromkeys(before, 1), cut
        assert world.lowest_alive == 2


def test_a_member_that_does_not_serve_restarts_first(tmp_path: Path) -> None:
    """The killed run may have restarted it a moment ago: no member that serves goes while it is away."""
    want = desired_cluster(tmp_path)
    now = changed(deployed_world(want).observe(), "n3", endpoint=None, members=None)
    assert restart_order(plan_restart(want, now, ())) == ["n3", "n2", "n1"]
