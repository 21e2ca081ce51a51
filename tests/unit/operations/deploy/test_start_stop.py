"""The planners of start and stop, against a simulated cluster."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import planner as converge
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


def seen(want: DesiredState, world: ClusterWorld) -> ClusterState:
    """Observe the paths that the operations ask for."""
    return world.observe(dict.fromkeys(world.machines, (want.cluster.paths.identity,)))


def starting(want: DesiredState, world: ClusterWorld) -> Plan:
    return plan_start(want.cluster, seen(want, world))


def stopping(want: DesiredState, world: ClusterWorld) -> Plan:
    return plan_stop(want.cluster, seen(want, world))


def hosts(todo: Plan) -> list[str]:
    return [step.host for stage in todo.stages for step in stage.steps]


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_stop_and_start_keep_the_data_and_are_idempotent(tmp_path: Path, size: int) -> None:
    want = desired_cluster(tmp_path, size)
    world = deployed_world(want)
    todo = stopping(want, world)
    assert "every client of demo stops working" in todo.notes[0]
    run(todo, world)
    assert not any(machine.running for machine in world.machines.values())
    assert not stopping(want, world)
    run(starting(want, world), world)
    assert world.has_quorum()
    assert all(machine.log == ["first"] for machine in world.machines.values())
    assert not starting(want, world)


def test_interrupted_anywhere_the_rest_is_planned(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for cut in range(3):
        world = deployed_world(want)
        for planner in (stopping, starting):
            world.budget = cut
            with pytest.raises(Crash):
                run(planner(want, world), world)
            world.budget = None
            run(planner(want, world), world)
            assert not planner(want, world)
        assert all(machine.running for machine in world.machines.values())


def hollowed(want: DesiredState, *names: str) -> ClusterState:
    """Return a state in which all members serve, although the data of the named ones was removed."""
    now = seen(want, deployed_world(want))
    gone = {name: replace(now.hosts[name], data=Data.EMPTY) for name in names}
    return replace(now, hosts={**now.hosts, **gone})


@pytest.mark.parametrize("answers", [True, False])
def test_stop_refuses_a_member_whose_data_was_removed(tmp_path: Path, answers: bool) -> None:
    """Whether it answers or not, it runs only on its open files, and could never start again. The error says what to do."""
    want = desired_cluster(tmp_path)
    now = hollowed(want, "n2")
    if not answers:
        silent = replace(now.hosts["n2"], endpoint=None, members=None, listed_by=None)
        now = replace(now, hosts={**now.hosts, "n2": silent})
    with pytest.raises(Refused) as caught:
        plan_stop(want.cluster, now)
    assert caught.value.message == "n2 would not start again after a stop; nothing was changed"
    assert caught.value.hosts == {"n2": "is running, but /var/lib/etcd is empty"}
    for word in ("`backup`", "`replace-node --name n2`", "`sudo systemctl stop etcd`"):
        assert word in caught.value.hint


def test_stop_is_refused_when_a_majority_has_lost_its_data(tmp_path: Path) -> None:
    """If two of three have lost their data, `start` could not bring the cluster back."""
    want = desired_cluster(tmp_path)
    with pytest.raises(
        Refused, match="n1, n2 would not start again after a stop, which leaves 1 of 3 members and no quorum"
    ):
        plan_stop(want.cluster, hollowed(want, "n1", "n2"))


def test_stop_is_refused_if_data_disappears_during_the_confirmation(tmp_path: Path) -> None:
    """An hour may pass before the answer, so the state is checked again afterwards."""
    want = desired_cluster(tmp_path)
    opened = replay_session(want, hollowed(want), hollowed(want, "n3"))
    with pytest.raises(Refused, match="n3 would not start again"):
        stop(opened, unattended_consent([], confirm="demo"))


def test_only_stopped_members_are_started(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop("n2")
    todo = starting(want, world)
    assert hosts(todo) == ["n2"]
    run(todo, world)
    assert world.machines["n1"].starts == 1


def test_all_are_started_together(tmp_path: Path) -> None:
    """A serial start would wait for a quorum that cannot form. Within the stage, each waits until those before it listen."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    run(stopping(want, world), world)
    (stage,) = starting(want, world).stages
    peers = [f"https://{node.advertised}:2380" for node in want.cluster.nodes]
    assert stage.steps == tuple(StartEtcd(f"n{n + 1}", after=tuple(peers[:n])) for n in range(3))


@pytest.mark.parametrize(("members", "named"), [(1, 3), (3, 5)])
def test_nodes_not_yet_added_do_not_prevent_starting_the_members(
    tmp_path: Path, members: int, named: int
) -> None:
    """The inventory names new nodes before they join, so the size of the majority is taken from the members' units."""
    want, world = growing_cluster(tmp_path, members, named)
    world.stop_all()
    now = seen(want, world)
    advice = status(want.cluster, now, {}).advice
    assert advice[0] == "no member responds: run `start`"
    with pytest.raises(Refused) as caught:
        converge.plan(want, now)
    assert caught.value.hint == "run `start`"
    todo = starting(want, world)
    assert hosts(todo) == [f"n{i}" for i in range(1, members + 1)]
    run(todo, world)
    assert world.has_quorum()


def test_stopped_member_is_started_when_the_cluster_has_a_quorum(tmp_path: Path) -> None:
    """The member list may be longer than the inventory. A serving member proves that there is a quorum."""
    want, world = growing_cluster(tmp_path, 5, 5)
    world.stop("n1")
    now = seen(want, world)
    few = replace(want.cluster, nodes=want.cluster.nodes[:3])
    two = {name: now.hosts[name] for name in ("n1", "n2")}
    todo = plan_start(few, replace(now, hosts=two, unreachable={"n3": "timed out"}))
    assert hosts(todo) == ["n1"]


def test_start_skips_a_foreign_host_and_is_marked_incomplete(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 3)
    world.stop("n1")
    now = seen(want, world)
    two = {name: now.hosts[name] for name in ("n1", "n2")}
    why = {"n3": "etcd 3.5.30 of another installation runs here"}
    todo = plan_start(want.cluster, replace(now, hosts=two, unreachable=why, foreign_hosts=frozenset(why)))
    assert (hosts(todo), todo.incomplete) == (["n1"], True)
    assert "n3 is not started: etcd 3.5.30 of another installation runs here" in todo.notes


def test_a_member_without_its_data_is_not_started(tmp_path: Path) -> None:
    """It would have forgotten what it acknowledged. The others are started, and a note explains that."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    run(stopping(want, world), world)
    world.machines["n2"].log = None
    todo = starting(want, world)
    assert hosts(todo) == ["n1", "n3"]
    lost = (
        "n2 is not started: /var/lib/etcd does not exist: a member without its data must be replaced, never started "
        '(docs/troubleshooting.md, "A member lost its data")',
    )
    assert (todo.notes, todo.left_out, todo.incomplete) == (lost, ("n2",), True)
    run(todo, world)
    again = starting(want, world)
    assert (bool(again), again.notes, again.left_out, again.incomplete) == (False, lost, ("n2",), True)
    assert not world.machines["n2"].running
    assert world.has_quorum()


def test_a_foreign_data_directory_is_not_started(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    run(stopping(want, world), world)
    world.machines["n3"].foreign = True
    world.machines["n3"].log = None
    assert hosts(starting(want, world)) == ["n1", "n2"]


def test_fresh_hosts_are_refused(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    with pytest.raises(Refused) as caught:
        starting(want, blank_world(want))
    assert caught.value.hint == "run `deploy`"
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}


@pytest.mark.parametrize("planner", [starting, stopping])
def test_another_clusters_members_are_not_touched(tmp_path: Path, planner: object) -> None:
    """The same hosts are in two inventories. Only the inventory of their own cluster may start and stop them."""
    want = desired_cluster(tmp_path)
    world = foreign_world(tmp_path)
    if planner is starting:
        world.stop_all()
    with pytest.raises(Refused) as caught:
        planner(want, world)  # type: ignore[operator]
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    assert "does not belong to demo" in caught.value.hosts["n1"]


def test_an_etcd_set_up_by_hand_is_not_touched(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    theirs = Machine("n2", world.machines["n2"].peer, log=["theirs"], running=True)
    world.machines["n2"] = theirs
    with pytest.raises(Refused) as caught:
        stopping(want, world)
    assert set(caught.value.hosts) == {"n2"}
    world.stop_all()
    todo = starting(want, world)
    assert hosts(todo) == ["n1", "n3"]
    assert todo.notes == (
        "n2 is not started: the host has data, but this cluster's etcd is not installed: "
        "`deploy` installs it, or shows what to do",
    )


def test_member_waiting_in_its_first_start_can_be_stopped(tmp_path: Path) -> None:
    """Its identity file shows that it is ours, even before it has a marker."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.machines["n1"].paths.pop("/etc/etcd/member")
    now = seen(want, world)
    waiting = replace(now.hosts["n1"], marker=None, endpoint=None, members=None)
    assert hosts(plan_stop(want.cluster, replace(now, hosts={"n1": waiting}))) == ["n1"]


@pytest.mark.parametrize("planner", [plan_start, plan_stop])
def test_planning_fails_if_no_host_is_reachable(tmp_path: Path, planner: object) -> None:
    want = desired_cluster(tmp_path)
    now = seen(want, deployed_world(want))
    with pytest.raises(Unreachable) as caught:
        planner(want.cluster, replace(now, hosts={}, unreachable={"n1": "timed out"}))  # type: ignore[operator]
    assert caught.value.hosts == {"n1": "timed out"}


def test_an_unreachable_host_does_not_prevent_a_start(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop_all()
    now = seen(want, world)
    two = {name: host for name, host in now.hosts.items() if name != "n3"}
    todo = plan_start(want.cluster, replace(now, hosts=two, unreachable={"n3": "no route to host"}))
    assert [step.host for stage in todo.stages for step in stage.steps] == ["n1", "n2"]
    assert todo.notes == (
        "n3 is not started: no route to host; it may or may not be running. "
        "Make the host reachable, then run `start` again",
    )
    assert (todo.left_out, todo.incomplete) == (("n3",), False)


def test_a_running_member_whose_data_was_removed_is_named(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = seen(want, deployed_world(want))
    hollow = replace(now.hosts["n1"], data=Data.ABSENT)
    todo = plan_start(want.cluster, replace(now, hosts={**now.hosts, "n1": hollow}))
    assert (bool(todo), todo.left_out, todo.incomplete) == (False, (), False)
    (note,) = todo.notes
    assert note.startswith(
        "n1 is running, but /var/lib/etcd does not exist: a member without its data must be replaced"
    )


def test_a_running_member_without_its_data_still_votes(tmp_path: Path) -> None:
    """n2's data is gone, n1 runs although its data was removed, and n3 is down. Starting n3 restores the quorum."""
    want = desired_cluster(tmp_path)
    now = seen(want, deployed_world(want))
    endpoint = now.hosts["n1"].endpoint
    assert endpoint
    alone = replace(
        now.hosts["n1"], data=Data.ABSENT, endpoint=replace(endpoint, leader=0), members=None, listed_by=None
    )
    down = {
        name: replace(now.hosts[name], unit=UnitState(), endpoint=None, members=None, listed_by=None)
        for name in ("n2", "n3")
    }
    down["n2"] = replace(down["n2"], data=Data.ABSENT)
    state = replace(now, hosts={"n1": alone, **down})
    todo = plan_start(want.cluster, state)
    assert (hosts(todo), todo.left_out, todo.incomplete) == (["n3"], ("n2",), True)
    advice = status(want.cluster, state, {}).advice
    assert advice[0].startswith("n1 is running, but ")
    assert advice[-1].endswith("See `logs --node n3`, then run `start`")


def test_start_is_incomplete_if_a_running_member_is_unhealthy(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = seen(want, deployed_world(want))
    hangs = replace(now.hosts["n3"], endpoint=None, members=None, listed_by=None)
    todo = plan_start(want.cluster, replace(now, hosts={**now.hosts, "n3": hangs}))
    assert (bool(todo), todo.left_out, todo.incomplete) == (False, (), True)
    assert todo.notes[0].startswith("n3 is running but unhealthy: etcd does not respond (active). See `logs")


@pytest.mark.parametrize("wal", [Data.ABSENT, Data.EMPTY, Data.OTHER])
def test_member_without_its_wal_is_not_started(tmp_path: Path, wal: Data) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop_all()
    now = seen(want, world)
    host = now.hosts["n2"]
    assert host.installed
    hollow = replace(host, installed=replace(host.installed, wal="/wal"), wal=wal)
    todo = plan_start(want.cluster, replace(now, hosts={**now.hosts, "n2": hollow}))
    assert (hosts(todo), todo.incomplete) == (["n1", "n3"], True)
    assert todo.notes[0].startswith("n2 is not started: /wal ")


def test_start_skips_blank_masked_or_unknown_hosts(tmp_path: Path) -> None:
    lost = "/var/lib/etcd does not exist, but it is in the member list: run `replace-node --name n2`"
    want = desired_cluster(tmp_path)
    now = seen(want, deployed_world(want))
    stopped = replace(now.hosts["n2"], unit=UnitState(), endpoint=None, members=None)
    for host, why in (
        (HostState("n2"), lost),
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
        todo = plan_start(want.cluster, replace(now, hosts={**now.hosts, "n2": host}))
        assert (bool(todo), todo.left_out, todo.incomplete) == (False, ("n2",), True)
        assert todo.notes[0].startswith(f"n2 is not started: {why}")


def test_start_is_refused_with_too_few_members_for_a_quorum(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop_all()
    now = seen(want, world)
    lost = {"n2": "no route to host", "n3": "no route to host"}
    with pytest.raises(Refused, match="only 1 of 3 members") as caught:
        plan_start(want.cluster, replace(now, hosts={"n1": now.hosts["n1"]}, unreachable=lost))
    assert caught.value.hosts == {"n2": "no route to host", "n3": "no route to host"}
    assert caught.value.hint == (
        "make n2 and n3 reachable. If a host is lost permanently, put a blank host at its address or remove it from "
        "the inventory, then run `recover`"
    )


def test_stop_and_may_refuse_a_running_member_that_lost_its_certificate(tmp_path):
    """We cannot connect to it any more, but it serves its open connections, and would not start again."""
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe()
    lost = ("/etc/etcd/pki/current/server.crt",)
    host = replace(now.hosts["n2"], endpoint=None, members=None, listed_by=None, missing=lost)
    now = replace(now, hosts={**now.hosts, "n2": host})
    with pytest.raises(Refused, match="n2 would not start again after a stop"):
        plan_stop(want.cluster, now)
    assert "server.crt is missing" in would_start("n2")(now)


@pytest.mark.parametrize("edited", [True, False])
def test_start_loads_the_edited_unit_of_a_member_that_runs_between_two_crashes(tmp_path, edited):
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe()
    host = now.hosts["n2"]
    crashing = replace(
        host,
        endpoint=None,
        members=None,
        unit=replace(host.unit, active="activating", crashes=3),
        installed=replace(host.installed, runner=Unit("theirs.service", edited)),
    )
    todo = plan_start(want.cluster, replace(now, hosts={**now.hosts, "n2": crashing}))
    assert [step.host for step in todo.steps] == (["n2"] if edited else [])
