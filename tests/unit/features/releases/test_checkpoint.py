"""An upgrade to an early 3.7 makes a *checkpoint* first: it enables a downgrade, and cancels it again.

`EARLY` says why. `deploy_release(version)` deploys three simulated members, and `NEWEST` is 3.7.5. The simulator,
`world`, records each step in `done` as (host, description), and in `ends` why a process exited right after its start.
"""

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import (
    CommandFailed,
    ConnectionLost,
    Failed,
    Locked,
    Problem,
    Refused,
    Unreachable,
)
from etcdctl_remote.features.releases import checkpoint
from etcdctl_remote.features.releases import upgrade as upgrade_module
from etcdctl_remote.plan.step import Plan, Stage
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.simulation.releases import reload_inventory
from tests.unit.features.releases.upgrades import (
    EARLY,
    assert_runs_release,
    hosts_with_step,
    restart_count,
    upgrade,
)


def test_a_checkpoint_that_fails_leaves_no_downgrade(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.6.18")
    deployment.world.releases.skips_snapshots = True  # members write no snapshot of their log
    with pytest.raises(CommandFailed, match="no snapshot within 15 s"):
        upgrade(deployment, EARLY)
    assert deployment.world.releases.downgrade == ""
    assert restart_count(deployment) == 0

    deployment.world.releases.skips_snapshots = False
    upgrade(deployment, EARLY)
    assert_runs_release(deployment, EARLY)


@pytest.mark.parametrize(
    ("problem", "plans_run", "kind"),
    [
        # Without the lock, no cancellation is tried.
        (Locked("n1: the cluster is locked"), 1, Locked),
        (ConnectionLost("n1: lost the SSH connection"), 2, Unreachable),
        (CommandFailed("n1", "wait", exit_status=1, stderr="no snapshot"), 2, Failed),
    ],
)
def test_failure_to_cancel_the_checkpoint_downgrade_is_reported(
    problem: Problem, plans_run: int, kind: type[Problem]
) -> None:
    ran: list[str] = []

    class Broken:
        def execute(self, plan: Plan) -> None:
            ran.append(plan.title)
            raise problem

    with pytest.raises(kind) as caught:
        checkpoint.write_snapshots(Broken(), Plan("checkpoint", (Stage("Begin", ()), Stage("End", ()))))  # type: ignore[arg-type]
    assert len(ran) == plans_run  # the checkpoint's plan, and then the one that cancels its downgrade
    assert ("could not be cancelled" in caught.value.message) == (plans_run == 2)


def test_without_a_checkpoint_an_early_3_7_would_not_start(
    deploy_release: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Recent entries of 3.5 are still in the log. The simulator models that crash, and the member is rolled back."""
    deployment = deploy_release("3.5.37")
    monkeypatch.setattr(checkpoint, "plan", lambda *args: Plan("none"))
    with pytest.raises(Failed, match=r"was rolled back to 3\.6\.18"):
        upgrade(deployment, EARLY)
    # An entry of `ends` reads "NODE VERSION: REASON". The node is cut off.
    assert [end.partition(" ")[2] for end in deployment.world.releases.ends] == [
        "3.7.3: unmarshal should never fail"
    ]


@pytest.mark.parametrize(("target", "checkpoints"), [(EARLY, 1), (Version(3, 7, 4), 0)])
def test_only_an_early_3_7_gets_a_checkpoint(
    deploy_release: DeploymentFactory, target: Version, checkpoints: int
) -> None:
    deployment = deploy_release("3.5.37")
    upgrade(deployment, target)
    assert len(hosts_with_step(deployment, "start a downgrade to 3.5")) == checkpoints
    assert deployment.world.releases.ends == []
    assert_runs_release(deployment, target)


def back_to_early(deployment: Deployment, *, pause: bool = False) -> Plan:
    """Go from 3.7.5 back to `EARLY`, an older patch of the same minor version."""
    consent = unattended_consent(deployment.shown, confirm=deployment.cluster.name)
    return upgrade_module.upgrade(
        reload_inventory(deployment).session(),
        consent,
        upgrade_module.UpgradeRequest(EARLY, pause, older_patch=True),
    )


def test_going_back_to_an_early_3_7_makes_the_skipped_checkpoint_once(
    deploy_release: DeploymentFactory,
) -> None:
    """The upgrade to 3.7.5 needs no checkpoint, so the entries of 3.5 are still in the log."""
    deployment = deploy_release("3.5.37")
    upgrade(deployment)
    back_to_early(deployment, pause=True)
    back_to_early(deployment)
    assert len(hosts_with_step(deployment, "start a downgrade to 3.6")) == 1
    assert deployment.world.releases.ends == []
    assert_runs_release(deployment, EARLY)


def test_a_half_done_upgrade_is_finished_before_going_back_to_an_early_3_7(
    deploy_release: DeploymentFactory,
) -> None:
    """No checkpoint is possible while members run two minor versions."""
    deployment = deploy_release("3.6.18")
    upgrade(deployment, pause=True)
    deployment.world.done.clear()
    with pytest.raises(Refused, match=r"`upgrade --to 3\.7\.5`, then run `downgrade --to 3\.7\.3`"):
        back_to_early(deployment)
    assert deployment.world.done == []  # no step has run
    upgrade(deployment)
    back_to_early(deployment)
    assert_runs_release(deployment, EARLY)
