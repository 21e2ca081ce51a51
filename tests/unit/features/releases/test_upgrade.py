"""Upgrades and downgrades, with a kill at any step, and a rollback if a release fails.

`deploy_release(version)` deploys three simulated members. `upgrade` goes to `NEWEST`, 3.7.5, unless it is given a target.
The simulator, `world`, records each step in `done` as (host, description), and in `ends` why a process exited right after
its start. `runs` has each member's release, `agreed` the cluster version, and `broken` pairs of a node and a release that
exits at once there. `deployment.shown` has the plans that the operator was shown.
"""

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import (
    Failed,
    Refused,
    UsageError,
)
from etcdctl_remote.features.releases import restarts
from etcdctl_remote.features.releases import upgrade as upgrade_module
from etcdctl_remote.plan.step import Plan
from tests.simulation.cluster import Crash
from tests.simulation.deployment import DeploymentFactory
from tests.simulation.releases import reload_inventory
from tests.simulation.settling import settle_without_sleeping
from tests.unit.features.releases.upgrades import (
    EARLY,
    NEW,
    NEWEST,
    assert_runs_release,
    downgrade,
    hosts_with_step,
    restart_count,
    upgrade,
)


@pytest.mark.parametrize(
    # `releases_on_path` is the number of releases that each member is restarted with, including the target.
    ("start", "releases_on_path", "size"),
    [
        ("3.4.23", 3, 3),
        ("3.5.16", 3, 1),
        ("3.5.37", 2, 2),
        ("3.6.10", 2, 3),
        ("3.6.18", 1, 5),
        ("3.7.0", 1, 3),
    ],
)
def test_one_run_upgrades_through_all_intermediate_versions(
    deploy_release: DeploymentFactory, start: str, releases_on_path: int, size: int
) -> None:
    deployment = deploy_release(start, size=size)
    plan = upgrade(deployment)
    assert len(deployment.shown) == 1, "asked once"
    assert restart_count(deployment) == size * releases_on_path
    assert len(deployment.world.done) == plan.changes + 1  # the backup
    assert len(deployment.world.releases.backups) == 1
    assert deployment.world.releases.ends == []  # no process exited right after its start

    # Installs, checks and the backup all come before the first restart.
    steps = [step for _, step in deployment.world.done]
    first_restart = steps.index("restart etcd")
    for word, count in (
        ("install etcd", size * releases_on_path),
        ("accepts its settings", size * releases_on_path),
        ("v2 API", size if start < "3.6" else 0),
        ("take a backup", 1),
    ):
        assert sum(word in step for step in steps[:first_restart]) == count
        assert sum(word in step for step in steps) == count
    assert_runs_release(deployment, NEWEST)


def test_a_dry_run_changes_nothing(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.4.23")
    before = deployment.cluster.source.read_bytes()
    assert upgrade(deployment, dry_run=True)
    assert (deployment.world.done, deployment.cluster.source.read_bytes()) == ([], before)


@pytest.mark.long
@pytest.mark.parametrize(("start", "target"), [("3.4.23", NEWEST), ("3.6.18", EARLY)], ids=str)
def test_upgrade_killed_after_any_step_is_finished_by_a_rerun(
    deploy_release: DeploymentFactory, start: str, target: Version
) -> None:
    step_count = upgrade(deploy_release(start), target, dry_run=True).changes
    stride = 4 if start == "3.6.18" else 11  # a sample of the steps; the way from 3.4 has many more
    for kill_step in range(0, step_count, stride):
        deployment = deploy_release(start)
        deployment.world.reset_run(steps_until_kill=kill_step)
        with pytest.raises(Crash):
            upgrade(deployment, target)
        deployment.world.reset_run()
        running = set(deployment.world.releases.runs.values())
        # The inventory never names a release that no member runs, unless all members run the same one.
        assert reload_inventory(deployment).cluster.version in running or len(running) == 1
        upgrade(deployment, target)
        assert deployment.world.releases.ends == [], kill_step
        assert_runs_release(deployment, target)


@pytest.mark.parametrize(("start", "cluster_version"), [("3.5.37", "3.4"), ("3.6.18", "3.5")])
def test_rerun_waits_for_members_to_agree_on_the_cluster_version(
    deploy_release: DeploymentFactory, monkeypatch: pytest.MonkeyPatch, start: str, cluster_version: str
) -> None:
    monkeypatch.setattr(restarts, "AGREEMENT", 5.0)
    settle_without_sleeping(monkeypatch)
    deployment = deploy_release(start)
    world = deployment.world
    world.releases.agreed = (
        cluster_version  # one minor version behind the members, as right after their upgrade
    )
    world.releases.observations_until_agreed = 4  # the cluster version rises only after a few observations
    upgrade(deployment)
    assert world.releases.ends == []
    assert_runs_release(deployment, NEWEST)


def test_pause_restarts_one_member_per_run(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37")
    for number in range(1, 7):  # three members, to 3.6 and then to 3.7
        upgrade(deployment, pause=True)
        assert restart_count(deployment) == number
    assert_runs_release(deployment, NEWEST)


@pytest.mark.parametrize(("size", "node"), [(3, "n2"), (3, "n1"), (1, "n1")])
def test_member_that_fails_on_the_new_release_is_rolled_back(
    deploy_release: DeploymentFactory, size: int, node: str
) -> None:
    deployment = deploy_release("3.5.37", size=size)
    deployment.world.releases.broken = {(node, "3.6.18")}
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to 3\.5\.37 .* did not come back with etcd 3\.6\.18"
    ) as error:
        upgrade(deployment)
    assert "run the same command again" in error.value.hint
    assert str(deployment.world.releases.runs[node]) == "3.5.37"
    assert all(machine.ready for machine in deployment.world.machines.values())
    assert reload_inventory(deployment).cluster.version == Version(3, 5, 37)

    deployment.world.releases.broken = set()
    deployment.world.releases.ends = []
    upgrade(deployment, NEW)
    assert_runs_release(deployment, NEW)


def test_member_list_is_rewritten_once_before_the_upgrade_to_3_6(
    deploy_release: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """etcd 3.6 does not start on a database that still lists promoted members as learners. The rewrite corrects that."""
    deployment = deploy_release("3.5.16")
    upgrade(deployment, Version(3, 6, 18))
    steps = [step for _, step in deployment.world.done]
    (refresh,) = [number for number, step in enumerate(steps) if "refresh the member list" in step]
    assert steps[:refresh].count("restart etcd") == 3  # all members run the newest 3.5 by then
    assert_runs_release(deployment, Version(3, 6, 18))

    # The same upgrade without the rewrite.
    deployment = deploy_release("3.5.37")
    monkeypatch.setattr(upgrade_module, "_rewrite_members", lambda state: Plan("none"))
    with pytest.raises(Failed, match=r"was rolled back to 3\.5\.37"):
        upgrade(deployment)
    assert [end.partition(" ")[2] for end in deployment.world.releases.ends] == [
        "3.6.18: too many learner members in cluster"
    ]


def test_v2_data_is_refused_before_any_restart(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.4.23")
    deployment.world.releases.v2 = {"n3"}
    with pytest.raises(Refused, match="n3: detected custom v2 content"):
        upgrade(deployment)
    assert not hosts_with_step(deployment, "restart etcd")


def test_unsupported_settings_are_refused_before_any_change(deploy_release: DeploymentFactory) -> None:
    # 3.7 knows neither setting. But `enable-v2: false` can be dropped, so only `debug` is refused.
    deployment = deploy_release("3.4.23", settings="enable-v2: false, debug: true")
    with pytest.raises(UsageError) as error:
        upgrade(deployment)
    words = str(error.value).replace(":", " ").split()
    assert "`debug`" in words
    assert "`enable-v2`" not in words
    assert deployment.world.done == []


def test_renamed_settings_get_the_name_each_release_knows(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release(
        "3.5.37", settings="experimental-corrupt-check-time: 5m, experimental-enable-lease-checkpoint: true"
    )
    before = deployment.cluster.source.read_text()
    upgrade(deployment)
    assert deployment.cluster.source.read_text() == before.replace("3.5.37", "3.7.5")
    unit = deployment.world.machines["n1"].unit
    assert "--corrupt-check-time=5m" in unit
    assert "LeaseCheckpoint=true" in unit
    assert_runs_release(deployment, NEWEST)


def test_upgrade_to_an_older_version_is_refused(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.6.18")
    with pytest.raises(Refused, match="is older"):
        upgrade(deployment, Version(3, 5, 37))
    assert deployment.world.done == []


def test_downgrade_goes_one_minor_version_at_a_time_down_to_3_5(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.7.5")
    for minor_version, version in (("3.6", Version(3, 6, 18)), ("3.5", Version(3, 5, 37))):
        downgrade(deployment, minor_version)
        assert_runs_release(deployment, version)
        assert not downgrade(deployment, minor_version)
    with pytest.raises(Refused, match=r"from 3\.5 to 3\.4 is not supported"):
        downgrade(deployment, "3.4")
    upgrade(deployment)
    assert_runs_release(deployment, NEWEST)


@pytest.mark.long
def test_downgrade_killed_after_any_step_is_finished_by_a_rerun(deploy_release: DeploymentFactory) -> None:
    for kill_step in range(0, 60, 3):
        deployment = deploy_release("3.7.5")
        deployment.world.reset_run(steps_until_kill=kill_step)
        try:
            downgrade(deployment, "3.6")
        except Crash:
            deployment.world.reset_run()
            downgrade(deployment, "3.6")
        else:
            assert kill_step > 10  # the downgrade ended before this kill; by then, several kills were tested
            return
        assert_runs_release(deployment, Version(3, 6, 18))
    pytest.fail("the kills did not reach the end of the downgrade")


def test_upgrade_reverts_a_half_finished_downgrade(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.7.5")
    deployment.world.reset_run(steps_until_kill=14)  # after the downgrade is enabled, before it ends
    with pytest.raises(Crash):
        downgrade(deployment, "3.6")
    assert deployment.world.releases.downgrade == "3.6"
    deployment.world.reset_run()
    upgrade(deployment)
    assert_runs_release(deployment, NEWEST)


def test_no_rollback_once_the_cluster_version_has_risen(deploy_release: DeploymentFactory) -> None:
    deployment = deploy_release("3.5.37")
    world = deployment.world
    world.releases.broken = {("n3", "3.6.18")}
    world.releases.unread = set()  # no member has entries of 3.5 that an early 3.7 could not read
    original = world.settle

    def settle_and_agree() -> None:
        """Raise the cluster version as soon as one member runs 3.6. A real etcd waits for all members."""
        original()
        if Version(3, 6, 18) in world.releases.runs.values():
            world.releases.agreed = "3.6"

    world.settle = settle_and_agree  # type: ignore[method-assign]
    with pytest.raises(
        Failed, match=r"cannot be rolled back to 3\.5\.37: the cluster version is already 3\.6\.0"
    ) as error:
        upgrade(deployment)
    assert "`replace-node --name n3`" in error.value.hint
    assert not any("3.5.37" in end for end in world.releases.ends)


@pytest.mark.parametrize("other_setting", ["", ", max-wals: 7"])
def test_the_inventory_loses_enable_v2_with_3_6(deploy_release, other_setting):
    deployment = deploy_release("3.5.37", settings=f"enable-v2: false{other_setting}")
    upgrade(deployment, Version(3, 6, 18))
    assert_runs_release(deployment, Version(3, 6, 18))
    text = deployment.cluster.source.read_text()
    assert "enable-v2" not in text
    assert ("max-wals: 7" in text) == bool(other_setting)
