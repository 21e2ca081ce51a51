"""Which members the planner of start starts, and which it leaves out.

The `world` holds the simulated hosts, and `run` executes a plan in it. A machine's `log` is its data: the list of written
keys, or None if it has no data. An observed host with `endpoint=None` and `members=None` has a member that does not
answer. `UnitState()` is a stopped unit. `growing_cluster` has `start` members, and an inventory of `end` nodes.

A plan without steps is false. Its `left_out` names the nodes that it should start but cannot, and `incomplete` makes the
task fail.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import planner as deploy_planner
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.plan.steps.node import StartEtcd
from etcdctl_remote.remote.runners import Unit
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import run
from tests.simulation.membership import growing_cluster
from tests.unit.features.deploy.start_stop_plans import observe, start_plan, step_hosts, stop_plan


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
    assert advice[0] == "no member responds; run `start`"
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
    assert "n3 is not started: etcd 3.5.30 of another installation runs here" in plan.note_texts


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
    assert (plan.note_texts, plan.left_out) == (notes, ("n2",))
    assert plan.incomplete

    # A second run has no steps, but says the same.
    run(plan, world)
    again = start_plan(desired, world)
    assert not again
    assert (again.note_texts, again.left_out) == (notes, ("n2",))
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
    assert plan.note_texts == (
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
    (note,) = plan.note_texts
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
    assert advice[-1].endswith("; see `logs --node n3`, then run `start`")


def test_start_is_incomplete_if_a_running_member_is_unhealthy(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = observe(desired, deployed_world(desired))
    hangs = replace(state.hosts["n3"], endpoint=None, members=None, listed_by=None)
    plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n3": hangs}))
    assert not plan
    assert plan.left_out == ()
    assert plan.incomplete
    assert plan.note_texts[0].startswith(
        "n3 is running but unhealthy: etcd does not respond (active); see `logs"
    )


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
    assert plan.note_texts[0].startswith("n2 is not started: /wal ")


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
            replace(stopped, missing_files=("/b/etcd",)),
            "it would not start: /b/etcd is missing; run `deploy` to put back",
        ),
        (replace(stopped, unit=UnitState(enabled="masked")), "etcd.service is masked:"),
    ):
        plan = plan_start(desired.cluster, replace(state, hosts={**state.hosts, "n2": host}))
        assert not plan
        assert plan.left_out == ("n2",)
        assert plan.incomplete
        assert plan.note_texts[0].startswith(f"n2 is not started: {why}")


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
