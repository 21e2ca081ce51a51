"""A member that fails with a new release is rolled back to its previous files, or to the inventory's current settings.

`deploy_release` gives a simulated cluster of that version. `OLD` is 3.5.37 and `NEW` 3.6.18. Members restart in the order
n2, n3, n1, because n1 leads. `kill_after_step` kills a run right after it has restarted that node, or done another given
kind of step. `world.releases.runs` has the release of each member's process, and `linked_program` the path of the one that
it would start next. `world.releases.broken` has pairs of a node and a release that exits at once there.
"""

import hashlib
from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.releases import upgrade as upgrade_module
from etcdctl_remote.plan.steps.node import InstallUnit, RestartEtcd, WriteFiles
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.simulation.releases import reload_inventory
from tests.unit.features.releases.upgrades import (
    NEW,
    OLD,
    assert_runs_release,
    downgrade,
    hosts_with_step,
    kill_after_step,
    linked_program,
    upgrade,
)

FATAL_SETTING = "max-concurrent-streams: 7"
"""A setting that was never deployed, and with which the simulated etcd does not start."""


def edit(deployment: Deployment, old: str, new: str) -> None:
    """Edit the inventory without a deploy."""
    source = deployment.cluster.source
    text = source.read_text()
    assert old in text
    source.write_text(text.replace(old, new))


def add_fatal_setting(deployment: Deployment, node: str) -> None:
    """Give one node a setting with which its etcd exits at once."""
    address = f"{node}: 10.0.0.{node[1:]}"
    edit(deployment, address, f"{node}: {{address: 10.0.0.{node[1:]}, settings: {{{FATAL_SETTING}}}}}")
    deployment.world.releases.fatal_flag = f"--{FATAL_SETTING.replace(': ', '=')}"  # as in the unit


@pytest.mark.parametrize("node", ["n2", "n1"])
def test_rollback_restores_the_old_files_not_undeployed_settings(
    deploy_release: DeploymentFactory, node: str
) -> None:
    deployment = deploy_release("3.5.37")
    add_fatal_setting(deployment, node)
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to 3\.5\.37 and is healthy\. It did not come back"
    ):
        upgrade(deployment, NEW)
    assert all(machine.ready for machine in deployment.world.machines.values())

    edit(deployment, FATAL_SETTING, "max-concurrent-streams: 900")
    upgrade(deployment, NEW)
    assert_runs_release(deployment, NEW)


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_corrected_inventory_revives_the_failed_member_of_two(
    deploy_release: DeploymentFactory, task: str
) -> None:
    """A killed run has overwritten the files of n2, so n2 stays down until the inventory is corrected."""
    deployment = deploy_release("3.5.37", size=2)
    add_fatal_setting(deployment, "n2")
    kill_after_step(deployment, "n2", lambda: upgrade(deployment, NEW))
    with pytest.raises(Failed, match=r"the rollback to 3\.5\.37 failed too") as first:
        upgrade(deployment, NEW)
    assert "fix the inventory. Then run the same command again" in first.value.hint

    edit(deployment, FATAL_SETTING, "max-concurrent-streams: 900")
    run = (lambda: upgrade(deployment, NEW)) if task == "upgrade" else (lambda: downgrade(deployment, "3.5"))
    with pytest.raises(Failed, match=r"was rolled back to 3\.5\.37 and is healthy"):
        run()  # this run only revives n2
    run()
    assert set(deployment.world.releases.runs.values()) == {NEW if task == "upgrade" else OLD}


@pytest.mark.parametrize("target", [OLD, NEW], ids=str)
def test_rollback_does_not_install_a_newer_version_from_the_inventory(
    deploy_release: DeploymentFactory, target: Version
) -> None:
    """That version would start without the intermediate release, the checks and the snapshot that must come first."""
    deployment = deploy_release("3.5.16", size=1)
    world = deployment.world
    world.machines["n1"].releases.add(str(NEW))
    edit(deployment, "3.5.16", str(NEW))
    world.releases.broken = {("n1", "3.5.16")}  # this release exits at once on that node
    world.stop("n1")
    world.start("n1")
    with pytest.raises(Refused, match="not every member"):
        upgrade(deployment, target)
    assert world.done == []  # no step has run


def test_upgrade_is_refused_and_writes_nothing_if_a_member_is_stopped(
    deploy_release: DeploymentFactory,
) -> None:
    deployment = deploy_release("3.5.37")
    edit(deployment, "settings: {}", "settings: {max-concurrent-streams: 900}")
    deployment.world.stop("n2")
    with pytest.raises(Refused, match="not every member") as error:
        upgrade(deployment, NEW)
    assert "run `start` to start stopped members" in error.value.hint
    assert not hosts_with_step(deployment, "write")
    deployment.world.start("n2")
    upgrade(deployment, NEW)
    assert_runs_release(deployment, NEW)


def crash_after_version_rises(deployment: Deployment) -> None:
    """Make the only member start with the new minor version, raise the cluster version, and crash unobserved."""
    world = deployment.world
    real_start = world.start

    def start(name: str) -> None:
        real_start(name)
        if world.releases.runs[name] == NEW:
            world.releases.agreed = NEW.minor_version  # the cluster version
            world.start = real_start  # type: ignore[method-assign]
            world.releases.broken = {(name, str(NEW))}
            world.stop(name)
            real_start(name)

    world.start = start  # type: ignore[method-assign]


def test_single_member_keeps_the_new_release_once_its_version_rose(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37", size=1)
    crash_after_version_rises(deployment)
    with pytest.raises(
        Failed, match=r"n1 did not come back with etcd 3\.6\.18: .*; the rollback to 3\.5\.37 failed too: "
    ) as error:
        upgrade(deployment, NEW)
    assert "`logs --node n1`" in error.value.hint
    assert "v3.6.18/" in linked_program(deployment, "n1")

    deployment.world.releases.broken = set()
    with pytest.raises(Failed, match=r"it is now healthy on 3\.6\.18"):
        upgrade(deployment, NEW)
    upgrade(deployment, NEW)
    assert set(deployment.world.releases.runs.values()) == {NEW}


def downgrade_patch(deployment: Deployment, version: Version) -> None:
    """Run `downgrade --to` with an older patch release."""
    upgrade_module.upgrade(
        reload_inventory(deployment).session(),
        unattended_consent(deployment.shown, confirm="demo"),
        upgrade_module.UpgradeRequest(version, older_patch=True),
    )


@pytest.mark.parametrize(("size", "ahead"), [(1, True), (2, False)])
def test_killed_patch_downgrade_is_rolled_back_to_the_inventory_version(
    deploy_release: DeploymentFactory, size: int, ahead: bool
) -> None:
    deployment = deploy_release("3.6.18", size=size)
    older = Version(3, 6, 13)
    world = deployment.world
    world.releases.broken = {("n1", "3.6.13")}
    kill_after_step(deployment, "n1", lambda: downgrade_patch(deployment, older))
    if ahead:  # the inventory names the target version already
        edit(deployment, "3.6.18", "3.6.13")
        with pytest.raises(Refused) as error:
            downgrade_patch(deployment, older)
        assert "must be the last version that all members ran" in error.value.hint
        edit(deployment, "3.6.13", "3.6.18")
    with pytest.raises(
        Failed, match=r"n1 was rolled back to 3\.6\.18 .* did not come back with etcd 3\.6\.13"
    ):
        downgrade_patch(deployment, older)
    assert world.machines["n1"].ready

    world.releases.broken = set()
    downgrade_patch(deployment, older)
    assert set(world.releases.runs.values()) == {older}


def test_member_failing_after_a_finished_upgrade_is_not_rolled_back(
    deploy_release: DeploymentFactory,
) -> None:
    deployment = deploy_release("3.5.32")
    upgrade(deployment, OLD)
    world = deployment.world
    world.releases.broken = {("n2", str(OLD))}
    world.stop("n2")
    world.start("n2")
    with pytest.raises(Refused, match="not every member"):
        upgrade(deployment, NEW)
    assert world.releases.runs["n2"] == OLD

    world.releases.broken = set()
    world.start("n2")
    backup_count = len(world.releases.backups)
    upgrade(deployment, NEW)
    assert len(world.releases.backups) == backup_count + 1
    assert_runs_release(deployment, NEW)


def test_rollback_does_not_restore_a_hand_edited_untried_unit(deploy_release: DeploymentFactory) -> None:
    """The unit was edited by hand without a restart. It looks like the one that ran, but has a flag that was never tried."""
    deployment = deploy_release("3.5.37")
    world = deployment.world
    unit = world.machines["n2"].paths[Layout.UNIT]
    edited = (unit.text or "").replace("  --name=n2", "  --name=n2 \\\n  --max-concurrent-streams=7")
    assert edited != unit.text
    world.machines["n2"].paths[Layout.UNIT] = replace(
        unit, text=edited, sha256=hashlib.sha256(edited.encode()).hexdigest()
    )
    world.releases.broken = {("n2", str(NEW))}
    world.releases.fatal_flag = "--max-concurrent-streams=7"
    with pytest.raises(Failed, match=r"n2 was rolled back to 3\.5\.37 and is healthy\. It did not come back"):
        upgrade(deployment, NEW)
    assert world.machines["n2"].ready


@pytest.mark.parametrize(
    "halting",
    [
        pytest.param("reboot", id="announced"),
        pytest.param("", id="unannounced"),
    ],
)
def test_host_going_down_during_its_restart_fails_and_a_rerun_finishes(
    deploy_release: DeploymentFactory, halting: str
) -> None:
    """`halting` is the shutdown that n2 reports. If it reports one, the task does not try a rollback there."""
    deployment = deploy_release("3.5.37")
    world = deployment.world
    do = world.do
    observe = world.observe
    observations = []

    def observe_going_down(*args):
        """Observe n2 once more, with `halting`. After that it is gone."""
        state = observe(*args)
        observations.append(state)
        hosts = {**state.hosts, "n2": replace(state.hosts["n2"], halting=halting)}
        if len(observations) > 1:
            del hosts["n2"]
        return replace(state, hosts=hosts)

    def fail_restart(step):
        if isinstance(step, RestartEtcd) and step.host == "n2":
            world.stop("n2")
            world.observe = observe_going_down
            raise Failed("n2: the transaction is destructive")
        do(step)

    world.do = fail_restart
    with pytest.raises(Failed, match="the transaction is destructive"):
        upgrade(deployment, NEW)
    assert any("rolling it back" in line for line in deployment.messages) != bool(halting)

    # The host is back.
    world.do = do
    world.observe = observe
    world.start("n2")
    upgrade(deployment, NEW)
    assert_runs_release(deployment, NEW)


def strand_in_downgrade(deploy_release: DeploymentFactory) -> Deployment:
    """Kill a downgrade that has left n2 on a release which does not start there."""
    deployment = deploy_release("3.6.18")
    deployment.world.releases.broken = {("n2", "3.5.37")}
    kill_after_step(deployment, "n2", lambda: downgrade(deployment, "3.5"))
    return deployment


@pytest.mark.parametrize("last_written", [WriteFiles, InstallUnit], ids=["links", "unit"])
def test_a_member_that_systemd_brings_back_with_its_former_release_is_rolled_back(
    deploy_release: DeploymentFactory, last_written: type
) -> None:
    """The safety check then refuses our own restart, which was planned for a member that is down."""
    deployment = strand_in_downgrade(deploy_release)
    world = deployment.world
    do = world.do

    def do_and_retry(step):
        do(step)
        if isinstance(step, last_written) and not world.machines["n2"].running:
            world.start("n2")
            world.settle()

    world.do = do_and_retry
    with pytest.raises(Failed, match=r"n2 was rolled back to 3\.6\.18 and is healthy"):
        downgrade(deployment, "3.5")
    assert world.machines["n2"].ready

    world.do = do
    world.releases.broken = set()
    downgrade(deployment, "3.5")
    assert_runs_release(deployment, OLD)


def test_a_member_that_serves_after_a_failed_rollback_does_not_get_the_bad_release_again(
    deploy_release: DeploymentFactory,
) -> None:
    deployment = strand_in_downgrade(deploy_release)
    world = deployment.world
    do = world.do

    def retry_and_fail_once(step):
        if isinstance(step, InstallUnit):
            world.do = do
            world.start("n2")
            world.settle()
            raise Failed("n2: systemd did not answer")
        do(step)

    world.do = retry_and_fail_once
    with pytest.raises(Failed, match="systemd did not answer"):
        downgrade(deployment, "3.5")
    assert world.machines["n2"].ready
    assert linked_program(deployment, "n2") == f"{Layout.release(NEW)}/etcd"


def test_a_member_that_comes_up_late_with_the_new_release_keeps_it(deploy_release):
    """It is the last one, so the cluster version rises, and the old release would never start again."""
    deployment = deploy_release("3.5.37")
    world = deployment.world
    world.releases.broken = {("n1", str(NEW))}
    do = world.do

    def retry_and_do(step):
        if isinstance(step, WriteFiles) and world.machines["n1"].failed and world.releases.broken:
            world.releases.broken = set()
            world.start("n1")
            world.settle()
        do(step)

    world.do = retry_and_do
    with pytest.raises(Failed, match=r"n1 came back late with etcd 3\.6\.18, and is healthy"):
        upgrade(deployment, NEW)
    assert world.machines["n1"].ready
    assert linked_program(deployment, "n1") == f"{Layout.release(NEW)}/etcd"
    starts = deployment.starts()
    upgrade(deployment, NEW)
    assert_runs_release(deployment, NEW)
    assert deployment.starts() == starts


def test_a_rollback_that_fails_but_leaves_a_serving_member_advises_no_replacement(deploy_release):
    deployment = deploy_release("3.5.37")
    world = deployment.world
    world.releases.broken = {("n2", str(NEW))}
    do = world.do

    def do_and_lose_the_answer(step):
        was_down = world.machines["n2"].failed
        do(step)
        world.settle()
        if was_down and world.machines["n2"].ready:
            raise Failed("n2: systemd did not answer")

    world.do = do_and_lose_the_answer
    with pytest.raises(Failed, match=r"did not answer; it is now healthy on 3\.5\.37") as caught:
        upgrade(deployment, NEW)
    assert "replace-node" not in caught.value.hint


def test_a_member_that_crashes_before_it_has_the_new_release_is_not_rolled_back(deploy_release):
    deployment = deploy_release("3.5.37")
    world = deployment.world
    do = world.do

    def crash_at_first_write(step):
        if isinstance(step, WriteFiles) and step.host == "n2":
            world.do = do
            world.stop("n2")
            raise Failed("n2: the disk is full")
        do(step)

    world.do = crash_at_first_write
    with pytest.raises(Failed, match="the disk is full") as caught:
        upgrade(deployment, NEW)
    assert "rolled back" not in caught.value.message
