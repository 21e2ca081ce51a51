"""An empty member does not start under its old ID beside members that were restored by hand."""

from __future__ import annotations

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.operations.deploy import deploy
from tests.simulation.consent import unattended_consent
from tests.simulation.damaged_cluster import STALE_WRITES, WRITES, Fate
from tests.simulation.disasters import new_rescuer
from tests.simulation.machine import MARKER

REFUSAL = r"n3 has none of the cluster's data.*\n.*`replace-node --name n3`"


def two_restored(installation, folder, monkeypatch):
    rescuer = new_rescuer(installation, folder, monkeypatch)
    rescuer.apply_fates(Fate.RESTORED_BY_HAND, Fate.RESTORED_BY_HAND, Fate.EMPTIED)
    return rescuer


def leave_failed_first_start(world):
    """Give n3 an empty log that has never had a leader."""
    world.machines["n3"].log = []
    world.unled.add("n3")


@pytest.mark.parametrize(("task", "has_log"), [("start", False), ("start", True), ("restart", True)])
def test_a_crashing_attached_member_is_refused(task, has_log, tmp_path, monkeypatch):
    rescuer = two_restored("attached", tmp_path, monkeypatch)
    rescuer.world.machines["n3"].looping = True  # systemd restarts its etcd again and again
    if has_log:
        leave_failed_first_start(rescuer.world)
    with pytest.raises(Refused, match=REFUSAL):
        getattr(rescuer, task)()
    assert rescuer.advised_command() == "replace-node --name n3"


def test_deploy_refuses_a_host_that_has_lost_its_marker_too(tmp_path, monkeypatch):
    rescuer = two_restored("ours", tmp_path, monkeypatch)
    monkeypatch.setattr(deploy, "package_warnings", lambda *args: ())
    del rescuer.world.machines["n3"].paths[MARKER]
    with pytest.raises(Refused, match=REFUSAL):
        deploy.deploy(rescuer.session(), unattended_consent([], dry_run=True))
    assert rescuer.advised_command() == "replace-node --name n3"


def test_the_restored_members_start_without_it(tmp_path, monkeypatch):
    rescuer = two_restored("attached", tmp_path, monkeypatch)
    rescuer.world.stop_all()
    leave_failed_first_start(rescuer.world)
    assert rescuer.start().left_out == ("n3",)
    rescuer.obey(rescuer.advised_command())
    assert rescuer.world.holds() == [list(WRITES[:STALE_WRITES])] * 3  # the keys in each host's data
