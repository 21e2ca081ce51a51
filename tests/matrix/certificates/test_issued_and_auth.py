"""An application from `certs.issue` neither loses nor gains access by surprise when etcd's auth changes."""

import pytest

from tests import exit_codes
from tests.cluster import authorities, drive, saved_cluster
from tests.cluster import declared_clients as clients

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
    drive.assert_fails(lab3, exit_codes.REFUSED, "will be locked out: batch", "--allow locks-out")
    assert batch_writes()
    drive.must(lab3, "deploy", *confirm, "--allow", "locks-out")
    assert not batch_writes()

    # The backup has auth off, and the inventory no longer turns it on.
    clients.declare(lab3, auth=None)
    refused = drive.run(lab3, "restore", "--from", "latest", *confirm)
    assert refused.code == exit_codes.REFUSED, refused
    drive.assert_line(refused, "lets-in", "off in the backup")
    assert not batch_writes()
    drive.must(lab3, "restore", "--from", "latest", *confirm, "--allow", "lets-in")
    assert batch_writes()
