"""Access that a task would open unseen is named. A real etcdctl tries it."""

import pytest

from tests.cluster import authorities, drive
from tests.cluster import declared_clients as clients
from tests.cluster.folders import assert_refused, run_with_confirm

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_a_restore_that_ends_auth_is_a_danger_also_if_no_member_runs(lab_factory, tmp_path, programs):
    lab = lab_factory(nodes=1)
    drive.deploy(lab)
    drive.must(lab, "backup")
    clients.declare(lab, auth=True)
    run_with_confirm(lab, "deploy")
    clients.declare(lab, auth=None)
    drive.must(lab, "certs.issue", "--name", "batch", "--out", str(tmp_path / "batch"))
    as_batch = (programs("3.6.18"), lab, tmp_path / "batch", "batch")
    assert not authorities.can_write(*as_batch)

    drive.stop_members(lab.nodes[0])
    restore = ("restore", "--from", "latest", "--confirm", lab.name)
    assert_refused(lab, "lets-in", *restore)
    drive.must(lab, *restore, "--allow", "lets-in")
    assert authorities.can_write(*as_batch)
