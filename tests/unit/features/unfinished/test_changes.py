"""A task reports half-done changes at its end, and none of them blocks a rebuild.

A *rebuild* is a restore, a recovery or an undo, and an `Operator` runs these on a simulated cluster. Its default backup
has the key "first". A *trace* is what a change leaves on the hosts until it has finished, such as mixed versions.
`OLD` is a release of 3.5, and `NEW` one of 3.6.
"""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory import editing
from etcdctl_remote.engine.rollout.traces import has_traces
from etcdctl_remote.engine.session.task_policy import TaskPolicy
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused, Unreachable
from etcdctl_remote.etcd.files.stored_cluster import StoredCluster
from etcdctl_remote.features.backups.steps.recover import SnapshotFromData
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.features.unfinished import at_end
from etcdctl_remote.features.unfinished.changes import unfinished_changes
from etcdctl_remote.tasks.runner.checked_session import prepare_session
from tests.simulation.fake_hosts import fake_session
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.rebuilds import Operator, new_operator
from tests.simulation.releases import reload_inventory
from tests.unit.features.releases.upgrades import NEW, OLD, downgrade, kill_after_step, upgrade


@pytest.fixture
def operator(tmp_path, monkeypatch):
    (tmp_path / "operator").mkdir()
    return new_operator("ours", tmp_path / "operator", monkeypatch)  # "ours": not an attached cluster


@pytest.fixture
def after_disaster(operator, monkeypatch):
    """Return a function that deletes the data of all members but one, and returns the operator of that cluster."""

    def lose_all_but(deployment, survivor):
        world = deployment.world
        world.snapshots = Snapshots(world, operator.world.snapshots.files)
        for name in world.machines.keys() - {survivor}:
            world.stop(name)
            world.machines[name].log = None
        minor = int(
            world.releases.agreed.removeprefix("3.")
        )  # `agreed` is the cluster version, such as "3.5"
        # Stand in for reading the survivor's database, which says which version wrote it.
        stored = old_keys.OldKeys(revision=2, cluster=StoredCluster(minor=minor))
        monkeypatch.setattr(old_keys, "read_from_host", lambda *args: stored)
        return replace(operator, deployment=reload_inventory(deployment))

    return lose_all_but


def changes_by_code(deployment):
    state = deployment.world.observe()
    return {change.code: change.sentence for change in unfinished_changes(deployment.session(), state)}


def test_a_paused_upgrade_is_listed_until_it_is_finished(deploy_release):
    deployment = deploy_release(str(OLD))
    upgrade(deployment, NEW, pause=True)
    assert has_traces(deployment.cluster, deployment.world.observe())
    assert f"); run `upgrade --to {NEW}`" in changes_by_code(deployment)["mixed-versions"]
    deployment.world.stop("n1")
    assert "once all members are healthy again" in changes_by_code(deployment)["mixed-versions"]
    deployment.world.start("n1")
    upgrade(deployment, NEW)
    assert not changes_by_code(deployment)
    assert not has_traces(reload_inventory(deployment).cluster, deployment.world.observe())


def test_a_killed_downgrade_is_listed_as_one(deploy_release):
    deployment = deploy_release(str(NEW))
    kill_after_step(deployment, "n2", lambda: downgrade(deployment, OLD.minor_version))
    assert list(changes_by_code(deployment)) == ["downgrade-unfinished"]


def test_a_paused_ca_replacement_says_that_the_old_ca_is_trusted(make_deployment):
    deployment = make_deployment()
    deployment.replace_ca(pause="before-drop")
    assert "the old CA is still trusted" in changes_by_code(deployment)["ca-replacement-unfinished"]
    deployment.replace_ca()
    assert not changes_by_code(deployment)


@pytest.mark.parametrize("fails", [False, True])
def test_a_restore_is_reported_if_it_was_seen_at_login_or_the_task_fails(operator, fails):
    operator.kill_before("Start", Operator.restore)
    reported = []
    session = operator.session()
    # `found_unfinished` means that a trace was seen at login. Each case has only one of the two reasons to report.
    session = replace(session, ui=replace(session.ui, unfinished=reported.extend), found_unfinished=not fails)
    with pytest.raises(Failed) if fails else nullcontext(), at_end.report_unfinished_after(session):
        if fails:
            raise Failed("n1 does not start")
    assert [change.code for change in reported] == ["restore-unfinished"]


@pytest.mark.parametrize("task", [Operator.recover, Operator.restore])
@pytest.mark.parametrize("survivor_runs", [OLD, NEW], ids=str)
def test_a_rebuild_during_an_upgrade_ends_on_the_old_version(
    deploy_release, after_disaster, task, survivor_runs
):
    deployment = deploy_release(str(OLD), size=4)
    upgrade(deployment, NEW, pause=True)
    survivor = next(
        name for name, version in deployment.world.releases.runs.items() if version == survivor_runs
    )
    operator = after_disaster(deployment, survivor)
    assert "mixed-versions" in changes_by_code(operator.deployment)
    plan = task(operator)
    operator.assert_serves("first")
    assert set(operator.world.releases.runs.values()) == {OLD}
    # The survivor's data is copied with the programs of the old release.
    assert all(step.programs.endswith(str(OLD)) for step in plan.steps if isinstance(step, SnapshotFromData))
    assert not changes_by_code(operator.deployment)


def test_data_of_a_newer_version_is_recovered_once_the_inventory_has_that_version(
    deploy_release, after_disaster
):
    deployment = deploy_release(str(OLD))
    upgrade(deployment, NEW)
    editing.set_version(deployment.cluster.source, OLD)
    operator = after_disaster(deployment, "n1")
    with pytest.raises(Refused, match=f'set `version: "{NEW}"`'):
        operator.recover()
    editing.set_version(deployment.cluster.source, NEW)
    reload_inventory(operator.deployment)
    operator.recover()
    operator.assert_serves("first")


def test_an_undo_of_newer_data_needs_no_upgrade_while_the_cluster_is_down(
    deploy_release, operator, monkeypatch
):
    deployment = deploy_release(str(OLD))
    world = deployment.world
    world.snapshots = Snapshots(world, operator.world.snapshots.files)
    operator = replace(operator, deployment=deployment)
    operator.restore("other")
    # The data that the restore has moved aside claims to be from the new version.
    stored = old_keys.OldKeys(revision=2, cluster=StoredCluster(minor=NEW.minor))
    monkeypatch.setattr(old_keys, "read_from_host", lambda *args: stored)

    # While the cluster serves, it must be upgraded first.
    with pytest.raises(Refused, match="run `upgrade"):
        operator.undo()

    # Once it is down, the new version in the inventory is enough.
    for name in world.machines:
        world.stop(name)
    with pytest.raises(Refused, match=f'set `version: "{NEW.minor_version}'):
        operator.undo()
    editing.set_version(deployment.cluster.source, NEW)
    reload_inventory(operator.deployment)
    world.releases.learners.clear()  # only data from 3.5 has the stale learners on which 3.6 does not start
    (copy,) = (step for step in operator.undo().steps if isinstance(step, SnapshotFromData))
    assert copy.programs.endswith(str(NEW))
    assert set(world.releases.runs.values()) == {NEW}
    operator.assert_serves("first")


def test_a_fresh_replacement_never_ends_with_a_ca_that_existed_before(make_deployment):
    deployment = make_deployment()
    deployment.replace_ca(pause="before-drop")
    earlier_ca = deployment.session().certs.load().authorities.client.root_pem
    with pytest.raises(Refused, match="finish it with `rotate-certs --ca`, then"):
        deployment.replace_ca(fresh=True)
    deployment.replace_ca()
    deployment.replace_ca(fresh=True)
    assert earlier_ca not in deployment.session().certs.load().ca_bundle


def test_a_refusal_at_login_lists_what_the_store_knows(make_deployment):
    deployment = make_deployment()
    deployment.replace_ca(pause="before-drop")
    reported = []
    session = replace(
        fake_session(spec=deployment.cluster),
        ui=UserInterface(unfinished=reported.extend),
        unreachable={"n1": Unreachable("n1: no route")},
    )
    with (
        pytest.raises(Unreachable),
        prepare_session(session, deployment.cluster.source, TaskPolicy("deploy")),
    ):
        pass
    assert [change.code for change in reported] == ["ca-replacement-unfinished"]
