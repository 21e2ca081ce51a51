"""After an interrupted upgrade or downgrade, every member serves again, and a rerun continues.

`world.releases.broken` has pairs of a node and a release that exits at once on that node.

`deploy_release` gives a simulated cluster of that version. `OLD` is 3.5.37, `NEW` 3.6.18 and `NEWEST` 3.7.5, the default
target of `upgrade`. With `pause=True`, an upgrade stops after one member. Members restart in the order n2, n3, n1, because
n1 leads. `kill_after_step` kills a run right after it has restarted that node, or done another given kind of step.
`world.releases.runs` has the release of each member's process, and `linked_program` the path of the one that it would
start next.
"""

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.rollout.checks.safety import refuse_unfit_hosts
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.releases import upgrade as upgrade_module
from etcdctl_remote.features.releases.steps.release import EnableDowngrade
from etcdctl_remote.features.releases.versions import look_up_versions
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import DeploymentFactory, restarts_since
from tests.simulation.releases import reload_inventory
from tests.unit.features.releases.upgrades import (
    EARLY,
    NEW,
    NEWEST,
    OLD,
    assert_runs_release,
    downgrade,
    hosts_with_step,
    kill_after_step,
    linked_program,
    upgrade,
)


@pytest.mark.parametrize("node", ["n2", "n3"])
def test_member_left_down_by_a_killed_run_blocks_reruns_until_fixed(
    deploy_release: DeploymentFactory, node: str
) -> None:
    deployment = deploy_release("3.5.37")
    world = deployment.world
    world.releases.broken = {(node, "3.6.18")}
    kill_after_step(deployment, node, lambda: upgrade(deployment, NEW))
    world.done.clear()
    for run in (lambda: upgrade(deployment, NEW), lambda: downgrade(deployment, "3.5")):
        with pytest.raises(Refused, match="not every member of demo is healthy") as error:
            run()
        assert f"`replace-node --name {node}`" in error.value.hint
    assert world.done == []  # no step has run

    world.releases.broken = set()
    world.start(node)
    upgrade(deployment, NEW)
    assert_runs_release(deployment, NEW)


def test_last_member_is_rolled_back_instead_of_replaced(deploy_release: DeploymentFactory) -> None:
    """Removing n1 would raise the cluster version for good, and its host would get the failing release again."""
    deployment = deploy_release("3.5.37")
    world = deployment.world
    world.releases.broken = {("n1", "3.6.18")}
    kill_after_step(deployment, "n1", lambda: upgrade(deployment, NEW))
    with pytest.raises(Failed, match=r"n1 was rolled back to 3\.5\.37 and is healthy\. It did not come back"):
        upgrade(deployment, NEW)
    downgrade(deployment, "3.5")
    assert_runs_release(deployment, OLD)


@pytest.mark.parametrize("risen", [False, True])
def test_the_last_member_is_replaced_if_the_old_release_cannot_help(
    deploy_release: DeploymentFactory, risen: bool
) -> None:
    """n1 also fails with the old release, or the cluster version has risen already."""
    deployment = deploy_release("3.5.37")
    world = deployment.world
    world.releases.broken = {("n1", "3.6.18"), ("n1", "3.5.37")}
    kill_after_step(deployment, "n1", lambda: upgrade(deployment, NEW))
    world.releases.agreed = NEW.minor_version if risen else OLD.minor_version  # the cluster version
    with pytest.raises(Refused if risen else Failed) as error:
        upgrade(deployment, NEW)
    assert "`replace-node --name n1`" in error.value.hint


def test_release_that_cost_the_quorum_is_rolled_back(deploy_release: DeploymentFactory) -> None:
    """The release fails on two of three members after their restarts, so `replace-node` would be refused."""
    deployment = deploy_release("3.5.37")
    world = deployment.world
    for _ in range(2):
        upgrade(deployment, NEW, pause=True)
    for name in ("n2", "n3"):
        world.releases.broken.add((name, str(NEW)))
        world.stop(name)
        world.start(name)
    assert not world.has_quorum()
    with pytest.raises(Failed, match=r"n2 was rolled back to 3\.5\.37 and is healthy\. It did not come back"):
        upgrade(deployment, NEW)
    assert world.has_quorum()


@pytest.mark.parametrize(("size", "node"), [(2, "n2"), (2, "n1"), (1, "n1")])
def test_rerun_rolls_back_a_failed_member_if_there_is_no_quorum(
    deploy_release: DeploymentFactory, size: int, node: str
) -> None:
    deployment = deploy_release("3.5.37", size=size)
    world = deployment.world
    world.releases.broken = {(node, "3.6.18")}
    kill_after_step(deployment, node, lambda: upgrade(deployment, NEW))
    assert not world.machines[node].ready
    dry_run = upgrade(deployment, NEW, dry_run=True)
    assert [str(step) for stage in dry_run.stages for step in stage.steps]  # it shows the rollback
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to 3\.5\.37 and is healthy\. It did not come back"
    ):
        upgrade(deployment, NEW)
    assert all(machine.ready for machine in world.machines.values())

    world.releases.broken = set()
    upgrade(deployment, NEW)
    assert set(world.releases.runs.values()) == {NEW}


@pytest.mark.parametrize("size", [1, 3])
def test_member_that_was_only_stopped_is_not_rolled_back(
    deploy_release: DeploymentFactory, size: int
) -> None:
    """The cluster version may have risen since, and no member runs that could tell."""
    deployment = deploy_release("3.5.37", size=size)
    world = deployment.world
    kill_after_step(deployment, "n1", lambda: upgrade(deployment, NEW))
    for name in world.machines:
        world.stop(name)
    with pytest.raises(Refused, match="not every member of demo is healthy") as error:
        upgrade(deployment, NEW)
    assert "run `start` to start stopped members" in error.value.hint
    assert "v3.6.18/" in linked_program(deployment, "n1")
    for name in world.machines:
        world.start(name)
    upgrade(deployment, NEW)
    assert set(world.releases.runs.values()) == {NEW}


def test_member_that_fails_with_both_releases_keeps_the_new_release(
    deploy_release: DeploymentFactory,
) -> None:
    """For example, the only member's disk is full. The old minor version would refuse its data for ever."""
    deployment = deploy_release("3.5.37", size=1)
    world = deployment.world
    world.releases.broken = {("n1", "3.6.18"), ("n1", "3.5.37")}
    kill_after_step(deployment, "n1", lambda: upgrade(deployment, NEW))
    with pytest.raises(
        Failed, match=r"n1 did not come back with etcd 3\.6\.18: .*; the rollback to 3\.5\.37 failed too: "
    ):
        upgrade(deployment, NEW)
    assert "v3.6.18/" in linked_program(deployment, "n1")

    world.releases.broken = set()
    world.start("n1")
    upgrade(deployment, NEW)
    assert set(world.releases.runs.values()) == {NEW}


@pytest.mark.parametrize(
    ("start", "older", "size", "node"),
    [("3.7.5", NEW, 2, "n2"), ("3.7.5", NEW, 3, "n1"), ("3.6.18", OLD, 3, "n2"), ("3.6.18", OLD, 3, "n1")],
)
def test_rerun_of_a_killed_downgrade_rolls_back_the_failed_member(
    deploy_release: DeploymentFactory, size: int, node: str, start: str, older: Version
) -> None:
    """etcd accepts no new member during a downgrade. `n1` restarts last, and members of 3.5 do not report the downgrade."""
    deployment = deploy_release(start, size=size)
    world = deployment.world
    world.releases.broken = {(node, str(older))}
    kill_after_step(deployment, node, lambda: downgrade(deployment, older.minor_version))
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to {start} and is healthy\. It did not come back"
    ):
        downgrade(deployment, older.minor_version)

    world.releases.broken = set()
    downgrade(deployment, older.minor_version)
    assert (set(world.releases.runs.values()), world.releases.downgrade) == ({older}, "")


@pytest.mark.parametrize(("start", "target"), [("3.7.5", "3.7.5"), ("3.6.18", "3.6.18")])
def test_downgrade_that_restarted_no_member_can_be_cancelled(
    deploy_release: DeploymentFactory, start: str, target: str
) -> None:
    deployment = deploy_release(start)
    # From 3.7 the downgrade is a real one. From 3.6 it is the checkpoint of an upgrade.
    run = (lambda: downgrade(deployment, "3.6")) if start == "3.7.5" else (lambda: upgrade(deployment, EARLY))
    kill_after_step(deployment, "n1", run, EnableDowngrade)
    assert deployment.world.releases.downgrade

    # `versions` and `deploy` both name the command that cancels it.
    (advice,) = [line for line in look_up_versions(deployment.session()).advice if "in progress" in line]
    assert f"`upgrade --to {target}`" in advice
    plan = reload_inventory(deployment).deploy()
    assert (bool(plan), plan.note_texts[-1]) == (False, advice)

    upgrade(deployment, Version.parse(target))
    assert hosts_with_step(deployment, "restart etcd") == []
    assert_runs_release(deployment, Version.parse(target))


@pytest.mark.parametrize(
    ("start", "target"), [("3.5.37", NEW), ("3.4.45", OLD), ("3.6.12", NEWEST), ("3.6.20", NEWEST)]
)
def test_paused_upgrade_is_reverted_by_downgrade(
    deploy_release: DeploymentFactory, start: str, target: Version
) -> None:
    deployment = deploy_release(start)
    upgrade(deployment, target, pause=True)
    start_minor = start[:3]  # such as 3.5
    with pytest.raises(Refused) as error:
        deployment.deploy()
    assert f"`downgrade --to {start_minor}`" in str(error.value)
    before = deployment.starts()
    downgrade(deployment, start_minor)
    assert not hosts_with_step(deployment, "enable the downgrade")
    assert sum(restarts_since(deployment, before).values()) == 1  # only the one upgraded member
    assert_runs_release(deployment, Version.parse(start))


def test_deploy_works_during_a_checkpoint_and_reports_the_downgrade(
    deploy_release: DeploymentFactory,
) -> None:
    """All members run one release, and `deploy` may have to repair the member that blocks `upgrade`."""
    deployment = deploy_release("3.6.18")
    kill_after_step(deployment, "n1", lambda: upgrade(deployment, EARLY), EnableDowngrade)
    source = deployment.cluster.source
    source.write_text(source.read_text().replace("settings: {}", "settings: {snapshot-count: 5000}"))
    deployment.world.stop("n2")
    before = deployment.starts()
    plan = reload_inventory(deployment).deploy()
    assert any("a downgrade to 3.5 is in progress" in note for note in plan.note_texts)
    assert set(restarts_since(deployment, before).values()) == {1}
    upgrade(deployment)
    assert_runs_release(deployment, NEWEST)


def test_no_member_is_replaced_during_a_downgrade(deploy_release: DeploymentFactory) -> None:
    """etcd would remove the old member, and then reject the new one. Once the downgrade is cancelled, it works."""
    deployment = deploy_release("3.7.5")
    kill_after_step(deployment, "n1", lambda: downgrade(deployment, "3.6"), EnableDowngrade)
    desired = DesiredState(deployment.cluster, deployment.stored_certificates, {})
    with pytest.raises(Refused) as error:
        refuse_unfit_hosts(desired, deployment.world.observe(), ["n2"])
    assert "cancel it with `upgrade --to 3.7.5`" in error.value.hosts["n2"]
    upgrade(deployment)
    refuse_unfit_hosts(desired, deployment.world.observe(), ["n2"])


def test_downgrade_reverts_a_bad_patch_release(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.6.18")
    good = Version(3, 6, 13)
    source = deployment.cluster.source
    source.write_text(source.read_text().replace("3.6.18", "3.6.13"))
    reload_inventory(deployment)
    with pytest.raises(Refused) as refused:
        deployment.deploy()
    with pytest.raises(Refused) as older:
        upgrade(deployment, good)
    for message in (str(refused.value), str(older.value), look_up_versions(deployment.session()).advice[0]):
        assert "`downgrade --to 3.6.13`" in message

    # The advised downgrade works, but does not lead back to the newer patch.
    consent = unattended_consent(deployment.shown, confirm="demo")
    plan = upgrade_module.upgrade(
        deployment.session(), consent, upgrade_module.UpgradeRequest(good, older_patch=True)
    )
    assert plan.title == "downgrade demo: 3.6.18 → 3.6.13"
    assert_runs_release(deployment, good)
    with pytest.raises(Refused, match="is an upgrade"):
        upgrade_module.upgrade(
            deployment.session(), consent, upgrade_module.UpgradeRequest(NEW, older_patch=True)
        )


def test_cancelling_a_downgrade_needs_no_peer_link_check(
    deploy_release: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    checked_nodes: list[frozenset[str]] = []
    monkeypatch.setattr(
        "etcdctl_remote.engine.rollout.trials.peer_links.broken_connections",
        lambda session, state, nodes, tls, tell: checked_nodes.append(frozenset(nodes)),
    )
    deployment = deploy_release("3.6.18")
    kill_after_step(deployment, "n1", lambda: upgrade(deployment, EARLY), EnableDowngrade)
    upgrade(deployment, NEW)
    assert deployment.world.releases.downgrade == ""
    upgrade(deployment)
    # Of the three runs, the killed one and the last one test all links. The second only cancels the downgrade.
    assert checked_nodes == [{"n1", "n2", "n3"}] * 2, "the second of three runs checks nothing"
