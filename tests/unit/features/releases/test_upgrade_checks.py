"""What an upgrade checks before it stops a member: the release, the inventory, the snapshot.

`deploy_release(version)` deploys three simulated members as the cluster `demo`. `deployment.shown` has the plans that the
operator was shown, and `world.done` the steps that ran. `unattended_consent` is `--yes` without a terminal: a plan that
needs the cluster's name fails with "nobody to ask", unless `confirm` gives that name.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.rollout.membership import refuse_wrong_lists
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.releases import upgrade as upgrade_module
from etcdctl_remote.observed.state import HostState
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.unit.features.releases.upgrades import (
    NEWEST,
    assert_runs_release,
    downgrade,
    upgrade,
)


@pytest.mark.parametrize("target", ["3.5.2", "3.6.0"])
def test_upgrade_to_a_release_to_avoid_is_a_danger(deploy_release: DeploymentFactory, target: str) -> None:
    deployment = deploy_release("3.5.37" if target == "3.6.0" else "3.4.45")
    request = upgrade_module.UpgradeRequest(Version.parse(target))
    with pytest.raises(Refused, match="--allow known-bugs"):
        upgrade_module.upgrade(
            deployment.session(), unattended_consent(deployment.shown, confirm="demo"), request
        )
    assert deployment.world.done == []  # no step has run
    (note,) = [line for line in deployment.shown[0].note_texts if "should be avoided" in line]
    assert "a snapshot applied during a defragmentation corrupts data (#20650)" in note
    assert upgrade_module.upgrade(deployment.session(), unattended_consent([], dry_run=True), request)
    upgrade_module.upgrade(
        deployment.session(), unattended_consent([], confirm="demo", allow="known-bugs"), request
    )
    assert set(deployment.world.releases.runs.values()) == {Version.parse(target)}


def test_plan_lists_known_issues_of_the_target_release(deploy_release: DeploymentFactory) -> None:
    notes = upgrade(deploy_release("3.5.37"), Version(3, 6, 13), dry_run=True).note_texts
    assert any("known issue in etcd 3.6.13: " in note and "CVE-2026-73500" in note for note in notes)
    assert any("(#18667, fixed in 3.7.0)" in note for note in notes)
    assert any(
        "(#18667, fixed in 3.7.0)" in note for note in downgrade(deploy_release("3.7.5"), "3.6").note_texts
    )


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_inventory_whose_version_cannot_be_edited_is_refused_first(
    deploy_release: DeploymentFactory, task: str
) -> None:
    deployment = deploy_release("3.6.18")
    source = deployment.cluster.source
    # The version becomes a folded YAML scalar on two lines: valid, but the task cannot edit it.
    source.write_text(source.read_text().replace('version: "3.6.18"', "version: >-\n  3.6.18"))
    before = source.read_bytes()
    with pytest.raises(UsageError, match=rf"{source}:3: cannot edit this line.*nothing was changed"):
        upgrade(deployment) if task == "upgrade" else downgrade(deployment, "3.5")
    assert deployment.world.done == []
    assert source.read_bytes() == before
    assert deployment.shown == []


def test_feature_gates_are_translated_on_downgrade_and_upgrade(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.6.18", settings="feature-gates: {LeaseCheckpoint: true}")
    downgrade(deployment, "3.5")
    assert "--experimental-enable-lease-checkpoint=true" in deployment.world.machines["n1"].unit
    assert_runs_release(deployment, Version(3, 5, 37))
    upgrade(deployment)
    assert "LeaseCheckpoint=true" in deployment.world.machines["n1"].unit
    assert_runs_release(deployment, NEWEST)


def test_upgrade_succeeds_with_log_rotation_enabled(deploy_release: DeploymentFactory) -> None:
    log = "log-outputs: /var/log/etcd/etcd.log, enable-log-rotation: true"
    deployment = deploy_release("3.6.18", settings=log)
    assert_runs_release(deployment, Version(3, 6, 18))
    upgrade(deployment)
    assert_runs_release(deployment, NEWEST)


def test_upgrade_is_refused_if_members_have_different_member_lists(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.6.13")
    state = deployment.world.observe()
    listed = state.hosts["n1"].members
    assert listed
    with_learner = (replace(listed[0], learner=True), *listed[1:])
    disagreeing = replace(
        state, hosts={**state.hosts, "n1": replace(state.hosts["n1"], members=with_learner)}
    )
    assert disagreeing.members == listed, "the majority's list counts, although n1 is asked first"
    refuse_wrong_lists(state)
    with pytest.raises(Refused, match="have different member lists") as caught:
        refuse_wrong_lists(disagreeing)
    assert f"`recover --node {state.leader}`" in caught.value.hint
    on_n1, on_others = caught.value.message.split("; on n2 and n3: ")
    assert f"{listed[0].id:x} as a learner" in on_n1
    assert "learner" not in on_others


def with_endpoint_fields(host: HostState, **fields: Any) -> HostState:
    assert host.endpoint
    return replace(host, endpoint=replace(host.endpoint, **fields))


def test_plan_mentions_undeployed_inventory_changes(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.6.18")
    expected = "also apply the inventory changes made since the last `deploy` (n1, n2, n3)"
    assert not [note for note in upgrade(deployment, dry_run=True).note_texts if expected in note]
    source = deployment.cluster.source
    source.write_text(source.read_text() + "service: {Nice: -5}\n")
    assert [note for note in upgrade(deployment, dry_run=True).note_texts if expected in note]


def change_observations(deployment: Deployment, change: Callable[[HostState], HostState]) -> None:
    """Apply this change to every observation of a host."""
    world = deployment.world
    original = world.observe_host
    # `_host` builds the simulator's observation of one machine.
    world.observe_host = lambda machine, dialled: change(original(machine, dialled))  # type: ignore[method-assign]


def test_active_alarm_blocks_a_new_upgrade_but_not_a_resumed_one(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37")
    upgrade(deployment, Version(3, 6, 18), pause=True)
    alarm = ("memberID:77 alarm:NOSPACE ",)
    change_observations(
        deployment, lambda host: with_endpoint_fields(host, errors=alarm) if host.endpoint else host
    )
    upgrade(deployment, Version(3, 6, 18))
    assert set(deployment.world.releases.runs.values()) == {Version(3, 6, 18)}
    with pytest.raises(Refused, match="the alarm NOSPACE is active; nothing was changed") as error:
        upgrade(deployment, NEWEST)
    assert error.value.hosts == {"4d": "NOSPACE"}  # member 77, in hex


def test_upgrade_is_refused_if_members_hold_different_data(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37")
    deployment.diverged["n3"] = "a stray key"
    with pytest.raises(Refused, match="the data of n3 differs from that of the majority") as error:
        upgrade(deployment, Version(3, 6, 18))
    assert "`replace-node --name n3` to copy the data from the other members" in error.value.hint
    assert set(error.value.hosts) == {"n1", "n2", "n3"}
    assert set(deployment.world.releases.runs.values()) == {Version(3, 5, 37)}

    deployment.diverged["n2"] = "another"
    with pytest.raises(Refused) as error:
        upgrade(deployment, Version(3, 6, 18))
    assert "no majority agrees" in error.value.message


def test_release_that_denies_status_to_non_root_users_is_refused(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37")
    deployment.rootless = {"n2", "n3"}  # auth is on, and these nodes' users are not root
    for dry_run in (True, False):
        with pytest.raises(Refused, match=r"etcd 3\.6\.5 denies `endpoint status`") as error:
            upgrade(deployment, Version(3, 6, 5), dry_run=dry_run)
        assert error.value.hosts == {
            name: f"etcdctl-{name} does not have the root role (user name not found)" for name in ("n2", "n3")
        }
        assert "user grant-role etcdctl-n2 root`. Do the same for etcdctl-n3" in error.value.hint
        assert error.value.hint.endswith("; or choose etcd 3.6.18, which does not have this problem")
    assert deployment.world.done == []
    upgrade(deployment, Version(3, 6, 18))
    assert set(deployment.world.releases.runs.values()) == {Version(3, 6, 18)}
