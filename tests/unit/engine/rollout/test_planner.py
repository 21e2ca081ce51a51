"""The planner of deploy, against a simulated cluster."""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.render import FOUNDING
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.first_start import as_stopped
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.unit_state import WrongDataDir
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.permit import refuse_closed_gates
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.node import InstallUnit, StartEtcd, StopEtcd
from etcdctl_remote.plan.steps.trial_start import TrialStart
from tests.simulation.builders import (
    blank_world,
    deployed_world,
    desired_cluster,
    first_stage_done,
)
from tests.simulation.cluster import MARKER, Crash, run
from tests.simulation.kills import killed_runs
from tests.unit.operations.plan_steps import restart_order


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_converges_and_then_plans_nothing(tmp_path: Path, size: int) -> None:
    want = desired_cluster(tmp_path, size)
    world = blank_world(want)
    run(plan(want, world.observe()), world)
    assert world.has_quorum()
    assert all(machine.marker for machine in world.machines.values())
    assert not plan(want, world.observe())


def test_a_first_deploy_writes_each_unit_once(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    assert sorted(host for host, step in world.done if Layout.UNIT in step) == ["n1", "n2", "n3"]
    assert {machine.flag("initial-cluster-state") for machine in world.machines.values()} == {"existing"}
    world.stop("n2")
    world.machines["n2"].log = None
    world.start("n2")
    assert not world.machines["n2"].running
    with pytest.raises(Refused) as caught:
        plan(want, world.observe())
    assert "replace-node --name n2" in caught.value.hosts["n2"]


@pytest.mark.parametrize(
    ("settings", "dropins", "tried"),
    [("", "", []), ("heartbeat-interval: 150", "", ["n1", "n2", "n3"]), ("", "0" * 64, ["n2"])],
)
def test_only_a_customised_unit_is_linted_and_tried(
    tmp_path: Path, settings: str, dropins: str, tried: list[str]
) -> None:
    want = desired_cluster(tmp_path, settings=settings)
    now = blank_world(want).observe()
    now = replace(now, hosts={**now.hosts, "n2": replace(now.hosts["n2"], dropins_hash=dropins)})
    steps = plan(want, now).stages[0].steps
    assert [step.host for step in steps if isinstance(step, InstallUnit) and step.lint] == tried
    assert [step.host for step in steps if isinstance(step, TrialStart)] == tried


def test_unit_with_cluster_state_existing_is_not_rewritten(tmp_path: Path) -> None:
    """Earlier releases rewrote the unit after the first start: nothing is left to do there."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    for node in want.cluster.nodes:
        spec = want.spec_as(node, world.observe().hosts[node.name], want.membership(node, "existing"))
        world.write_files(node.name, [file for file in spec.files if file.path == Layout.UNIT])
        assert "--initial-cluster-state=existing \\\n" in world.machines[node.name].unit
    assert not plan(want, world.observe())


def test_lost_marker_is_restored_with_cluster_state_existing(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe()
    paths = {path: state for path, state in now.hosts["n2"].paths.items() if path != MARKER}
    spec = want.spec(want.cluster.node("n2"), replace(now.hosts["n2"], paths=paths), formed=True)
    assert MARKER in [link.path for link in spec.links]
    assert b"--initial-cluster-state=existing \\\n" in next(
        f.data for f in spec.files if f.path == Layout.UNIT
    )


def test_unit_with_a_literal_cluster_state_new_is_rewritten(tmp_path: Path) -> None:
    """A released version leaves such a unit if it is killed right after the first start."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    text = world.machines["n2"].unit.replace(FOUNDING, "--initial-cluster-state=new")
    world.write_files("n2", [FileSpec(Layout.UNIT, text.encode())])
    run(plan(want, world.observe()), world)
    assert "--initial-cluster-state=existing \\\n" in world.machines["n2"].unit
    assert world.machines["n2"].starts == 1


def test_members_that_wait_for_their_first_quorum_are_not_done(tmp_path: Path) -> None:
    """All members run and none leads, as behind a firewall. The plan is not empty, and fails unless they serve."""
    want = desired_cluster(tmp_path)
    world, _ = first_stage_done(want)
    for name, machine in world.machines.items():
        machine.token = name  # different tokens, so that they never connect
        world.start(name)
    todo = plan(want, world.observe())
    assert [str(step) for stage in todo.stages for step in stage.steps] == ["start etcd"] * 3
    assert todo.stages[0].until
    assert todo.stages[0].until(world.observe())


def test_first_start_starts_all_members_in_one_stage(tmp_path: Path) -> None:
    """All members are started in one stage: a serial start would hang without a quorum."""
    todo = plan(desired_cluster(tmp_path), blank_world(desired_cluster(tmp_path)).observe())
    starting = [stage for stage in todo.stages if any(isinstance(step, StartEtcd) for step in stage.steps)]
    assert [stage.hosts for stage in starting] == [("n1", "n2", "n3")]


@pytest.mark.parametrize(("size", "seed"), [(1, 0), (3, 0), (3, 1), (3, 2), (5, 3)])
def test_interrupted_after_every_step_the_rest_is_planned(tmp_path: Path, size: int, seed: int) -> None:
    want = desired_cluster(tmp_path, size)
    total = plan(want, blank_world(want).observe()).changes
    order = shuffled(seed)
    for cut in range(total + 1):
        world = blank_world(want)
        world.budget = cut
        if cut < total:
            with pytest.raises(Crash):
                run(plan(want, world.observe()), world, order)
        if world.has_quorum():
            world.write("between")
        world.budget = None
        run(plan(want, world.observe()), world, order)
        assert not plan(want, world.observe()), f"not converged after a kill at step {cut}"
        assert world.has_quorum()
        assert all(machine.log == world.acknowledged for machine in world.machines.values())


@pytest.mark.parametrize("begun", [("n1",), ("n3", "n2"), ("n1", "n2", "n3")])
def test_deploy_finishes_if_members_start_by_themselves_after_planning(
    tmp_path: Path, begun: tuple[str, ...]
) -> None:
    """systemd retries, or a killed run's start arrives late. That may happen before the gate, even with an election."""
    want = desired_cluster(tmp_path)
    world, left = first_stage_done(want)
    for name in begun:
        world.start(name)
    run(left, world)
    assert not plan(want, world.observe())
    assert world.has_quorum()


def test_data_that_appears_after_planning_is_refused(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world, left = first_stage_done(want)
    world.machines["n2"].log = ["somebody's"]
    with pytest.raises(
        Refused, match='n2: the state of its data directory changed from "absent" to "member"'
    ):
        run(left, world)
    assert not any(machine.running for machine in world.machines.values())


def test_first_start_is_refused_if_running_peers_already_know_the_member(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world, left = first_stage_done(want)
    world.history.add("n1")
    world.start("n2")
    world.start("n3")
    with pytest.raises(
        Refused, match="have elected a leader since the plan was made, and are not waiting for n1"
    ):
        run(left, world)
    assert world.machines["n1"].starts == 0


def test_bootstrap_restart_is_refused_once_a_leader_is_elected(tmp_path: Path) -> None:
    """When the plan was made, only n1 ran, with an old setting. The other members started afterwards."""
    want = desired_cluster(tmp_path)
    world, _ = first_stage_done(want)
    world.start("n1")
    changed = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    todo = plan(changed, world.observe())
    assert restart_order(todo) == ["n1"]
    world.start("n2")
    with pytest.raises(Refused, match="are not waiting for n1"):
        run(todo, world)
    assert world.machines["n1"].starts == 1


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.long
def test_deploy_interrupted_twice_still_converges(tmp_path: Path, seed: int) -> None:
    want = desired_cluster(tmp_path)
    order = shuffled(seed)
    for first, second in itertools.product(range(0, 18, 2), range(0, 18, 3)):
        world = blank_world(want)
        for cut in (first, second):
            world.budget = cut
            try:
                run(plan(want, world.observe()), world, order)
            except Crash:
                continue
        world.budget = None
        run(plan(want, world.observe()), world, order)
        assert not plan(want, world.observe()), (first, second)


def test_a_changed_setting_restarts_one_at_a_time_leader_last(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.leader = "n2"
    world.forget()
    want = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    todo = plan(want, world.observe())
    assert restart_order(todo) == ["n1", "n3", "n2"]
    run(todo, world)
    assert world.lowest_alive == 2
    assert not plan(want, world.observe())


def test_log_directory_is_created_before_any_restart(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    want = desired_cluster(tmp_path, settings="log-outputs: [stderr, /var/log/etcd/etcd.log]")
    shared = PathState("directory", 0o2750, "etcd", "adm")
    world.machines["n2"].paths["/var/log/etcd"] = shared
    run(plan(want, world.observe()), world)
    assert world.lowest_alive == 2
    own = PathState("directory", 0o750, "etcd", "etcd")
    assert [machine.paths["/var/log/etcd"] for machine in world.machines.values()] == [own, shared, own]
    assert not plan(want, world.observe())


def test_a_member_that_runs_and_does_not_serve_is_restarted_first(tmp_path: Path) -> None:
    """Its restart cannot cost the quorum, and may cure it. The gate then opens for the others."""
    world = deployed_world(desired_cluster(tmp_path))
    world.leader = "n2"
    now = world.observe()
    silent = replace(now.hosts["n3"], endpoint=None, members=None)
    now = replace(now, hosts={**now.hosts, "n3": silent})
    todo = plan(desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000"), now)
    assert restart_order(todo) == ["n3", "n1", "n2"]
    first, second, third, *_ = todo.stages
    assert (first.gate and first.gate(now), second.gate and second.gate(now)) == (None, None)
    assert third.gate
    assert third.gate(now)
    assert not any(isinstance(step, MoveLeader) for step in first.steps), (
        "it leads nobody, and answers nothing"
    )


def test_unhealthy_member_with_correct_files_marks_the_plan_incomplete(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    now = world.observe()
    hangs = replace(now.hosts["n3"], endpoint=None, members=None, endpoint_error="context deadline exceeded")
    hung = replace(now, hosts={**now.hosts, "n3": hangs})
    todo = plan(want, hung)
    assert (bool(todo), todo.incomplete) == (False, True)
    (note,) = todo.notes
    assert note.startswith("n3 is running but unhealthy: context deadline exceeded. See `logs --node n3`")
    world.machines["n1"].paths.pop("/etc/etcd/etcdctl.env")
    now = world.observe()
    todo = plan(want, replace(now, hosts={**now.hosts, "n3": hangs}))
    assert (bool(todo), todo.incomplete, todo.notes) == (True, False, (note,))
    robbed = replace(hangs, missing=("/usr/local/bin/etcdctl",), releases=frozenset())
    todo = plan(want, replace(now, hosts={**now.hosts, "n3": robbed}))
    assert {step.host for stage in todo.stages for step in stage.steps} == {"n1", "n3"}
    assert todo.notes == (), "what is missing is put back by this very plan"


def test_a_member_that_has_to_be_replaced_waits_for_the_others(tmp_path: Path) -> None:
    want = replace(desired_cluster(tmp_path), defer_replacements=True)
    world = deployed_world(want)
    world.machines["n2"].running = False
    now = world.observe()
    sent = replace(now.hosts["n3"], unit=replace(now.hosts["n3"].unit, flags=("--data-dir=/srv/etcd",)))
    todo = plan(want, replace(now, hosts={**now.hosts, "n3": sent}))
    assert [step.host for stage in todo.stages for step in stage.steps] == ["n2"]
    assert todo.notes[-1].startswith(
        "n3 is skipped for now: etcd has been running with its data in /srv/etcd"
    )
    with pytest.raises(Refused):  # a new CA, say, has to reach all of them
        plan(desired_cluster(tmp_path), replace(now, hosts={**now.hosts, "n3": sent}))
    run(todo, world)
    now = world.observe()
    with pytest.raises(Refused) as caught:
        plan(want, replace(now, hosts={**now.hosts, "n3": sent}))
    assert "`replace-node --name n3`" in caught.value.hosts["n3"]


def test_interrupted_rolling_restart_restarts_each_member_only_once(tmp_path: Path) -> None:
    changed = "heartbeat-interval: 200, election-timeout: 2000"
    first = deployed_world(desired_cluster(tmp_path))
    first.forget()
    want = desired_cluster(tmp_path, settings=changed)
    for world in killed_runs(first, lambda world: plan(want, world.observe())):
        run(plan(want, world.observe()), world)
        assert world.lowest_alive == 2
        assert {machine.starts for machine in world.machines.values()} == {2}, "each restarted exactly once"
        assert not plan(want, world.observe())


def test_a_file_written_before_a_crash_still_leads_to_the_restart(tmp_path: Path) -> None:
    """The need for a restart is observed, not remembered: the running process shows what it was started with."""
    world = deployed_world(desired_cluster(tmp_path))
    want = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    spec = want.spec(want.cluster.node("n3"), world.observe().hosts["n3"], formed=True)
    world.write_files("n3", spec.files)
    assert "n3" in restart_order(plan(want, world.observe()))


def test_a_flag_that_was_edited_by_hand_is_undone(tmp_path: Path) -> None:
    """The edited unit still has our digest, so only the process's command line shows the edit."""
    world = deployed_world(desired_cluster(tmp_path))
    want = desired_cluster(tmp_path)
    machine = world.machines["n2"]
    unit = machine.paths[Layout.UNIT]
    edited = machine.unit.replace("--pre-vote=true", "--pre-vote=false")
    assert edited != machine.unit
    machine.paths[Layout.UNIT] = replace(unit, text=edited)
    world.stop("n2")
    world.start("n2")
    todo = plan(want, world.observe())
    assert restart_order(todo) == ["n2"]
    machine.paths[Layout.UNIT] = unit
    assert restart_order(plan(want, world.observe())) == ["n2"], "killed between writing and restarting"
    run(todo, world)
    assert not plan(want, world.observe())


def test_a_new_leaf_needs_no_restart(tmp_path: Path) -> None:
    """Certificates are switched under a running member: etcd reads them at each handshake."""
    world = deployed_world(desired_cluster(tmp_path))
    want = desired_cluster(tmp_path)
    renewed = Store(tmp_path / "certs").prepare(want.cluster, datetime(2028, 1, 1, tzinfo=UTC))
    assert renewed.issued
    todo = plan(replace(want, generation=renewed), world.observe())
    assert todo
    assert not restart_order(todo)


def test_changed_drop_in_restarts_the_member(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe()
    n1 = now.hosts["n1"]
    mine = "/etc/systemd/system/etcd.service.d/mine.conf"
    n1 = replace(n1, dropins_hash="abc", dropins=(mine,))
    now = replace(now, hosts={**now.hosts, "n1": n1})
    todo = plan(want, now)
    assert restart_order(todo) == ["n1"]
    assert todo.notes == (f"n1 has drop-ins, and restarts whenever they change: {mine}",)
    changed = replace(want, cluster=desired_cluster(tmp_path, settings="heartbeat-interval: 200").cluster)
    assert plan(changed, now).notes == todo.notes, "n2 and n3 restart too, and have no drop-ins"


def test_restart_is_refused_if_another_member_goes_down_after_planning(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    want = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    todo = plan(want, world.observe())
    world.stop("n3")
    with pytest.raises(Refused, match="without n2, only 1 of 3 voters would be available"):
        run(todo, world)
    assert {machine.starts for machine in world.machines.values()} == {1}


def test_a_member_that_is_down_is_started(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop("n2")
    run(plan(want, world.observe()), world)
    assert world.machines["n2"].running
    assert not plan(want, world.observe())


@pytest.mark.parametrize("down", [("n3",), ("n2", "n3")])
def test_a_member_whose_data_goes_meanwhile_is_not_started(tmp_path: Path, down: tuple[str, ...]) -> None:
    """Somebody began to replace it while the question was open. It would start empty, under its old ID."""
    world = deployed_world(desired_cluster(tmp_path))
    for name in down:
        world.stop(name)
    want = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    todo = plan(want, world.observe())
    world.machines["n3"].log = None
    del world.machines["n3"].paths[MARKER]
    with pytest.raises(
        Refused, match='n3: the state of its data directory changed from "member" to "absent"'
    ):
        run(todo, world)
    assert [world.machines[name].running for name in down] == [False] * len(down)


@pytest.mark.parametrize("stage", [0, 1])
def test_a_member_whose_data_goes_meanwhile_is_not_restarted(tmp_path: Path, stage: int) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.leader = "n3"
    want = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    now = world.observe()
    todo = plan(want, now)
    assert restart_order(todo)[0] == "n1"
    gate = todo.stages[stage].gate
    assert gate
    assert gate(now) is None
    hollow = replace(now.hosts["n1"], data=Data.ABSENT)
    reason = gate(replace(now, hosts={**now.hosts, "n1": hollow}))
    assert reason == 'n1: the state of its data directory changed from "member" to "absent"'


def test_another_client_port_is_a_rolling_restart(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    moved = replace(want, cluster=replace(want.cluster, ports=replace(want.cluster.ports, client=12379)))
    todo = plan(moved, world.observe())
    assert len(restart_order(todo)) == 3
    assert len([stage for stage in todo.stages if stage.title.startswith("Restart")]) == 3
    run(todo, world)
    assert not plan(moved, world.observe())


def test_deploy_fixes_a_bad_setting_that_cost_the_quorum(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.stop("n2")
    world.stop("n3")
    want = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    run(plan(want, world.observe()), world)
    assert world.has_quorum()
    assert all(machine.log == ["first"] for machine in world.machines.values())
    assert not plan(want, world.observe())


def retrying(want: DesiredState, wrong_dir: bool = False, **unit: object) -> ClusterState:
    """No member runs, and systemd keeps starting n2."""
    world = deployed_world(want)
    world.stop_all()
    now = world.observe()
    host = replace(
        now.hosts["n2"],
        unit=replace(now.hosts["n2"].unit, active="activating", **unit),
        wrong_dir=WrongDataDir("/srv/etcd") if wrong_dir else None,
    )
    return replace(now, hosts={**now.hosts, "n2": host})


@pytest.mark.parametrize(
    "seen",
    [
        pytest.param({"wrong_dir": True}, id="between two tries"),
        pytest.param({"wrong_dir": True, "pid": 77}, id="in a try"),
        pytest.param({"needs_reload": True}, id="its drop-in was moved away"),
        pytest.param({"pid": 77, "flags": ("--data-dir=/srv/etcd",)}, id="a try from before the reload"),
    ],
)
def test_members_using_a_wrong_data_path_are_stopped_before_any_start(tmp_path: Path, seen: dict) -> None:
    """A start attempt that is under way when the others come back would join with an empty log."""
    want = desired_cluster(tmp_path)
    first, *_, last = plan(want, retrying(want, **seen)).stages
    assert first.steps == (StopEtcd("n2"),)
    assert last.steps == tuple(StartEtcd(name, wait=True) for name in ("n1", "n2", "n3"))


def test_operator_must_stop_a_retrying_member_if_another_is_silent(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = retrying(want, needs_reload=True)
    unit = deployed_world(want).observe().hosts["n1"].unit
    now = replace(now, hosts={**now.hosts, "n1": replace(now.hosts["n1"], unit=unit)})
    with pytest.raises(Refused) as caught:
        plan(want, now)
    assert caught.value.hint == "stop it yourself: run `sudo systemctl stop etcd` on n2, then `deploy`"
    assert {step.host for step in plan(want, as_stopped(now, ["n2"])).stages[-1].steps} == {"n2", "n3"}


def shuffled(seed: int) -> Callable[[Collection[str]], Sequence[str]]:
    """An order of hosts that changes from stage to stage, the same for the same seed."""
    chance = random.Random(seed)  # noqa: S311

    def order(hosts: Collection[str]) -> Sequence[str]:
        return chance.sample(sorted(hosts), len(hosts))

    return order


def test_deploy_rewrites_the_lost_certificates_of_one_member_and_then_restarts_the_others(tmp_path):
    """The member counts for the later restarts, or their gates would refuse the one plan that repairs it."""
    world = deployed_world(desired_cluster(tmp_path))
    want = desired_cluster(tmp_path, settings="snapshot-count: 5000")
    todo = plan(want, world.observe())
    run(replace(todo, stages=todo.stages[:2]), world)
    machine = world.machines[todo.stages[1].hosts[0]]
    for path in [path for path in machine.paths if path.endswith(("/server.crt", "/etcdctl.crt"))]:
        del machine.paths[path]
    assert len(world.observe().serving) == 2

    todo = plan(want, world.observe())
    refuse_closed_gates(todo)
    run(todo, world)

    assert len(world.observe().serving) == 3
    assert not plan(want, world.observe())
