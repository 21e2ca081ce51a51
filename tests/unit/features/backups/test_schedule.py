"""Plan the nodes' backup timers in a simulated cluster.

The nodes take turns at the backup. `desired` is the inventory with its certificates, `world` the simulated hosts, and
`run` executes a plan on them. An empty plan is false.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Literal

import pyrage
import pytest

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.host.schedule import Schedule
from etcdctl_remote.desired.inventory.model import CaKeySpec, PkiSpec, ScheduleSpec
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.backups.schedule import (
    ScheduleState,
    cron,
    is_late,
    parse_schedule_flags,
    paths,
    plan,
    plan_removal,
    refuse_mixed,
)
from etcdctl_remote.features.backups.steps.schedule import TakeBackup
from etcdctl_remote.features.backups.stored.manifest import Manifest, name_of
from etcdctl_remote.features.backups.stored.on_nodes import OnNode
from etcdctl_remote.features.backups.with_pki import seal_pki
from etcdctl_remote.features.deploy import destroy
from etcdctl_remote.pki.keyring import Keyring
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.timer import ForgetTimer
from etcdctl_remote.plan.traits import diff_of
from etcdctl_remote.values.secret import Secret
from tests.simulation.builders import blank_world, deployed_world, desired_cluster
from tests.simulation.cluster import Crash, World, run

AT = datetime(2026, 11, 21, 6, 0, 0, tzinfo=UTC)
HOUR = timedelta(hours=1)
NO_OPTIONS = ScheduleSpec()


def manifest(at: datetime) -> Manifest:
    """Return the manifest of a backup that was taken at this time."""
    return Manifest(
        name_of("demo", at),
        cluster="demo",
        cluster_id=1,
        node="n1",
        member_id=2,
        version="3.6.14",
        taken_at=at,
        size=9,
        sha256="",
        stored_size=9,
        stored_sha256="",
    )


def observe_schedule(desired: DesiredState, world: World, at: datetime = AT) -> ScheduleState:
    """Observe the schedule as the operation does. A backup exists once a `TakeBackup` step has run."""
    cluster = desired.cluster
    taken = any(step == str(TakeBackup("")) for _, step in world.done)
    reports = {}
    for name, machine in world.machines.items():
        script = machine.paths.get(cluster.paths.backup_script)
        installed = schedule.read((script.text or "") if script else "")
        # The last of the units is the timer.
        timer_is_on = schedule.UNITS[-1] in machine.paths
        has_backup = taken and name == max(world.machines)  # the last node has taken it
        reports[name] = OnNode(name, installed, timer_is_on, backups=(manifest(AT),) if has_backup else ())
    state = world.observe(dict.fromkeys(world.machines, paths(cluster)))
    return ScheduleState(state, reports, at, desired.generation.token)


def plan_schedule(desired: DesiredState, world: World, request: ScheduleSpec = NO_OPTIONS) -> Plan:
    return plan(desired.cluster, observe_schedule(desired, world), request)


def scheduled_world(desired: DesiredState, request: ScheduleSpec = NO_OPTIONS) -> World:
    """Return a deployed cluster with the schedule installed."""
    world = deployed_world(desired)
    run(plan_schedule(desired, world, request), world)
    return world


def installed_schedules(desired: DesiredState, world: World) -> set[Schedule | None]:
    return {each.schedule for each in observe_schedule(desired, world).reports.values()}


@pytest.mark.parametrize("size", [1, 3])
def test_schedule_is_installed_once_without_restarting_members(tmp_path: Path, size: int) -> None:
    desired = desired_cluster(tmp_path, size)
    world = deployed_world(desired)
    starts = {name: machine.starts for name, machine in world.machines.items()}
    run(plan_schedule(desired, world), world)
    assert installed_schedules(desired, world) == {Schedule(tuple(sorted(world.machines)))}
    assert not plan_schedule(desired, world)
    assert not planner.plan(desired, world.observe())
    assert {name: machine.starts for name, machine in world.machines.items()} == starts


def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    for steps_done in range(plan_schedule(desired, deployed_world(desired)).changes):
        world = deployed_world(desired)
        world.steps_until_kill = steps_done
        with pytest.raises(Crash):
            run(plan_schedule(desired, world), world)
        world.steps_until_kill = None
        run(plan_schedule(desired, world), world)
        assert not plan_schedule(desired, world), f"killed at step {steps_done}"


def test_options_that_are_not_given_keep_their_values(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = scheduled_world(desired, ScheduleSpec(every=HOUR, keep=5))
    assert not plan_schedule(desired, world)
    run(plan_schedule(desired, world, ScheduleSpec(max_size=1 << 30)), world)
    assert installed_schedules(desired, world) == {
        Schedule(("n1", "n2", "n3"), every=HOUR, keep=5, max_size=1 << 30)
    }


def test_node_with_an_outdated_schedule_gets_the_majoritys_schedule(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = scheduled_world(desired, ScheduleSpec(every=HOUR))
    old = schedule.files(desired.cluster, Schedule(("n1", "n2", "n3"), every=6 * HOUR), "n1")
    world.write_files("n1", old)
    changes = plan_schedule(desired, world)
    assert {step.host for stage in changes.stages for step in stage.steps} == {"n1"}
    run(changes, world)
    assert installed_schedules(desired, world) == {Schedule(("n1", "n2", "n3"), every=HOUR)}


def test_a_script_of_a_former_release_is_replaced(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = scheduled_world(desired, ScheduleSpec(every=HOUR, keep=5))
    for name in world.machines:
        script, *_ = schedule.files(desired.cluster, Schedule(("n1", "n2", "n3"), every=HOUR, keep=5), name)
        former = script.data.decode().replace(f"name={name}\n", "")  # as a former release wrote it
        world.write_files(name, [replace(script, content=former.encode())])
    changes = plan_schedule(desired, world)
    assert [str(step) for stage in changes.stages for step in stage.steps] == [
        "write /etc/etcd/backup.sh"
    ] * 3
    run(changes, world)
    assert installed_schedules(desired, world) == {Schedule(("n1", "n2", "n3"), every=HOUR, keep=5)}
    assert not plan_schedule(desired, world)


def test_new_node_gets_the_schedule_of_the_other_nodes(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = scheduled_world(desired, ScheduleSpec(every=HOUR))
    for path in schedule.file_paths(desired.cluster):
        del world.machines["n3"].paths[path]
    assert {step.host for stage in plan_schedule(desired, world).stages for step in stage.steps} == {"n3"}
    run(plan_schedule(desired, world), world)
    assert installed_schedules(desired, world) == {Schedule(("n1", "n2", "n3"), every=HOUR)}


def test_a_backup_is_taken_if_only_a_removed_node_has_a_recent_one(tmp_path):
    """Only n3 has a backup, and its etcd is no longer installed."""
    desired = desired_cluster(tmp_path)
    observed = observe_schedule(desired, scheduled_world(desired))
    hosts = {**observed.state.hosts, "n3": replace(observed.state.hosts["n3"], installed=None)}
    changes = plan(desired.cluster, replace(observed, state=replace(observed.state, hosts=hosts)), NO_OPTIONS)
    assert changes.stages[-1].steps == (TakeBackup("n1"), TakeBackup("n2"))


def test_a_failed_run_is_repeated_although_a_backup_is_recent(tmp_path):
    desired = desired_cluster(tmp_path)
    state = observe_schedule(desired, scheduled_world(desired))
    failed = replace(state, reports={**state.reports, "n1": replace(state.reports["n1"], result="exit-code")})
    assert plan(desired.cluster, failed, NO_OPTIONS).steps == tuple(map(TakeBackup, ("n1", "n2", "n3")))


def test_no_schedule_is_written_for_a_user_or_programs_that_are_not_deployed(tmp_path):
    desired = desired_cluster(tmp_path)
    state = observe_schedule(desired, scheduled_world(desired))
    moved = replace(desired.cluster.paths, bin="/opt/bin")
    for edited in (replace(desired.cluster, user="other"), replace(desired.cluster, paths=moved)):
        with pytest.raises(Refused, match="run `deploy` first"):
            plan(edited, state, NO_OPTIONS)


def test_unreachable_node_keeps_its_turn_only_if_already_scheduled(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)

    def without_n3(world: World) -> Plan:
        observed = observe_schedule(desired, world)
        hosts = {name: host for name, host in observed.state.hosts.items() if name != "n3"}
        state = replace(observed.state, hosts=hosts, unreachable={"n3": "timed out"})
        reports = {name: each for name, each in observed.reports.items() if name != "n3"}
        return plan(desired.cluster, replace(observed, state=state, reports=reports), ScheduleSpec())

    assert not without_n3(scheduled_world(desired))

    # A new schedule is made without n3.
    world = deployed_world(desired)
    changes = without_n3(world)
    assert (changes.left_out, changes.incomplete) == (("n3",), True)
    assert changes.note_texts == ("n3 is skipped: timed out",)
    run(changes, world)
    assert {each.nodes for each in installed_schedules(desired, world) if each} == {("n1", "n2")}


def test_a_node_without_a_member_is_left_out(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n3"] = blank_world(desired).machines["n3"]
    changes = plan_schedule(desired, world)
    assert (changes.left_out, changes.incomplete) == (("n3",), True)
    with pytest.raises(Refused, match="nothing was changed"):
        plan_schedule(desired, blank_world(desired))


def test_a_timer_that_was_switched_off_is_started(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    observed = observe_schedule(desired, scheduled_world(desired))
    reports = {**observed.reports, "n2": replace(observed.reports["n2"], timer_is_on=False)}
    changes = plan(desired.cluster, replace(observed, reports=reports), ScheduleSpec())
    # One step on n2, which changes no file.
    assert [(step.host, diff_of(step)) for stage in changes.stages for step in stage.steps] == [("n2", "")]


def test_no_backup_for_two_intervals_is_late(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = scheduled_world(desired, ScheduleSpec(every=HOUR))
    reports = observe_schedule(desired, world).reports
    hourly = Schedule((), every=HOUR)
    assert not is_late(reports, hourly, AT)
    assert not is_late(reports, hourly, AT + 2 * HOUR)
    assert is_late(reports, hourly, AT + 2.1 * HOUR)
    assert is_late({}, Schedule(()), AT)

    # A late schedule gets a backup at once, and no other change.
    changes = plan(desired.cluster, observe_schedule(desired, world, AT + 3 * HOUR), ScheduleSpec())
    assert {type(step) for stage in changes.stages for step in stage.steps} == {TakeBackup}


# -- removing the schedule -------------------------------------------------------------------


def test_removal_deletes_all_schedule_files(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    before = {name: set(machine.paths) for name, machine in deployed_world(desired).machines.items()}
    world = scheduled_world(desired)
    run(plan_removal(desired.cluster, observe_schedule(desired, world)), world)
    folder = schedule.folder(desired.cluster)
    assert {name: set(machine.paths) - {folder} for name, machine in world.machines.items()} == before
    assert not plan_removal(desired.cluster, observe_schedule(desired, world))


def test_a_removal_that_misses_a_host_is_no_success(tmp_path: Path) -> None:
    """That host keeps its timer, and the next change would copy it to the others again."""
    desired = desired_cluster(tmp_path)
    observed = observe_schedule(desired, scheduled_world(desired))
    state = replace(observed.state.among(["n1", "n2"]), unreachable={"n3": "timed out"})
    removal = plan_removal(desired.cluster, replace(observed, state=state))
    assert (removal.hosts, removal.left_out, removal.incomplete) == (("n1", "n2"), ("n3",), True)


def test_destroy_removes_the_backup_timer_first(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = scheduled_world(desired)
    state = world.observe(destroy.installed_paths(desired.cluster))
    changes = destroy.plan(
        desired.cluster,
        state,
        dict.fromkeys(state.hosts, "20261121T060000"),
        token=desired.generation.token,
        delete_data=False,
    )
    first = next(step for step in changes.stages[-1].steps if step.host == "n2")
    assert isinstance(first, ForgetTimer)
    run(changes, world)
    left = {path for machine in world.machines.values() for path in machine.paths}
    assert not left & set(schedule.file_paths(desired.cluster))


# -- flags and the cron line -----------------------------------------------------------------


def test_conflicting_or_invalid_flags_are_refused() -> None:
    hourly = parse_schedule_flags(every="1h", keep=0, days=0, max_size="")
    for request, flags in (
        (ScheduleSpec(), {"show": True, "remove": True}),
        (hourly, {"show": False, "remove": True}),
        (hourly, {"show": True, "remove": False}),
    ):
        with pytest.raises(UsageError, match="cannot be combined"):
            refuse_mixed(request, **flags)
    refuse_mixed(parse_schedule_flags(every="1d", keep=1, days=2, max_size="3G"), show=False, remove=False)
    # Five hours do not divide a day.
    with pytest.raises(UsageError, match="--every"):
        parse_schedule_flags(every="5h", keep=0, days=0, max_size="")


def test_cron_line_uses_absolute_quoted_paths(tmp_path: Path) -> None:
    cluster = replace(desired_cluster(tmp_path).cluster, source=Path("/home/ann's/100%/inventory.yaml"))
    # The minute 48 follows from the name demo. `'"'"'` is a quoted apostrophe, and cron needs `%` escaped.
    assert cron(cluster, Path("/opt/x y/etcdctl-remote")) == (
        "48 * * * * '/opt/x y/etcdctl-remote' maintain -y -i '/home/ann'\"'\"'s/100\\%/inventory.yaml'"
    )
    assert cron(replace(cluster, name="prod"), Path("x")).startswith("19 "), (
        "the minute depends on the cluster's name"
    )


@pytest.mark.parametrize("protect", ["none", "passphrase"])
def test_cron_can_seal_the_store_without_its_passphrase(
    tmp_path: Path, protect: Literal["none", "passphrase"]
) -> None:
    cluster = desired_cluster(tmp_path).cluster
    spec = replace(cluster.backup, encrypt=(str(pyrage.x25519.Identity.generate().to_public()),))
    cluster = replace(cluster, backup=spec, pki=PkiSpec(ca_key=CaKeySpec(protect)))
    store = Store.beside(cluster, Keyring(cluster.pki.ca_key, lambda what: Secret(b"correct horse")))
    store.save(store.sign_pending(store.prepare(cluster, AT), cluster, AT))
    assert seal_pki(cluster)
