"""The planner of destroy, against a simulated cluster.

The `world` holds the simulated hosts, and `run` executes a plan in it. A machine's `log` is its data: the list of written
keys, or None if it has no data. A deployed cluster has one key, `first`. `aside` and `deleted` list the data that a
machine has moved aside or deleted. A plan without steps is false.

Three things show that a host is ours: the identity file, which names the cluster; the marker, a link to that file which
appears once the member has served; and the random token in the unit.
"""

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
from etcdctl_remote.features.deploy.destroy import _with_dangers, plan
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.node import ForgetUnit, Remove, StopEtcd
from etcdctl_remote.values.codes import Coded
from tests.simulation.builders import blank_world, deployed_world, desired_cluster, foreign_world
from tests.simulation.cluster import IDENTITY, MARKER, Crash, Machine, World, run
from tests.simulation.kills import killed_runs

DATES = defaultdict(lambda: "20261121T050000")  # each host's stamp for its moved-aside data


def plan_destroy(desired: DesiredState, world: World, *, delete_data: bool = False) -> Plan:
    """Plan from only the paths that the operation observes."""
    return plan(
        desired.cluster,
        world.observe(installed_paths(desired.cluster)),
        DATES,
        token=desired.generation.token,
        delete_data=delete_data,
    )


def is_uninstalled(machine: Machine) -> bool:
    """Whether all that deploy installed is gone, except directories that may hold other files."""
    left = [path for path, state in machine.paths.items() if state.kind != "directory"]
    return not machine.running and not machine.releases and not left and machine.log is None


@pytest.mark.parametrize("size", [1, 3])
def test_destroy_removes_the_installation_and_keeps_the_data(tmp_path: Path, size: int) -> None:
    desired = desired_cluster(tmp_path, size)
    world = deployed_world(desired)
    destruction = plan_destroy(desired, world)
    assert "moved aside" in destruction.note_texts[0]
    run(destruction, world)
    assert all(is_uninstalled(machine) for machine in world.machines.values())
    # Each host has moved one folder aside, which holds the key `first`.
    assert all(machine.aside == [["first"]] for machine in world.machines.values())
    assert not any(machine.deleted for machine in world.machines.values())
    assert not plan_destroy(desired, world)


def test_data_is_deleted_only_with_delete_data(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    destruction = plan_destroy(desired, world, delete_data=True)
    assert destruction.note_texts[0] == "data directories are DELETED"

    # `losses` are the dangers that the question lists. The deletion is the last, even if a danger is added later.
    shown = _with_dangers(desired.cluster, destruction, delete_data=True)
    shown = shown.with_dangers([Coded("outage", "added by a shared duty")])
    assert losses(shown)[-2:] == [
        "this permanently stops demo and removes it from all its hosts",
        "data directories are DELETED",
    ]

    keeping_data = _with_dangers(desired.cluster, plan_destroy(desired, world), delete_data=False)
    assert "DELETED" not in str(losses(keeping_data))

    run(destruction, world)
    assert all(machine.deleted == [["first"]] and not machine.aside for machine in world.machines.values())


def test_the_plan_says_only_once_that_the_cluster_stops(tmp_path):
    desired = desired_cluster(tmp_path)
    plan = _with_dangers(desired.cluster, plan_destroy(desired, deployed_world(desired)), delete_data=False)
    assert losses(plan) == ["this permanently stops demo and removes it from all its hosts"]
    assert "unavailable" not in PlanView(plan, diffs=False).text()
    assert "outage" in document(plan)["danger_codes"]


def test_log_files_are_kept_and_the_plan_says_so(tmp_path: Path) -> None:
    without_log_files = plan_destroy(desired_cluster(tmp_path), deployed_world(desired_cluster(tmp_path)))
    assert len(without_log_files.note_texts) == 1  # only the note about the data

    desired = desired_cluster(tmp_path, settings="log-outputs: /var/log/etcd/etcd.log")
    world = deployed_world(desired)
    destruction = plan_destroy(desired, world)
    assert destruction.note_texts[1] == "etcd's log files are kept: /var/log/etcd/etcd.log"
    run(destruction, world)
    assert all("/var/log/etcd" in machine.paths for machine in world.machines.values())


def test_all_members_stop_before_anything_is_removed(tmp_path: Path) -> None:
    destruction = plan_destroy(desired_cluster(tmp_path), deployed_world(desired_cluster(tmp_path)))
    stopping, removing = destruction.stages
    others = ("https://10.0.0.2:2380", "https://10.0.0.3:2380")
    # n1, the leader, stops after the others no longer respond.
    assert stopping.steps == (StopEtcd("n1", after=others), StopEtcd("n2"), StopEtcd("n3"))
    assert removing.hosts == ("n1", "n2", "n3")


def test_marker_identity_file_and_unit_are_removed_last(tmp_path: Path) -> None:
    destruction = plan_destroy(desired_cluster(tmp_path), deployed_world(desired_cluster(tmp_path)))
    n2_steps = [step for step in destruction.stages[-1].steps if step.host == "n2"]
    first_step, *_, removal, last_step = n2_steps
    assert isinstance(first_step, MoveAside)
    assert isinstance(last_step, ForgetUnit)
    assert isinstance(removal, Remove)
    assert removal.paths[-2:] == (MARKER, IDENTITY)


@pytest.mark.parametrize("lost", ["nothing", "marker", "identity"])
def test_data_is_moved_aside_with_the_identity_of_its_member(tmp_path: Path, lost: str) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe(installed_paths(desired.cluster))
    intact = state.hosts["n2"]
    paths = dict(intact.paths)
    if lost == "identity":
        del paths[IDENTITY]
    host = replace(intact, paths=paths, marker=None if lost == "marker" else intact.marker)
    state = replace(state, hosts={**state.hosts, "n2": host})
    destruction = plan(desired.cluster, state, DATES, token=desired.generation.token, delete_data=False)
    (move,) = (step for step in destruction.steps if isinstance(step, MoveAside) and step.host == "n2")
    # `whose` is the identity that is stored with the moved data.
    assert move.whose.encode().decode() == intact.paths[IDENTITY].text


@pytest.mark.parametrize("delete_data", [False, True])
@pytest.mark.parametrize("paths_removed", [0, 2, 5, 8])
def test_destroy_killed_after_any_step_is_finished_by_a_rerun(
    tmp_path: Path, delete_data: bool, paths_removed: int
) -> None:
    desired = desired_cluster(tmp_path)
    steps = plan_destroy(desired, deployed_world(desired), delete_data=delete_data).steps
    for kill_step, step in enumerate(steps):
        if paths_removed and not isinstance(step, Remove):
            continue  # the case without removed paths has the same kill
        world = deployed_world(desired)
        world.steps_until_kill = kill_step
        world.paths_removed_at_kill = paths_removed  # a killed `Remove` step still deletes this many paths
        with pytest.raises(Crash):
            run(plan_destroy(desired, world, delete_data=delete_data), world)
        world.steps_until_kill = None
        run(plan_destroy(desired, world, delete_data=delete_data), world)
        assert all(is_uninstalled(machine) for machine in world.machines.values()), (
            f"killed at step {kill_step}"
        )
        kept = [machine.deleted if delete_data else machine.aside for machine in world.machines.values()]
        assert kept == [[["first"]]] * 3  # on each host one folder, which holds the key `first`
        assert not plan_destroy(desired, world, delete_data=delete_data)


def test_data_survives_every_interruption(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    for world in killed_runs(deployed_world(desired), lambda world: plan_destroy(desired, world)):
        assert all(["first"] in (machine.log, *machine.aside) for machine in world.machines.values())
        assert not any(machine.deleted for machine in world.machines.values())


def test_destroy_removes_an_interrupted_deploy(tmp_path: Path) -> None:
    """A host is ours as soon as it has its identity file, long before its member has a marker."""
    desired = desired_cluster(tmp_path)
    for kill_step in range(planner.plan(desired, blank_world(desired).observe()).changes):
        world = blank_world(desired)
        world.steps_until_kill = kill_step
        with pytest.raises(Crash):
            run(planner.plan(desired, world.observe()), world)
        world.steps_until_kill = None
        ours = [machine for machine in world.machines.values() if IDENTITY in machine.paths]
        run(plan_destroy(desired, world), world)
        assert all(is_uninstalled(machine) for machine in ours), f"deploy was killed at step {kill_step}"
        assert not any(machine.running for machine in world.machines.values())


def test_deploy_works_again_after_a_destroy(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    run(plan_destroy(desired, world), world)
    # The same machines in a new world, which has forgotten the old cluster's members and writes.
    again = World({name: replace(machine, aside=[]) for name, machine in world.machines.items()})
    run(planner.plan(desired, again.observe()), again)
    assert again.has_quorum()
    assert not planner.plan(desired, again.observe())


# -- ownership -------------------------------------------------------------------------------


def test_another_clusters_hosts_are_refused(tmp_path: Path) -> None:
    with pytest.raises(Refused) as caught:
        plan_destroy(desired_cluster(tmp_path), foreign_world(tmp_path))
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}


@pytest.mark.parametrize("running", [True, False])
def test_destroy_is_refused_if_one_host_has_a_foreign_etcd(tmp_path: Path, running: bool) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n2"] = Machine("n2", world.machines["n2"].peer, log=["theirs"], running=running)
    with pytest.raises(Refused) as caught:
        plan_destroy(desired, world)
    assert set(caught.value.hosts) == {"n2"}


def test_host_that_was_never_deployed_to_is_left_alone(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n3"] = Machine("n3", world.machines["n3"].peer, releases={"3.6.14"})
    destruction = plan_destroy(desired, world)
    assert {step.host for step in destruction.steps} == {"n1", "n2"}


def test_another_cluster_of_the_same_name_is_refused(tmp_path: Path) -> None:
    """Staging and production both called `etcd`: the token tells them apart, the name does not."""
    desired = desired_cluster(tmp_path)
    other = desired_cluster(tmp_path / "other")
    world = deployed_world(desired)
    state = world.observe(installed_paths(desired.cluster))
    with pytest.raises(Refused) as caught:
        plan(desired.cluster, state, DATES, token=other.generation.token, delete_data=True)
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}


def test_data_without_a_unit_is_refused(tmp_path: Path) -> None:
    """An identity file has the cluster's name but no token, which is too little proof to move data."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n1")
    del world.machines["n1"].paths[Layout.UNIT]
    state = world.observe(installed_paths(desired.cluster))
    with pytest.raises(Refused) as caught:
        plan(desired.cluster, state, DATES, token=desired.generation.token, delete_data=False)
    assert set(caught.value.hosts) == {"n1"}


@pytest.mark.parametrize("delete_data", [False, True])
@pytest.mark.parametrize("data", [Data.OTHER, Data.UNKNOWN])
def test_foreign_files_in_the_data_directory_stay(tmp_path: Path, delete_data: bool, data: Data) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    state = world.observe(installed_paths(desired.cluster))
    state = replace(state, hosts={**state.hosts, "n2": replace(state.hosts["n2"], data=data)})
    destruction = plan(desired.cluster, state, DATES, token=desired.generation.token, delete_data=delete_data)
    steps = [str(step) for step in destruction.steps if step.host == "n2"]
    assert steps
    assert not any("/var/lib/etcd" in step for step in steps)
    assert any(note.startswith("n2: /var/lib/etcd is kept") for note in destruction.note_texts)


def test_database_without_a_wal_is_moved_aside_only_under_our_unit(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    state = world.observe(installed_paths(desired.cluster))
    host = replace(state.hosts["n2"], data=Data.NO_LOG)
    state = replace(state, hosts={**state.hosts, "n2": host})
    destruction = plan(desired.cluster, state, DATES, token=desired.generation.token, delete_data=False)
    steps = [str(step) for step in destruction.steps if step.host == "n2"]
    assert any(step.startswith("move /var/lib/etcd aside") for step in steps)

    # Without our unit, nothing proves that the database is ours.
    state = replace(state, hosts={**state.hosts, "n2": replace(host, installed=None)})
    with pytest.raises(Refused) as caught:
        plan(desired.cluster, state, DATES, token=desired.generation.token, delete_data=True)
    assert set(caught.value.hosts) == {"n2"}


def test_separate_wal_directory_is_moved_aside_with_the_data(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    cluster = replace(desired.cluster, paths=replace(desired.cluster.paths, wal="/wal"))
    state = deployed_world(desired).observe(installed_paths(cluster))
    hosts = {
        name: replace(host, wal=Data.MEMBER, installed=replace(host.installed, wal="/wal"))
        for name, host in state.hosts.items()
        if host.installed
    }
    state = replace(state, hosts=hosts)
    destruction = plan(cluster, state, DATES, token=desired.generation.token, delete_data=False)
    n1_steps = [step for step in destruction.stages[-1].steps if step.host == "n1"]
    moved = [step.path for step in n1_steps if isinstance(step, MoveAside)]
    assert moved == ["/var/lib/etcd", "/wal"]


@pytest.mark.parametrize("change", ["data", "wal", "config", "bin"])
def test_destroy_is_refused_if_inventory_paths_differ_from_the_hosts(tmp_path: Path, change: str) -> None:
    """Private keys would stay behind at the old paths, although the task reported them as removed."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    moved = replace(desired.cluster, paths=replace(desired.cluster.paths, **{change: "/elsewhere"}))
    with pytest.raises(Refused, match="nothing was changed") as caught:
        plan_destroy(replace(desired, cluster=moved), world)
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    for reason in caught.value.hosts.values():
        assert f"paths.{change} is " in reason
        assert "change the inventory back to match" in reason
    assert plan_destroy(desired, world)


def test_destroy_fails_if_a_host_is_unreachable(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe(installed_paths(desired.cluster))
    left = {name: host for name, host in state.hosts.items() if name != "n3"}
    with pytest.raises(Unreachable) as caught:
        plan(
            desired.cluster,
            replace(state, hosts=left, unreachable={"n3": "timed out"}),
            DATES,
            token=desired.generation.token,
            delete_data=False,
        )
    assert caught.value.hosts == {"n3": "timed out"}


def test_operators_files_beside_ours_stay(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    operators_files = ("/etc/etcd/notes", "/etc/systemd/system/etcd.service.d/mine.conf")
    for path in operators_files:
        world.machines["n1"].paths[path] = PathState("file", 0o644, "joe", "joe")
    run(plan_destroy(desired, world), world)
    assert set(operators_files) <= set(world.machines["n1"].paths)


@pytest.mark.parametrize(
    ("emptied", "delete_data", "endangered"),
    [
        pytest.param(["n2"], False, [], id="a majority keeps its data"),
        pytest.param(["n2", "n3"], False, ["n2", "n3"], id="too few keep theirs"),
        pytest.param(["n2", "n3"], True, [], id="no undo is wanted"),
    ],
)
def test_members_that_run_without_data_are_a_danger_if_no_undo_is_left(
    tmp_path, emptied, delete_data, endangered
):
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe(installed_paths(desired.cluster))
    state = replace(
        state,
        hosts={**state.hosts, **{name: replace(state.hosts[name], data=Data.EMPTY) for name in emptied}},
    )
    destruction = plan(desired.cluster, state, DATES, token=desired.generation.token, delete_data=delete_data)
    dangers = _with_dangers(desired.cluster, destruction, delete_data=delete_data).dangers
    assert [danger.split()[0] for danger in dangers if danger.code == "gives-up-writes"] == endangered
