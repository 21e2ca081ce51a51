"""An upgrade or downgrade that fails halfway says which release each node runs, and how to continue.

`deploy_release` gives a simulated cluster of that version. `NEW` is 3.6.18. Members restart in the
order n2, n3, n1, because n1 leads. `world.do` applies a step, so tests wrap it to cause faults.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import CommandFailed, Failed, Problem, Refused, Unreachable
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.unit.features.releases.upgrades import (
    NEW,
    assert_runs_release,
    downgrade,
    linked_program,
    restart_count,
    upgrade,
)


def move_to_3_6(deployment: Deployment, task: str) -> None:
    if task == "upgrade":
        upgrade(deployment, NEW)
    else:
        downgrade(deployment, "3.6")


def crash_during_run(deployment: Deployment, node: str, after_restart_of: str) -> None:
    """Make one node's etcd crash for good once another has restarted."""
    world = deployment.world
    original = world.do

    def do(step: object) -> None:
        original(step)  # type: ignore[arg-type]
        if isinstance(step, RestartEtcd) and step.host == after_restart_of:
            world.stop(node)

    world.do = do  # type: ignore[method-assign]


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_member_dying_between_restarts_fails_with_each_nodes_version(
    deploy_release: DeploymentFactory, task: str
) -> None:
    deployment = deploy_release("3.5.37" if task == "upgrade" else "3.7.5")
    crash_during_run(deployment, "n3", after_restart_of="n2")
    with pytest.raises(Failed) as error:
        move_to_3_6(deployment, task)
    world = deployment.world
    old = str(world.releases.runs["n3"])
    assert not isinstance(error.value, Refused)
    assert "etcd 3.6.18 on n2" in error.value.message
    assert f"etcd {old} on n1 n3" in error.value.message
    assert "nothing was changed" not in error.value.message
    assert "`start`" in error.value.hint
    assert f"v{old}/" in linked_program(deployment, "n3")

    del world.do  # ends the crashes
    world.start("n3")
    move_to_3_6(deployment, task)
    assert_runs_release(deployment, NEW)


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_run_fails_if_its_changes_keep_being_reverted(deploy_release: DeploymentFactory, task: str) -> None:
    """Something keeps reverting a directory. The run must not loop for ever while it holds the lock."""
    deployment = deploy_release("3.5.37" if task == "upgrade" else "3.7.5")
    world = deployment.world
    original = world.settle

    def settle() -> None:
        original()
        for machine in world.machines.values():
            machine.paths["/etc/etcd"] = replace(machine.paths["/etc/etcd"], mode=0o2750)

    world.settle = settle  # type: ignore[method-assign]
    world.reset_run(steps_until_kill=150)  # ends an endless loop
    with pytest.raises(Failed, match="were reverted right after they were made") as error:
        move_to_3_6(deployment, task)
    assert set(error.value.hosts) == {"n1", "n2", "n3"}
    assert restart_count(deployment) == 3


def fail_step(deployment: Deployment, node: str, kind: type, problem: Problem) -> None:
    """One kind of step fails on one node."""
    world = deployment.world
    original = world.do

    def do(step: object) -> None:
        if isinstance(step, kind) and step.host == node:  # type: ignore[attr-defined]
            raise problem
        original(step)  # type: ignore[arg-type]

    world.do = do  # type: ignore[method-assign]


def test_failed_command_reports_each_nodes_version_and_how_to_continue(
    deploy_release: DeploymentFactory,
) -> None:
    """systemd refuses a restart: the host is about to reboot."""
    deployment = deploy_release("3.5.37")
    refused = CommandFailed("n3", "restart etcd.service", exit_status=4, stderr="Transaction is destructive.")
    fail_step(deployment, "n3", RestartEtcd, refused)
    with pytest.raises(Failed) as caught:
        upgrade(deployment, NEW)
    assert str(caught.value) == (
        "n3: restart etcd.service: exit 4: Transaction is destructive.; "
        "current state: etcd 3.5.37 on n1 n3, etcd 3.6.18 on n2\n"
        "  → run the same command again: it continues where it stopped"
    )


def test_host_lost_between_restarts_is_reported_with_the_current_state(
    deploy_release: DeploymentFactory,
) -> None:
    deployment = deploy_release("3.5.37")
    world = deployment.world
    original = world.do

    def do(step: object) -> None:
        original(step)  # type: ignore[arg-type]
        if isinstance(step, RestartEtcd):
            deployment.lose("n3")

    world.do = do  # type: ignore[method-assign]
    with pytest.raises(Unreachable) as caught:
        upgrade(deployment, NEW)
    assert caught.value.message == (
        "not every host could be checked; current state: etcd 3.5.37 on n1, etcd 3.6.18 on n2, n3 is unreachable"
    )


def test_error_mentions_an_enabled_downgrade_even_before_any_restart(
    deploy_release: DeploymentFactory,
) -> None:
    deployment = deploy_release("3.7.5")
    fail_step(
        deployment, "n2", RestartEtcd, CommandFailed("n2", "restart etcd.service", exit_status=1, stderr="no")
    )
    with pytest.raises(
        Failed, match=r"current state: etcd 3.7.5 on n1 n2 n3, and a downgrade to 3.6\S* is in progress"
    ):
        downgrade(deployment, "3.6")


def test_refusal_before_any_change_keeps_its_original_message(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37")
    refused = Refused("n1: no", "mend it")
    fail_step(deployment, "n1", InstallRelease, refused)
    with pytest.raises(Refused) as caught:
        upgrade(deployment, NEW)
    assert caught.value.message == "n1: no"
