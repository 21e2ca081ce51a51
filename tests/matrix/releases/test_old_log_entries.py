"""Upgrades to 3.7 with log entries of 3.5. From 3.7.4 on, etcd skips them; earlier patches need a snapshot after them."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests.cluster import drive, invariants
from tests.lab.archives import BUILT_WITH_GO
from tests.lab.fixture_types import Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

OLD, _, NEW = BUILT_WITH_GO  # recent patches of 3.5, 3.6 and 3.7
# A patch that crashes on those entries. So a task first makes a checkpoint: it starts and cancels a downgrade, at which
# etcd writes a snapshot.
EARLY = "3.7.1"


def change_version(lab: Lab, task: str, to: str) -> None:
    """Change the version, and assert that every member runs it and has its data."""
    drive.must(lab, task, "--to", to, "-y")
    assert set(invariants.running_releases(lab).values()) == {to}
    assert {drive.get(node, "before") for node in lab.nodes} == {"kept"}
    drive.assert_converged(lab)


@pytest.fixture
def lab(lab_factory: drive.Factory, release: Release) -> Lab:
    """A cluster on 3.5 that has never written a snapshot."""
    for version in (*BUILT_WITH_GO, EARLY):
        release(version)
    lab = lab_factory(nodes=3, version=OLD)
    drive.deploy(lab)
    drive.put(lab.nodes[0], "before", "kept")
    return lab


def test_late_3_7_needs_a_checkpoint_only_to_downgrade_to_an_early_3_7(lab: Lab) -> None:
    change_version(lab, "upgrade", NEW)
    # After a checkpoint, etcd would not have read the old entries.
    for node in lab.nodes:
        assert "dropping legacy v2 WAL request" in execute(node, "journalctl -u etcd -o cat")  # etcd's words
    change_version(lab, "downgrade", EARLY)


def test_an_early_3_7_gets_its_checkpoint(lab: Lab) -> None:
    change_version(lab, "upgrade", EARLY)
