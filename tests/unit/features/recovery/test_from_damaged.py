"""A recovery from salvaged data on the simulator, killed before each step.

A salvage builds a snapshot from the files of a damaged member. The `operator` runs whole tasks on a cluster of one member
with the keys `first` and `second`, once deployed by us and once attached. `note()` is the hosts' record of the run.
`world.snapshots.kept` has the data that was moved aside: by host and time stamp, its cluster's token and its keys.
"""

import pytest

from etcdctl_remote.console.run.plans import losses
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.damaged_members import SalvagedMember
from etcdctl_remote.features.backups.salvage.method import Outcome
from etcdctl_remote.features.backups.salvage.salvage import Salvaged
from etcdctl_remote.features.backups.stored.manifest import Content
from etcdctl_remote.features.backups.trial_member import DrillResult
from etcdctl_remote.features.recovery import from_damaged
from tests.simulation.rebuilds import INSTALLATIONS, Operator, new_operator


def simulated_salvage(session, state, folder, request, evidence):
    """Return a snapshot of n1's keys. The additional key `salvaged` shows that a cluster was built from it."""
    path = folder / "salvaged.db"
    path.touch()
    _, keys = session.world.snapshots.data_at("n1", state.installed["n1"].data)
    session.world.snapshots.files[path] = [*keys, "salvaged"]
    proof = DrillResult(
        Content(revision=3, compacted=0, keys=3, hash=0), alarms=(), auth=False, where="laptop", seconds=0
    )
    result = Salvaged(path, Outcome.EVERYTHING, proof, later_keys=(), had_all_writes=True)
    return SalvagedMember("n1", cluster_id=1, member_id=1, version=session.cluster.version, result=result)


def salvage(operator):
    return operator.recover(salvage=True)


@pytest.fixture(params=INSTALLATIONS)
def operator(request, tmp_path, monkeypatch):
    monkeypatch.setattr(from_damaged, "salvage_member", simulated_salvage)
    return new_operator(request.param, tmp_path, monkeypatch, size=1)


def test_a_plain_recover_continues_a_killed_salvage(operator):
    operator.world.stop("n1")
    for killed in operator.killed_everywhere(salvage):
        if killed.note() is None:  # killed before anything was recorded
            salvage(killed)
        elif not killed.note().done:
            killed.recover()
        killed.assert_serves("first", "second", "salvaged")
        assert ["first", "second"] in [log for _, log in killed.world.snapshots.kept.values()]


def test_a_cluster_with_a_quorum_is_not_salvaged(operator):
    with pytest.raises(Refused, match="has a quorum"):
        salvage(operator)


@pytest.mark.parametrize("task", [Operator.restore, lambda operator: operator.recover("n1"), salvage])
def test_the_lost_undo_is_listed_among_the_losses_before_the_loss_of_data(operator, task):
    """An undo goes back only one run. So a second run warns that no undo reaches the data from before the first."""
    assert "no undo reaches" not in str(operator.restore("other").note_texts)
    operator.world.stop("n1")
    *earlier_losses, last_loss = losses(task(operator))
    assert sum("no undo reaches" in loss for loss in earlier_losses) == 1
    assert "no undo reaches" not in last_loss
