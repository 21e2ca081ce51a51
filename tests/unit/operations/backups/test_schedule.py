"""The planner of backups that nodes take on their own, in a simulated cluster."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Literal

import pyrage
import pytest

from etcdctl_remote.backups.manifest import Manifest, name_of
from etcdctl_remote.backups.on_nodes import OnNode
from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.host.schedule import Schedule
from etcdctl_remote.desired.inventory.model import BackupSpec, CaKeySpec, PkiSpec
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.operations.backups.save import seal_pki
from etcdctl_remote.operations.backups.schedule import (
    ScheduleRequest,
    ScheduleState,
    cron,
    is_late,
    parse_schedule_flags,
    paths,
    plan,
    plan_removal,
    refuse_mixed,
)
from etcdctl_remote.operations.deploy import destroy
from etcdctl_remote.pki.keyring import Keyring
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.timer import ForgetTimer, TakeBackup
from etcdctl_remote.values.secret import Secret
from tests.simulation.builders import blank_world, deployed_world, desired_cluster
from tests.simulation.cluster import ClusterWorld, Crash, run

AT = datetime(2026, 11, 21, 6, 0, 0, tzinfo=UTC)
HOUR = timedelta(hours=1)
NOTHING = ScheduleRequest()


def manifest(at: datetime) -> Manifest:
    """Return the manifest of a backup that was taken at this time."""
    return Manifest(name_of("demo", at), "demo", 1, "n1", 2, "3.6.14", at, 9, "", 9, "")


def seen(want: DesiredState, world: ClusterWorld, at: datetime = AT) -> ScheduleState:
    """Observe the schedule as the operation does. A backup exists once a `TakeBackup` step has run."""
    cluster = want.cluster
    taken = any(step == str(TakeBackup("")) for _, step in world.done)
    kept = {}
    for name, machine in world.machines.items():
        script = machine.paths.get(cluster.paths.backup_script)
        installed = schedule.read((script.text or "") if script else "")
        waits = schedule.UNITS[-1] in machine.paths
        kept[name] = OnNode(
            name, installed, waits, backups=(manifest(AT),) if taken and name == max(world.machines) else ()
        )
    now = world.observe(dict.fromkeys(world.machines, paths(cluster)))
    return ScheduleState(now, kept, at, want.generation.token)


def planned(want: DesiredState, world: ClusterWorld, wanted: ScheduleRequest = NOTHING) -> Plan:
    return plan(want.cluster, seen(want, world), wanted)


def scheduled(want: DesiredState, wanted: ScheduleRequest = NOTHING) -> ClusterWorld:
    """A deployed cluster whose nodes take backups."""
    world = deployed_world(want)
    run(planned(want, world, wanted), world)
    return world


def had(want: DesiredState, world: ClusterWorld) -> set[Schedule | None]:
    return {each.schedule for each in seen(want, world).reports.values()}


@pytest.mark.parametrize("size", [1, 3])
def test_schedule_is_installed_once_without_restarting_members(tmp_path: Path, size: int) -> None:
    want = desired_cluster(tmp_path, size)
    world = deployed_world(want)
    starts = {name: machine.starts for name, machine in world.machines.items()}
    run(planned(want, world), world)
    assert had(want, world) == {Schedule(tuple(sorted(world.machines)))}
    assert not planned(want, world)
    assert not planner.plan(want, world.observe())
    assert {name: machine.starts for name, machine in world.machines.items()} == starts


def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for cut in range(planned(want, deployed_world(want)).changes):
        world = deployed_world(want)
        world.budget = cut
        with pytest.raises(Crash):
            run(planned(want, world), world)
        world.budget = None
        run(planned(want, world), world)
        assert not planned(want, world), f"killed at step {cut}"


def test_options_that_are_not_given_keep_their_values(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = scheduled(want, ScheduleRequest(HOUR, 5))
    assert not planned(want, world)
    run(planned(want, world, ScheduleRequest(max_size=1 << 30)), world)
    assert had(want, world) == {Schedule(("n1", "n2", "n3"), HOUR, 5, max_size=1 << 30)}


def test_node_with_an_outdated_schedule_gets_the_majoritys_schedule(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = scheduled(want, ScheduleRequest(HOUR))
    old = schedule.files(want.cluster, Schedule(("n1", "n2", "n3"), 6 * HOUR), "n1")
    world.write_files("n1", old)
    todo = planned(want, world)
    assert {step.host for stage in todo.stages for step in stage.steps} == {"n1"}
    run(todo, world)
    assert had(want, world) == {Schedule(("n1", "n2", "n3"), HOUR)}


def test_a_script_of_a_former_release_is_replaced(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = scheduled(want, ScheduleRequest(HOUR, 5))
    for name in world.machines:
        mine = schedule.files(want.cluster, Schedule(("n1", "n2", "n3"), HOUR, 5), name)[0]
        former = mine.data.decode().replace(f"name={name}\n", "")
        world.write_files(name, [replace(mine, content=former.encode())])
    todo = planned(want, world)
    assert [str(step) for stage in todo.stages for step in stage.steps] == ["write /etc/etcd/backup.sh"] * 3
    run(todo, world)
    assert had(want, world) == {Schedule(("n1", "n2", "n3"), HOUR, 5)}
    assert not planned(want, world)


def test_new_node_gets_the_schedule_of_the_other_nodes(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = scheduled(want, ScheduleRequest(HOUR))
    for path in schedule.file_paths(want.cluster):
        del world.machines["n3"].paths[path]
    assert {step.host for stage in planned(want, world).stages for step in stage.steps} == {"n3"}
    run(planned(want, world), world)
    assert had(want, world) == {Schedule(("n1", "n2", "n3"), HOUR)}


def test_a_backup_is_taken_if_only_a_removed_node_has_a_recent_one(tmp_path):
    want = desired_cluster(tmp_path)
    observed = seen(want, scheduled(want))
    hosts = {**observed.state.hosts, "n3": replace(observed.state.hosts["n3"], installed=None)}
    todo = plan(want.cluster, replace(observed, state=replace(observed.state, hosts=hosts)), NOTHING)
    assert todo.stages[-1].steps == (TakeBackup("n1"), TakeBackup("n2"))


def test_a_failed_run_is_repeated_although_a_backup_is_recent(tmp_path):
    want = desired_cluster(tmp_path)
    state = seen(want, scheduled(want))
    failed = replace(state, reports={**state.reports, "n1": replace(state.reports["n1"], result="exit-code")})
    assert plan(want.cluster, failed, NOTHING).steps == tuple(map(TakeBackup, ("n1", "n2", "n3")))


def test_no_schedule_is_written_for_a_user_or_programs_that_are_not_deployed(tmp_path):
    want = desired_cluster(tmp_path)
    state = seen(want, scheduled(want))
    moved = replace(want.cluster.paths, bin="/opt/bin")
    for edited in (replace(want.cluster, user="other"), replace(want.cluster, paths=moved)):
        with pytest.raises(Refused, match="run `deploy` first"):
            plan(edited, state, NOTHING)


def test_unreachable_node_keeps_its_turn_only_if_already_scheduled(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)

    def without_n3(world: ClusterWorld) -> Plan:
        found = seen(want, world)
        hosts = {name: host for name, host in found.state.hosts.items() if name != "n3"}
        now = replace(found.state, hosts=hosts, unreachable={"n3": "timed out"})
        kept = {name: each for name, each in found.reports.items() if name != "n3"}
        return plan(want.cluster, replace(found, state=now, reports=kept), ScheduleRequest())

    assert not without_n3(scheduled(want))
    world = deployed_world(want)
    todo = without_n3(world)
    assert (todo.left_out, todo.incomplete) == (("n3",), False)
    assert todo.notes == ("n3 is skipped: timed out",)
    run(todo, world)
    assert {each.nodes for each in had(want, world) if each} == {("n1", "n2")}


def test_a_node_without_a_member_is_left_out(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.machines["n3"] = blank_world(want).machines["n3"]
    todo = planned(want, world)
    assert (todo.left_out, todo.incomplete) == (("n3",), True)
    with pytest.raises(Refused, match="nothing was changed"):
        planned(want, blank_world(want))


def test_a_timer_that_was_switched_off_is_started(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    found = seen(want, scheduled(want))
    kept = {**found.reports, "n2": replace(found.reports["n2"], waits=False)}
    todo = plan(want.cluster, replace(found, reports=kept), ScheduleRequest())
    assert [(step.host, step.diff) for stage in todo.stages for step in stage.steps] == [("n2", "")]


def test_no_backup_for_two_intervals_is_late(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = scheduled(want, ScheduleRequest(HOUR))
    kept = seen(want, world).reports
    assert [is_late(kept, Schedule((), HOUR), AT + age * HOUR) for age in (0, 2, 2.1)] == [False, False, True]
    assert is_late({}, Schedule(()), AT)
    todo = plan(want.cluster, seen(want, world, AT + 3 * HOUR), ScheduleRequest())
    assert {type(step) for stage in todo.stages for step in stage.steps} == {TakeBackup}


# -- removing the schedule -------------------------------------------------------------------


def test_removal_deletes_all_schedule_files(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    before = {name: set(machine.paths) for name, machine in deployed_world(want).machines.items()}
    world = scheduled(want)
    run(plan_removal(want.cluster, seen(want, world)), world)
    folder = schedule.folder(want.cluster)
    assert {name: set(machine.paths) - {folder} for name, machine in world.machines.items()} == before
    assert not plan_removal(want.cluster, seen(want, world))


def test_destroy_removes_the_backup_timer_first(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = scheduled(want)
    now = world.observe(destroy.installed_paths(want.cluster))
    todo = destroy.plan(
        want.cluster,
        now,
        dict.fromkeys(now.hosts, "20261121T060000"),
        token=want.generation.token,
        delete_data=False,
    )
    first = next(step for step in todo.stages[-1].steps if step.host == "n2")
    assert isinstance(first, ForgetTimer)
    run(todo, world)
    left = {path for machine in world.machines.values() for path in machine.paths}
    assert not left & set(schedule.file_paths(want.cluster))


# -- what is typed and printed ---------------------------------------------------------------


def test_conflicting_or_invalid_flags_are_refused() -> None:
    for given in (
        {"show": True, "remove": True},
        {"show": False, "remove": True},
        {"show": True, "remove": False},
    ):
        wanted = ScheduleRequest() if all(given.values()) else parse_schedule_flags("1h", 0, 0, "")
        with pytest.raises(UsageError, match="cannot be combined"):
            refuse_mixed(wanted, **given)
    refuse_mixed(parse_schedule_flags("1d", 1, 2, "3G"), show=False, remove=False)
    with pytest.raises(UsageError, match="--every"):
        parse_schedule_flags("5h", 0, 0, "")


def test_cron_line_uses_absolute_quoted_paths(tmp_path: Path) -> None:
    cluster = replace(desired_cluster(tmp_path).cluster, source=Path("/home/ann's/100%/inventory.yaml"))
    assert cron(cluster, Path("/opt/x y/etcdctl-remote")) == (
        "48 */12 * * * { '/opt/x y/etcdctl-remote' backup -i '/home/ann'\"'\"'s/100\\%/inventory.yaml' && "
        "'/opt/x y/etcdctl-remote' backup.prune -y -i '/home/ann'\"'\"'s/100\\%/inventory.yaml'; } "
        ">>'/home/ann'\"'\"'s/100\\%/backup.log' 2>&1"
    )
    encrypted = replace(cluster, backup=replace(cluster.backup, encrypt=("age1…",)))
    assert "--with-pki" not in cron(encrypted, Path("x")), "no certificates lie there"
    policies = {48: "3", 24: "*/12", 7: "*/3", 1: "*"}
    for hours, when in policies.items():
        line = cron(replace(cluster, backup=replace(cluster.backup, max_age=hours * HOUR)), Path("x"))
        assert line.startswith(f"48 {when} * * * {{ x backup ")
    assert cron(replace(cluster, name="prod"), Path("x")).startswith("19 "), "each at a minute of its own"


@pytest.mark.parametrize("protect", ["none", "passphrase"])
def test_cron_line_saves_certificates_only_if_backups_are_encrypted(
    tmp_path: Path, protect: Literal["none", "passphrase"]
) -> None:
    cluster = desired_cluster(tmp_path).cluster
    spec = replace(cluster.backup, encrypt=(str(pyrage.x25519.Identity.generate().to_public()),))
    cluster = replace(cluster, backup=spec, pki=PkiSpec(ca_key=CaKeySpec(protect)))
    store = Store.beside(cluster, Keyring(cluster.pki.ca_key, lambda what: Secret(b"correct horse")))
    store.save(store.sign_pending(store.prepare(cluster, AT), cluster, AT))
    assert "{ x backup --with-pki -i " in cron(cluster, Path("x"))
    assert seal_pki(cluster)
    assert "--with-pki" not in cron(replace(cluster, backup=BackupSpec()), Path("x"))
