"""The planner of deploy on a simulated cluster: the first deploy, also when it is interrupted.

A *world* simulates the hosts: `observe()` returns their state, and `run` executes a plan on them. An empty plan is
false. It raises `Crash` after `steps_until_kill` steps. A machine's `log` has its member's writes, and is None without
data. `first_stage_done` gives a world in which etcd is installed and has never started, and the rest of that plan.
The *marker* is the file on a host which says that its member has run, and with which IDs. A founding member's unit says
`--initial-cluster-state=existing`, and overrides that with `new` only while there is no marker.
"""

import itertools
import random
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.render import FOUNDING_ARGUMENTS
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.plan.steps.node import InstallUnit, StartEtcd
from etcdctl_remote.plan.steps.trial_start import TrialStart
from tests.simulation.builders import (
    blank_world,
    deployed_world,
    desired_cluster,
    first_stage_done,
    with_host_fields,
)
from tests.simulation.cluster import MARKER, Crash, run
from tests.unit.features.plan_steps import restart_order


def shuffled_order(seed: int) -> Callable[[Collection[str]], Sequence[str]]:
    """Return an order of hosts that changes from stage to stage, and is the same for the same seed."""
    chance = random.Random(seed)  # noqa: S311

    def order(hosts: Collection[str]) -> Sequence[str]:
        return chance.sample(sorted(hosts), len(hosts))

    return order


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_converges_and_then_plans_nothing(tmp_path: Path, size: int) -> None:
    desired = desired_cluster(tmp_path, size)
    world = blank_world(desired)
    run(plan(desired, world.observe()), world)
    assert world.has_quorum()
    assert all(machine.marker for machine in world.machines.values())
    assert not plan(desired, world.observe())


def test_a_first_deploy_writes_each_unit_once(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    assert sorted(host for host, step in world.done if Layout.UNIT in step) == ["n1", "n2", "n3"]
    assert {machine.flag("initial-cluster-state") for machine in world.machines.values()} == {"existing"}

    # Although the unit was written only once, it refuses to start a wiped member.
    world.stop("n2")
    world.machines["n2"].log = None
    world.start("n2")
    assert not world.machines["n2"].running
    with pytest.raises(Refused) as caught:
        plan(desired, world.observe())
    assert "replace-node --name n2" in caught.value.hosts["n2"]


@pytest.mark.parametrize(
    # `dropins` is the hash of the drop-ins on n2, and `tried` lists the hosts that test their unit before the start.
    ("settings", "dropins", "tried"),
    [("", "", []), ("heartbeat-interval: 150", "", ["n1", "n2", "n3"]), ("", "0" * 64, ["n2"])],
    ids=["plain", "a setting", "a drop-in on n2"],
)
def test_only_a_customised_unit_is_linted_and_tried(
    tmp_path: Path, settings: str, dropins: str, tried: list[str]
) -> None:
    desired = desired_cluster(tmp_path, settings=settings)
    state = blank_world(desired).observe()
    state = with_host_fields(state, "n2", dropins_hash=dropins)
    steps = plan(desired, state).stages[0].steps
    assert [step.host for step in steps if isinstance(step, InstallUnit) and step.lint] == tried
    assert [step.host for step in steps if isinstance(step, TrialStart)] == tried


def test_unit_with_cluster_state_existing_is_not_rewritten(tmp_path: Path) -> None:
    """Older versions of this program replaced the unit after the first start. Such a unit needs no change."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    for node in desired.cluster.nodes:
        spec = desired.spec_as(node, world.observe().hosts[node.name], desired.membership(node, "existing"))
        world.write_files(node.name, [file for file in spec.files if file.path == Layout.UNIT])
        assert "--initial-cluster-state=existing \\\n" in world.machines[node.name].unit
    assert not plan(desired, world.observe())


def test_lost_marker_is_restored_with_cluster_state_existing(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    paths = {path: entry for path, entry in state.hosts["n2"].paths.items() if path != MARKER}
    spec = desired.spec(desired.cluster.node("n2"), replace(state.hosts["n2"], paths=paths), formed=True)
    assert MARKER in [link.path for link in spec.links]
    unit = next(file.data for file in spec.files if file.path == Layout.UNIT)
    assert b"--initial-cluster-state=existing \\\n" in unit


def test_unit_with_a_literal_cluster_state_new_is_rewritten(tmp_path: Path) -> None:
    """An older version of this program leaves such a unit if it is killed right after the first start."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    text = world.machines["n2"].unit.replace(FOUNDING_ARGUMENTS, "--initial-cluster-state=new")
    world.write_files("n2", [FileSpec(Layout.UNIT, text.encode())])
    run(plan(desired, world.observe()), world)
    assert "--initial-cluster-state=existing \\\n" in world.machines["n2"].unit
    assert world.machines["n2"].starts == 1  # no restart


def test_members_that_wait_for_their_first_quorum_are_not_done(tmp_path: Path) -> None:
    """All members run and none leads, as behind a firewall. The plan is not empty, and fails unless they serve."""
    desired = desired_cluster(tmp_path)
    world, _ = first_stage_done(desired)
    for name, machine in world.machines.items():
        machine.token = name  # different tokens, so that they never connect
        world.start(name)
    deploy_plan = plan(desired, world.observe())
    assert [str(step) for step in deploy_plan.steps] == ["start etcd"] * 3
    assert deploy_plan.stages[0].until
    assert deploy_plan.stages[0].until(world.observe())  # a reason to keep waiting


def test_first_start_starts_all_members_in_one_stage(tmp_path: Path) -> None:
    """All members are started in one stage: a serial start would hang without a quorum."""
    deploy_plan = plan(desired_cluster(tmp_path), blank_world(desired_cluster(tmp_path)).observe())
    starting = [
        stage for stage in deploy_plan.stages if any(isinstance(step, StartEtcd) for step in stage.steps)
    ]
    assert [stage.hosts for stage in starting] == [("n1", "n2", "n3")]


@pytest.mark.parametrize(("size", "seed"), [(1, 0), (3, 0), (3, 1), (3, 2), (5, 3)])
def test_interrupted_after_every_step_the_rest_is_planned(tmp_path: Path, size: int, seed: int) -> None:
    desired = desired_cluster(tmp_path, size)
    total = plan(desired, blank_world(desired).observe()).changes
    order = shuffled_order(seed)
    # The last round lets all steps run, so nothing is killed.
    for kill_step in range(total + 1):
        world = blank_world(desired)
        world.steps_until_kill = kill_step
        if kill_step < total:
            with pytest.raises(Crash):
                run(plan(desired, world.observe()), world, order)
        if world.has_quorum():
            world.write("between")

        world.steps_until_kill = None
        run(plan(desired, world.observe()), world, order)
        assert not plan(desired, world.observe()), f"not converged after a kill at step {kill_step}"
        assert world.has_quorum()
        assert all(machine.log == world.acknowledged for machine in world.machines.values())


@pytest.mark.parametrize("started", [("n1",), ("n3", "n2"), ("n1", "n2", "n3")])
def test_deploy_finishes_if_members_start_by_themselves_after_planning(
    tmp_path: Path, started: tuple[str, ...]
) -> None:
    """systemd may retry a start, or the start by a killed run may arrive late. The members may even elect a leader."""
    desired = desired_cluster(tmp_path)
    world, remaining_plan = first_stage_done(desired)
    for name in started:
        world.start(name)
    run(remaining_plan, world)
    assert not plan(desired, world.observe())
    assert world.has_quorum()


def test_data_that_appears_after_planning_is_refused(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world, remaining_plan = first_stage_done(desired)
    world.machines["n2"].log = ["somebody's"]
    with pytest.raises(
        Refused, match='n2: the state of its data directory changed from "absent" to "member"'
    ):
        run(remaining_plan, world)
    assert not any(machine.running for machine in world.machines.values())


def test_first_start_is_refused_if_running_peers_already_know_the_member(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world, remaining_plan = first_stage_done(desired)
    world.history.add("n1")  # the others list n1 as a member that has started
    world.start("n2")
    world.start("n3")
    with pytest.raises(
        Refused, match="have elected a leader since the plan was made, and are not waiting for n1"
    ):
        run(remaining_plan, world)
    assert world.machines["n1"].starts == 0


def test_bootstrap_restart_is_refused_once_a_leader_is_elected(tmp_path: Path) -> None:
    """When the plan was made, only n1 ran, with an old setting. The other members started afterwards."""
    desired = desired_cluster(tmp_path)
    world, _ = first_stage_done(desired)
    world.start("n1")
    changed = desired_cluster(tmp_path, settings="heartbeat-interval: 200, election-timeout: 2000")
    deploy_plan = plan(changed, world.observe())
    assert restart_order(deploy_plan) == ["n1"]
    world.start("n2")
    with pytest.raises(Refused, match="are not waiting for n1"):
        run(deploy_plan, world)
    assert world.machines["n1"].starts == 1  # no restart


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.long
def test_deploy_interrupted_twice_still_converges(tmp_path: Path, seed: int) -> None:
    desired = desired_cluster(tmp_path)
    order = shuffled_order(seed)
    # The steps after which the two runs are killed.
    for first, second in itertools.product(range(0, 18, 2), range(0, 18, 3)):
        world = blank_world(desired)
        for kill_step in (first, second):
            world.steps_until_kill = kill_step
            try:
                run(plan(desired, world.observe()), world, order)
            except Crash:
                continue  # a run with fewer steps than that ends without a kill
        world.steps_until_kill = None
        run(plan(desired, world.observe()), world, order)
        assert not plan(desired, world.observe()), (first, second)
