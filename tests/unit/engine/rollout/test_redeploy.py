"""The planner of deploy on a cluster that has run: rolling restarts, and members that are down or unhealthy.

A *world* simulates the hosts: `observe()` returns their state, and `run` executes a plan on them. An empty plan is
false. Its `fewest_serving` is the fewest members that served at any time. A stage's *gate* is checked before its steps,
and its `until` is awaited after them. Both return a reason to hold on, or None to go ahead.
In a host's state, `endpoint=None` and `members=None` mean that the member does not answer. The *digest* is a hash of
the configuration, which the unit puts into etcd's environment.
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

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
from etcdctl_remote.plan.steps.node import StartEtcd, StopEtcd
from tests.simulation.builders import (
    deployed_world,
    desired_cluster,
    with_host,
    with_host_fields,
)
from tests.simulation.cluster import MARKER, run
from tests.simulation.kills import killed_runs
from tests.unit.features.plan_steps import restart_order

NEW_SETTINGS = "heartbeat-interval: 200, election-timeout: 2000"  # every member must restart for them


def test_a_changed_setting_restarts_one_at_a_time_leader_last(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.leader = "n2"
    world.reset_run()
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    deploy_plan = plan(desired, world.observe())
    assert restart_order(deploy_plan) == ["n1", "n3", "n2"]
    run(deploy_plan, world)
    assert world.fewest_serving == 2  # only one member was down at a time
    assert not plan(desired, world.observe())


def test_log_directory_is_created_before_any_restart(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path, settings="log-outputs: [stderr, /var/log/etcd/etcd.log]")
    shared = PathState("directory", 0o2750, "etcd", "adm")  # exists already, and must keep its mode and group
    world.machines["n2"].paths["/var/log/etcd"] = shared
    run(plan(desired, world.observe()), world)
    assert world.fewest_serving == 2
    own = PathState("directory", 0o750, "etcd", "etcd")
    assert [machine.paths["/var/log/etcd"] for machine in world.machines.values()] == [own, shared, own]
    assert not plan(desired, world.observe())


def test_a_member_that_runs_and_does_not_serve_is_restarted_first(tmp_path: Path) -> None:
    """Its restart cannot cost the quorum, and may cure the member. The gate then opens for the others."""
    world = deployed_world(desired_cluster(tmp_path))
    world.leader = "n2"
    state = world.observe()
    silent = replace(state.hosts["n3"], endpoint=None, members=None)
    state = with_host(state, "n3", silent)
    deploy_plan = plan(desired_cluster(tmp_path, settings=NEW_SETTINGS), state)
    assert restart_order(deploy_plan) == ["n3", "n1", "n2"]
    first, second, third, *_ = deploy_plan.stages  # two stages for n3, then the first for n1
    for stage in (first, second):
        assert stage.gate is None or stage.gate(state) is None  # nothing holds it back
    assert third.gate
    assert third.gate(state)  # a reason: the gate is closed while n3 does not serve
    # n3 is not the leader, so there is no leadership to hand over.
    assert not any(isinstance(step, MoveLeader) for step in first.steps)


def test_unhealthy_member_with_correct_files_marks_the_plan_incomplete(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    state = world.observe()
    hung_host = replace(
        state.hosts["n3"], endpoint=None, members=None, endpoint_error="context deadline exceeded"
    )
    hung = with_host(state, "n3", hung_host)
    deploy_plan = plan(desired, hung)
    assert not deploy_plan
    assert deploy_plan.incomplete is True  # the task fails, although it has nothing to do
    (note,) = deploy_plan.note_texts
    assert note.startswith("n3 is running but unhealthy: context deadline exceeded; see `logs --node n3`")

    # If the plan has a step for another host, it is not marked as incomplete, but keeps the note.
    world.machines["n1"].paths.pop("/etc/etcd/etcdctl.env")
    state = world.observe()
    deploy_plan = plan(desired, with_host(state, "n3", hung_host))
    assert deploy_plan
    assert deploy_plan.incomplete is False
    assert deploy_plan.note_texts == (note,)

    # The member may be silent only because its etcdctl is missing.
    without_binaries = replace(hung_host, missing_files=("/usr/local/bin/etcdctl",), releases=frozenset())
    deploy_plan = plan(desired, with_host(state, "n3", without_binaries))
    assert {step.host for step in deploy_plan.steps} == {"n1", "n3"}
    assert deploy_plan.note_texts == (), "what is missing is put back by this very plan"


def test_a_member_that_has_to_be_replaced_waits_for_the_others(tmp_path: Path) -> None:
    """n3 runs with its data in the wrong place, so it must be replaced. First the stopped n2 is started."""
    desired = replace(desired_cluster(tmp_path), defer_replacements=True)
    world = deployed_world(desired)
    world.machines["n2"].running = False
    state = world.observe()
    misdirected = replace(
        state.hosts["n3"], unit=replace(state.hosts["n3"].unit, flags=("--data-dir=/srv/etcd",))
    )
    deploy_plan = plan(desired, with_host(state, "n3", misdirected))
    assert [step.host for step in deploy_plan.steps] == ["n2"]
    assert deploy_plan.note_texts[-1].startswith(
        "n3 is skipped for now: etcd has been running with its data in /srv/etcd"
    )

    # Without `defer_replacements` it is refused at once: a new CA, say, has to reach all members.
    with pytest.raises(Refused):
        plan(desired_cluster(tmp_path), with_host(state, "n3", misdirected))

    # Once the others are done, the refusal names the replacement.
    run(deploy_plan, world)
    state = world.observe()
    with pytest.raises(Refused) as caught:
        plan(desired, with_host(state, "n3", misdirected))
    assert "`replace-node --name n3`" in caught.value.hosts["n3"]


def test_interrupted_rolling_restart_restarts_each_member_only_once(tmp_path: Path) -> None:
    deployed = deployed_world(desired_cluster(tmp_path))
    deployed.reset_run()
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    for world in killed_runs(deployed, lambda world: plan(desired, world.observe())):
        run(plan(desired, world.observe()), world)
        assert world.fewest_serving == 2
        assert {machine.starts for machine in world.machines.values()} == {2}, "each restarted exactly once"
        assert not plan(desired, world.observe())


def test_a_file_written_before_a_crash_still_leads_to_the_restart(tmp_path: Path) -> None:
    """The need for a restart is observed, not remembered: the running process shows what it was started with."""
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    spec = desired.spec(desired.cluster.node("n3"), world.observe().hosts["n3"], formed=True)
    world.write_files("n3", spec.files)
    assert "n3" in restart_order(plan(desired, world.observe()))


def test_a_flag_that_was_edited_by_hand_is_undone(tmp_path: Path) -> None:
    """The edited unit still has our digest, so only the process's command line shows the edit."""
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path)
    machine = world.machines["n2"]
    unit = machine.paths[Layout.UNIT]
    edited = machine.unit.replace("--pre-vote=true", "--pre-vote=false")
    assert edited != machine.unit
    machine.paths[Layout.UNIT] = replace(unit, text=edited)
    world.stop("n2")
    world.start("n2")

    deploy_plan = plan(desired, world.observe())
    assert restart_order(deploy_plan) == ["n2"]

    # A run that is killed between writing the unit and the restart leaves the right file, and the edited process.
    machine.paths[Layout.UNIT] = unit
    assert restart_order(plan(desired, world.observe())) == ["n2"]
    run(deploy_plan, world)
    assert not plan(desired, world.observe())


def test_a_new_leaf_needs_no_restart(tmp_path: Path) -> None:
    """Certificates are switched under a running member: etcd reads them at each handshake."""
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path)
    renewed = Store(tmp_path / "certs").prepare(desired.cluster, datetime(2028, 1, 1, tzinfo=UTC))
    assert renewed.unsaved_changes
    deploy_plan = plan(replace(desired, generation=renewed), world.observe())
    assert deploy_plan
    assert not restart_order(deploy_plan)


def test_changed_drop_in_restarts_the_member(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    n1 = state.hosts["n1"]
    drop_in = "/etc/systemd/system/etcd.service.d/mine.conf"
    n1 = replace(n1, dropins_hash="abc", dropins=(drop_in,))
    state = with_host(state, "n1", n1)
    deploy_plan = plan(desired, state)
    assert restart_order(deploy_plan) == ["n1"]
    assert deploy_plan.note_texts == (f"n1 has drop-ins, and restarts whenever they change: {drop_in}",)
    changed = replace(desired, cluster=desired_cluster(tmp_path, settings="heartbeat-interval: 200").cluster)
    assert plan(changed, state).note_texts == deploy_plan.note_texts, (
        "n2 and n3 restart too, and have no drop-ins"
    )


def test_restart_is_refused_if_another_member_goes_down_after_planning(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    deploy_plan = plan(desired, world.observe())
    world.stop("n3")
    with pytest.raises(Refused, match="without n2, only 1 of 3 voters would be available"):
        run(deploy_plan, world)
    assert {machine.starts for machine in world.machines.values()} == {1}  # nobody was restarted


def test_a_member_that_is_down_is_started(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    run(plan(desired, world.observe()), world)
    assert world.machines["n2"].running
    assert not plan(desired, world.observe())


@pytest.mark.parametrize("down", [("n3",), ("n2", "n3")])
def test_a_member_whose_data_goes_meanwhile_is_not_started(tmp_path: Path, down: tuple[str, ...]) -> None:
    """Somebody began to replace the member before the plan was confirmed. It would start empty, under its old ID."""
    world = deployed_world(desired_cluster(tmp_path))
    for name in down:
        world.stop(name)
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    deploy_plan = plan(desired, world.observe())
    world.machines["n3"].log = None
    del world.machines["n3"].paths[MARKER]
    with pytest.raises(
        Refused, match='n3: the state of its data directory changed from "member" to "absent"'
    ):
        run(deploy_plan, world)
    assert [world.machines[name].running for name in down] == [False] * len(down)


@pytest.mark.parametrize("stage", [0, 1])  # the stages that prepare and restart n1
def test_a_member_whose_data_goes_meanwhile_is_not_restarted(tmp_path: Path, stage: int) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.leader = "n3"
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    state = world.observe()
    deploy_plan = plan(desired, state)
    assert restart_order(deploy_plan)[0] == "n1"
    gate = deploy_plan.stages[stage].gate
    assert gate
    assert gate(state) is None

    without_data = replace(state.hosts["n1"], data=Data.ABSENT)
    reason = gate(with_host(state, "n1", without_data))
    assert reason == 'n1: the state of its data directory changed from "member" to "absent"'


def test_another_client_port_is_a_rolling_restart(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    moved = replace(
        desired, cluster=replace(desired.cluster, ports=replace(desired.cluster.ports, client=12379))
    )
    deploy_plan = plan(moved, world.observe())
    assert len(restart_order(deploy_plan)) == 3
    assert len([stage for stage in deploy_plan.stages if stage.title.startswith("Restart")]) == 3
    run(deploy_plan, world)
    assert not plan(moved, world.observe())


def test_deploy_fixes_a_bad_setting_that_cost_the_quorum(tmp_path: Path) -> None:
    world = deployed_world(desired_cluster(tmp_path))
    world.stop("n2")
    world.stop("n3")
    desired = desired_cluster(tmp_path, settings=NEW_SETTINGS)
    run(plan(desired, world.observe()), world)
    assert world.has_quorum()
    # The write that `deployed_world` has made.
    assert all(machine.log == ["first"] for machine in world.machines.values())
    assert not plan(desired, world.observe())


def state_with_retrying_member(
    desired: DesiredState, wrong_dir: bool = False, **unit: object
) -> ClusterState:
    """Return a state in which no member runs, and systemd keeps starting n2.

    With `wrong_dir`, its unit names /srv/etcd as the data directory. `unit` has more fields of its `UnitState`.
    """
    world = deployed_world(desired)
    world.stop_all()
    state = world.observe()
    host = replace(
        state.hosts["n2"],
        unit=replace(state.hosts["n2"].unit, active="activating", **unit),
        wrong_dir=WrongDataDir("/srv/etcd") if wrong_dir else None,
    )
    return with_host(state, "n2", host)


@pytest.mark.parametrize(
    "unit_facts",
    [
        pytest.param({"wrong_dir": True}, id="between two tries"),
        pytest.param({"wrong_dir": True, "pid": 77}, id="in a try"),
        pytest.param({"needs_reload": True}, id="its drop-in was moved away"),
        pytest.param({"pid": 77, "flags": ("--data-dir=/srv/etcd",)}, id="a try from before the reload"),
    ],
)
def test_members_using_a_wrong_data_path_are_stopped_before_any_start(
    tmp_path: Path, unit_facts: dict
) -> None:
    """A start attempt that is under way when the others come back would join with an empty log."""
    desired = desired_cluster(tmp_path)
    first, *_, last = plan(desired, state_with_retrying_member(desired, **unit_facts)).stages
    assert first.steps == (StopEtcd("n2"),)
    assert last.steps == tuple(StartEtcd(name, wait=True) for name in ("n1", "n2", "n3"))


def test_operator_must_stop_a_retrying_member_if_another_is_silent(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = state_with_retrying_member(desired, needs_reload=True)
    # n1 runs, but does not answer.
    unit = deployed_world(desired).observe().hosts["n1"].unit
    state = with_host_fields(state, "n1", unit=unit)
    with pytest.raises(Refused) as caught:
        plan(desired, state)
    assert caught.value.hint == "stop it yourself: run `sudo systemctl stop etcd` on n2, then `deploy`"
    # Once the operator has stopped n2, the plan starts the two members that are down.
    assert {step.host for step in plan(desired, as_stopped(state, ["n2"])).stages[-1].steps} == {"n2", "n3"}


def test_deploy_rewrites_the_lost_certificates_of_one_member_and_then_restarts_the_others(tmp_path):
    """The gates of the later restarts must count the repaired member. Otherwise the whole plan would be refused."""
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path, settings="snapshot-count: 5000")
    deploy_plan = plan(desired, world.observe())
    run(replace(deploy_plan, stages=deploy_plan.stages[:2]), world)  # prepare and restart the first member
    machine = world.machines[deploy_plan.stages[1].hosts[0]]
    for path in [path for path in machine.paths if path.endswith(("/server.crt", "/etcdctl.crt"))]:
        del machine.paths[path]
    assert len(world.observe().serving) == 2

    deploy_plan = plan(desired, world.observe())
    refuse_closed_gates(deploy_plan)  # raises if a gate of the plan can never open
    run(deploy_plan, world)

    assert len(world.observe().serving) == 3
    assert not plan(desired, world.observe())
