"""Which plans get a pause of Patroni.

A paused Patroni keeps its primary while etcd is down. So it is paused before a planned outage that the task itself ends.
An installation is "ours" if we deployed the cluster, or "attached" if somebody else's units run it. `INSTALLATIONS` has
both. The `operator` runs whole tasks on a simulated cluster; its default backup has the key `first`, and the backup
`other` has the key `other`.
"""

import pytest

from etcdctl_remote.features.deploy.start_stop import plan_stop
from etcdctl_remote.features.patroni import part
from etcdctl_remote.features.patroni.outage_pause import begins_outage, has_temporary_outage
from etcdctl_remote.plan.step import Plan
from tests.simulation.rebuilds import INSTALLATIONS, new_operator


@pytest.mark.parametrize("installation", INSTALLATIONS)
def test_a_restore_and_its_undo_pause_just_before_the_members_stop(installation, tmp_path, monkeypatch):
    operator = new_operator(installation, tmp_path, monkeypatch)
    for plan in (operator.restore(), operator.undo()):
        assert has_temporary_outage(plan)
        assert [stage.title for stage in plan.stages if begins_outage(stage)] == ["Stop all members"]


@pytest.mark.parametrize("installation", INSTALLATIONS)
@pytest.mark.parametrize(("size", "pauses"), [(1, True), (2, True), (3, False)])
def test_a_restart_pauses_only_if_it_costs_the_quorum(installation, size, pauses, tmp_path, monkeypatch):
    assert has_temporary_outage(new_operator(installation, tmp_path, monkeypatch, size).restart()) is pauses


def test_a_stop_sets_no_pause(tmp_path, monkeypatch):
    """The outage of a `stop` is not temporary: the task does not start the members again."""
    deployment = new_operator("ours", tmp_path, monkeypatch).deployment
    plan = plan_stop(deployment.cluster, deployment.world.observe(), deployment.stored_certificates)
    assert plan
    assert not has_temporary_outage(plan)


@pytest.mark.parametrize("installation", INSTALLATIONS)
def test_the_rerun_of_a_restore_that_left_patroni_paused_keeps_newer_writes(
    installation, tmp_path, monkeypatch
):
    operator = new_operator(installation, tmp_path, monkeypatch)
    with monkeypatch.context() as without_primary:
        # No primary appears, so the pause cannot be ended.
        without_primary.setattr(part, "resume", lambda session: Plan("", incomplete=True))
        assert operator.restore().incomplete
    operator.world.write("newer")
    operator.wait(days=30)
    operator.restore()
    operator.assert_serves("first", "newer")
    operator.restore("other")
    operator.assert_serves("other")
