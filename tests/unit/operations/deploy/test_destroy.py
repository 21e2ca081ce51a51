"""The planner of destroy, against a simulated cluster."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.console.run.plans import PlanView, document, losses
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.uninstall import installed_paths
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.operations.deploy.destroy import _with_dangers, plan
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.node import ForgetUnit, Remove, StopEtcd
from etcdctl_remote.values.codes import Coded
from tests.simulation.builders import blank_world, deployed_world, desired_cluster, foreign_world
from tests.simulation.cluster import IDENTITY, MARKER, ClusterWorld, Crash, Machine, run
from tests.simulation.kills import killed_runs

DATES = defaultdict(lambda: "20261121T050000")


def planned(want: DesiredState, world: ClusterWorld, *, delete_data: bool = False) -> Plan:
    """Plan from only the paths that the operation observes."""
    return plan(
        want.cluster,
        world.observe(installed_paths(want.cluster)),
        DATES,
        token=want.generation.token,
        delete_data=delete_data,
    )


def gone(machine: Machine) -> bool:
    """Whether all that deploy installed is gone, except directories that may hold other files."""
    left = [path for path, state in machine.paths.items() if state.kind != "directory"]
    return not (machine.running or machine.releases or left or machine.log is not None)


@pytest.mark.parametrize("size", [1, 3])
def test_takes_everything_away_and_keeps_the_data(tmp_path: Path, size: int) -> None:
    want = desired_cluster(tmp_path, size)
    world = deployed_world(want)
    todo = planned(want, world)
    assert "moved aside" in todo.notes[0]
    run(todo, world)
    assert all(gone(machine) for machine in world.machines.values())
    assert all(machine.aside == [["first"]] for machine in world.machines.values())
    assert not any(machine.deleted for machine in world.machines.values())
    assert not planned(want, world)


def test_data_is_deleted_only_with_delete_data(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    todo = planned(want, world, delete_data=True)
    assert todo.notes[0] == "data directories are DELETED"
    shown = _with_dangers(want.cluster, todo, delete_data=True).with_dangers(
        [Coded("outage", "added by a shared duty")]
    )
    assert losses(shown)[-2:] == [
        "this permanently stops demo and removes it from all its hosts",
        "data directories are DELETED",
    ]
    assert "DELETED" not in str(losses(_with_dangers(want.cluster, planned(want, world), delete_data=False)))
    run(todo, world)
    assert all(machine.deleted == [["first"]] and not machine.aside for machine in world.machines.values())


def test_the_plan_says_only_once_that_the_cluster_stops(tmp_path):
    desired = desired_cluster(tmp_path)
    plan = _with_dangers(desired.cluster, planned(desired, deployed_world(desired)), delete_data=False)
    assert losses(plan) == ["this permanently stops demo and removes it from all its hosts"]
    assert "unavailable" not in PlanView(plan, diffs=False).text()
    assert "outage" in document(plan)["danger_codes"]


def test_the_log_stays_and_the_plan_says_so(tmp_path: Path) -> None:
    assert len(planned(desired_cluster(tmp_path), deployed_world(desired_cluster(tmp_path))).notes) == 1
    want = desired_cluster(tmp_path, settings="log-outputs: /var/log/etcd/etcd.log")
    world = deployed_world(want)
    todo = planned(want, world)
    assert todo.notes[1] == "etcd's log files are kept: /var/log/etcd/etcd.log"
    run(todo, world)
    assert all("/var/log/etcd" in machine.paths for machine in world.machines.values())


def test_stops_everywhere_before_anything_is_taken(tmp_path: Path) -> None:
    todo = planned(desired_cluster(tmp_path), deployed_world(desired_cluster(tmp_path)))
    stopping, taking = todo.stages
    others = ("https://10.0.0.2:2380", "https://10.0.0.3:2380")
    assert stopping.steps == (StopEtcd("n1", after=others), StopEtcd("n2"), StopEtcd("n3"))
    assert taking.hosts == ("n1", "n2", "n3")


def test_marker_identity_file_and_unit_are_removed_last(tmp_path: Path) -> None:
    todo = planned(desired_cluster(tmp_path), deployed_world(desired_cluster(tmp_path)))
    mine = [step for step in todo.stages[-1].steps if step.host == "n2"]
    assert isinstance(mine[0], MoveAside)
    assert isinstance(mine[-1], ForgetUnit)
    assert isinstance(mine[-2], Remove)
    assert mine[-2].paths[-2:] == (MARKER, IDENTITY)


@pytest.mark.parametrize("lost", ["nothing", "marker", "identity"])
def test_data_is_moved_aside_with_the_identity_of_its_member(tmp_path: Path, lost: str) -> None:
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe(installed_paths(want.cluster))
    whole = now.hosts["n2"]
    paths = {path: state for path, state in whole.paths.items() if (path, lost) != (IDENTITY, "identity")}
    host = replace(whole, paths=paths, marker=None if lost == "marker" else whole.marker)
    now = replace(now, hosts={**now.hosts, "n2": host})
    todo = plan(want.cluster, now, DATES, token=want.generation.token, delete_data=False)
    (move,) = (step for step in todo.steps if isinstance(step, MoveAside) and step.host == "n2")
    assert move.whose.encode().decode() == whole.paths[IDENTITY].text


@pytest.mark.parametrize("delete_data", [False, True])
@pytest.mark.parametrize("torn", [0, 2, 5, 8])
def test_interrupted_after_every_step_the_rest_is_planned(
    tmp_path: Path, delete_data: bool, torn: int
) -> None:
    want = desired_cluster(tmp_path)
    total = planned(want, deployed_world(want), delete_data=delete_data).changes
    for cut in range(total):
        world = deployed_world(want)
        world.budget = cut
        world.torn = torn
        with pytest.raises(Crash):
            run(planned(want, world, delete_data=delete_data), world)
        world.budget = None
        run(planned(want, world, delete_data=delete_data), world)
        assert all(gone(machine) for machine in world.machines.values()), f"killed at step {cut}"
        kept = [machine.deleted if delete_data else machine.aside for machine in world.machines.values()]
        assert kept == [[["first"]]] * 3
        assert not planned(want, world, delete_data=delete_data)


def test_data_survives_every_interruption(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for world in killed_runs(deployed_world(want), lambda world: planned(want, world)):
        assert all(["first"] in (machine.log, *machine.aside) for machine in world.machines.values())
        assert not any(machine.deleted for machine in world.machines.values())


def test_takes_down_a_deploy_that_was_cut_off(tmp_path: Path) -> None:
    """A host is ours from its identity file on, long before its member has its marker."""
    want = desired_cluster(tmp_path)
    for cut in range(planner.plan(want, blank_world(want).observe()).changes):
        world = blank_world(want)
        world.budget = cut
        with pytest.raises(Crash):
            run(planner.plan(want, world.observe()), world)
        world.budget = None
        ours = [machine for machine in world.machines.values() if IDENTITY in machine.paths]
        run(planned(want, world), world)
        assert all(gone(machine) for machine in ours), f"deploy was killed at step {cut}"
        assert not any(machine.running for machine in world.machines.values())


def test_deploys_again_afterwards(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    run(planned(want, world), world)
    again = ClusterWorld({name: replace(machine, aside=[]) for name, machine in world.machines.items()})
    run(planner.plan(want, again.observe()), again)
    assert again.has_quorum()
    assert not planner.plan(want, again.observe())


# -- ownership -------------------------------------------------------------------------------


def test_another_clusters_hosts_are_refused(tmp_path: Path) -> None:
    with pytest.raises(Refused) as caught:
        planned(desired_cluster(tmp_path), foreign_world(tmp_path))
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}


@pytest.mark.parametrize("running", [True, False])
def test_destroy_is_refused_if_one_host_has_a_foreign_etcd(tmp_path: Path, running: bool) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.machines["n2"] = Machine("n2", world.machines["n2"].peer, log=["theirs"], running=running)
    with pytest.raises(Refused) as caught:
        planned(want, world)
    assert set(caught.value.hosts) == {"n2"}


def test_host_that_was_never_deployed_to_is_left_alone(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.machines["n3"] = Machine("n3", world.machines["n3"].peer, releases={"3.6.14"})
    todo = planned(want, world)
    assert {step.host for stage in todo.stages for step in stage.steps} == {"n1", "n2"}


def test_another_cluster_of_the_same_name_is_refused(tmp_path: Path) -> None:
    """Staging and production both called `etcd`: the token tells them apart, the name does not."""
    want = desired_cluster(tmp_path)
    other = desired_cluster(tmp_path / "other")
    world = deployed_world(want)
    now = world.observe(installed_paths(want.cluster))
    with pytest.raises(Refused) as caught:
        plan(want.cluster, now, DATES, token=other.generation.token, delete_data=True)
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}


def test_data_without_a_unit_is_refused(tmp_path: Path) -> None:
    """An identity file has the cluster's name but no token, which is too little proof to move data."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop("n1")
    del world.machines["n1"].paths[Layout.UNIT]
    now = world.observe(installed_paths(want.cluster))
    with pytest.raises(Refused) as caught:
        plan(want.cluster, now, DATES, token=want.generation.token, delete_data=False)
    assert set(caught.value.hosts) == {"n1"}


@pytest.mark.parametrize("delete_data", [False, True])
@pytest.mark.parametrize("data", [Data.OTHER, Data.UNKNOWN])
def test_foreign_files_in_the_data_directory_stay(tmp_path: Path, delete_data: bool, data: Data) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop("n2")
    now = world.observe(installed_paths(want.cluster))
    now = replace(now, hosts={**now.hosts, "n2": replace(now.hosts["n2"], data=data)})
    todo = plan(want.cluster, now, DATES, token=want.generation.token, delete_data=delete_data)
    steps = [str(step) for stage in todo.stages for step in stage.steps if step.host == "n2"]
    assert steps
    assert not any("/var/lib/etcd" in step for step in steps)
    assert any(note.startswith("n2: /var/lib/etcd is kept") for note in todo.notes)


def test_database_without_a_wal_is_moved_aside_only_under_our_unit(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop("n2")
    now = world.observe(installed_paths(want.cluster))
    host = replace(now.hosts["n2"], data=Data.NO_LOG)
    now = replace(now, hosts={**now.hosts, "n2": host})
    todo = plan(want.cluster, now, DATES, token=want.generation.token, delete_data=False)
    steps = [str(step) for stage in todo.stages for step in stage.steps if step.host == "n2"]
    assert any(step.startswith("move /var/lib/etcd aside") for step in steps)
    now = replace(now, hosts={**now.hosts, "n2": replace(host, installed=None)})
    with pytest.raises(Refused) as caught:
        plan(want.cluster, now, DATES, token=want.generation.token, delete_data=True)
    assert set(caught.value.hosts) == {"n2"}


def test_separate_wal_directory_is_moved_aside_with_the_data(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    cluster = replace(want.cluster, paths=replace(want.cluster.paths, wal="/wal"))
    now = deployed_world(want).observe(installed_paths(cluster))
    hosts = {
        name: replace(host, wal=Data.MEMBER, installed=replace(host.installed, wal="/wal"))
        for name, host in now.hosts.items()
        if host.installed
    }
    now = replace(now, hosts=hosts)
    moved = [
        step.path
        for step in plan(cluster, now, DATES, token=want.generation.token, delete_data=False).stages[-1].steps
        if isinstance(step, MoveAside) and step.host == "n1"
    ]
    assert moved == ["/var/lib/etcd", "/wal"]


@pytest.mark.parametrize("change", ["data", "wal", "config", "bin"])
def test_destroy_is_refused_if_inventory_paths_differ_from_the_hosts(tmp_path: Path, change: str) -> None:
    """Private keys would stay behind at the old paths, although the task reported them as removed."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    moved = replace(want.cluster, paths=replace(want.cluster.paths, **{change: "/elsewhere"}))
    with pytest.raises(Refused, match="nothing was changed") as caught:
        planned(replace(want, cluster=moved), world)
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    for seen in caught.value.hosts.values():
        assert f"paths.{change} is " in seen
        assert "change the inventory back to match" in seen
    assert planned(want, world)


def test_destroy_fails_if_a_host_is_unreachable(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe(installed_paths(want.cluster))
    left = {name: host for name, host in now.hosts.items() if name != "n3"}
    with pytest.raises(Unreachable) as caught:
        plan(
            want.cluster,
            replace(now, hosts=left, unreachable={"n3": "timed out"}),
            DATES,
            token=want.generation.token,
            delete_data=False,
        )
    assert caught.value.hosts == {"n3": "timed out"}


def test_operators_files_beside_ours_stay(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    kept = ("/etc/etcd/notes", "/etc/systemd/system/etcd.service.d/mine.conf")
    for path in kept:
        world.machines["n1"].paths[path] = PathState("file", 0o644, "joe", "joe")
    run(planned(want, world), world)
    assert set(kept) <= set(world.machines["n1"].paths)


def test_plan_warns_if_a_running_members_data_is_already_gone(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = deployed_world(want).observe(installed_paths(want.cluster))
    hollow = replace(now.hosts["n2"], data=Data.EMPTY)
    todo = plan(
        want.cluster,
        replace(now, hosts={**now.hosts, "n2": hollow}),
        DATES,
        token=want.generation.token,
        delete_data=False,
    )
    assert todo.notes[1:] == (
        "n2 is running, but /var/lib/etcd is empty: all its data is lost when it stops",
    )
