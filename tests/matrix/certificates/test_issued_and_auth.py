"""An application from `certs.issue` neither loses nor gains access by surprise when etcd's auth changes."""

import pytest

from tests.cluster import authorities, drive, saved_cluster
from tests.cluster import declared_clients as clients
from tests.cluster.folders import assert_refused

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_auth_locks_nobody_out_and_lets_nobody_in_by_surprise(lab3, tmp_path, programs):
    saved_cluster.restore(lab3)
    confirm = ("--confirm", lab3.name)
    drive.must(lab3, "certs.issue", "--name", "batch", "--out", str(tmp_path / "batch"))
    drive.must(lab3, "backup")

    def batch_writes():
        return authorities.can_write(programs("3.6.18"), lab3, tmp_path / "batch", "batch")

    # `batch` is not connected, but the store knows it.
    clients.declare(lab3, auth=True)
    assert "batch" in assert_refused(lab3, "locks-out", "deploy", "-y")["error"]
    assert batch_writes()
    drive.must(lab3, "deploy", *confirm, "--allow", "locks-out")
    assert not batch_writes()

    # The backup has auth off, and the inventory no longer turns it on.
    clients.declare(lab3, auth=None)
    assert_refused(lab3, "lets-in", "restore", "--from", "latest", *confirm)
    assert not batch_writes()
    drive.must(lab3, "restore", "--from", "latest", *confirm, "--allow", "lets-in")
    assert batch_writes()
