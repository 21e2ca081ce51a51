"""Restore a backup and undo that. Then lose all hosts.

The key `before` is in the backup, and the key `after` is not. So a restore removes `after`, and an undo brings it back.
"""

from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import clients, drive, invariants

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_backup_is_restored_undone_and_restored_onto_blank_hosts(lab3: Lab, tmp_path: Path) -> None:
    drive.deploy(lab3)
    clients.equip(lab3, tmp_path)
    drive.put(lab3.nodes[0], "before", "kept")
    with clients.writing_patiently(lab3, tmp_path, pause=0.06) as writes:
        backup = drive.document(lab3, "backup")
    assert backup["drilled"]
    drive.put(lab3.nodes[0], "after", "the backup")

    # Restoring a single key leaves the others alone.
    execute(lab3.nodes[0], "etcdctl.sh del before")
    drive.must(lab3, "restore", "--from", "latest", "--key", "before", "-y")
    assert (drive.get(lab3.nodes[1], "before"), drive.get(lab3.nodes[1], "after")) == ("kept", "the backup")

    restore(lab3, "latest")
    drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)
    assert_values(lab3, before="kept", after="the backup")
    assert not clients.lost_writes(lab3, writes)

    # With all hosts wiped, `recover` has nothing to work with, and advises a restore.
    each(lab3.nodes, lambda node: execute(node, drive.MAKE_BLANK))
    # The restore of the only backup was undone, so now it must be named.
    drive.assert_fails(lab3, exit_codes.REFUSED, f"restore --from {backup['name']}", task="recover")
    refused = drive.run(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert refused.code == exit_codes.REFUSED
    assert f"`restore --from {backup['name']}" in refused.err
    restore(lab3, backup["name"])


def restore(lab: Lab, backup: str) -> None:
    """Restore a backup, which `--yes` alone must not do."""
    assert drive.run(lab, "restore", "--from", backup, "-y").code == exit_codes.USAGE
    drive.must(lab, "restore", "--from", backup, "--confirm", lab.name)
    assert_values(lab, before="kept", after="")


def assert_values(lab: Lab, *, before: str, after: str) -> None:
    """Assert that every member has these values, and that nothing is left to do."""
    assert {(drive.get(node, "before"), drive.get(node, "after")) for node in lab.nodes} == {(before, after)}
    invariants.assert_consistent(lab.nodes)
    drive.assert_converged(lab)
