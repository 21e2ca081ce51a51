"""An empty member does not start under its old ID beside members that were restored by hand.

An `installation` is "ours" if we deployed the cluster, or "attached" if somebody else's units run it. The `operator` runs
tasks on the simulated cluster, and knows the command that the last one has advised.
"""

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.deploy import deploy
from tests.simulation.consent import unattended_consent
from tests.simulation.damaged_cluster import STALE_WRITES, Fate
from tests.simulation.disasters import new_disaster_operator
from tests.simulation.machine import MARKER
from tests.simulation.parts.damage import WRITES

REFUSAL = r"n3 has none of the cluster's data.*\n.*`replace-node --name n3`"


def two_restored(installation, folder, monkeypatch):
    """Return the operator of a cluster in which n1 and n2 were restored by hand, and n3 has no data."""
    operator = new_disaster_operator(installation, folder, monkeypatch)
    operator.apply_fates(Fate.RESTORED_BY_HAND, Fate.RESTORED_BY_HAND, Fate.EMPTIED)
    return operator


def leave_failed_first_start(world):
    """Give n3 an empty log that has never had a leader."""
    world.machines["n3"].log = []
    world.damage.without_leader_yet.add("n3")


@pytest.mark.parametrize(("task", "has_log"), [("start", False), ("start", True), ("restart", True)])
def test_a_crashing_attached_member_is_refused(task, has_log, tmp_path, monkeypatch):
    operator = two_restored("attached", tmp_path, monkeypatch)
    operator.world.machines["n3"].looping = True  # systemd restarts its etcd again and again
    if has_log:
        leave_failed_first_start(operator.world)
    with pytest.raises(Refused, match=REFUSAL):
        getattr(operator, task)()
    assert operator.advised_command() == "replace-node --name n3"


def test_deploy_refuses_a_host_that_has_lost_its_marker_too(tmp_path, monkeypatch):
    """Without the marker, the file that shows that its member has served, n3 looks like a host that has yet to start."""
    operator = two_restored("ours", tmp_path, monkeypatch)
    monkeypatch.setattr(deploy, "package_warnings", lambda *args: ())
    del operator.world.machines["n3"].paths[MARKER]
    with pytest.raises(Refused, match=REFUSAL):
        deploy.deploy(operator.session(), unattended_consent([], dry_run=True))
    assert operator.advised_command() == "replace-node --name n3"


def test_the_restored_members_start_without_it(tmp_path, monkeypatch):
    operator = two_restored("attached", tmp_path, monkeypatch)
    operator.world.stop_all()
    leave_failed_first_start(operator.world)
    assert operator.start().left_out == ("n3",)
    operator.run_advised(operator.advised_command())
    restored_keys = list(WRITES[:STALE_WRITES])  # the snapshot had only the first writes
    assert operator.world.holds() == [restored_keys] * 3  # the keys in each host's data
