"""From etcd 3.5 to 3.6 while applications write. The way back is in `tests/matrix/releases/`."""

from pathlib import Path

import pytest

from tests.cluster import clients, drive, invariants
from tests.lab.fixture_types import Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_upgrade_to_3_6_loses_no_write(lab_factory: drive.Factory, release: Release, tmp_path: Path) -> None:
    release("3.6.18")  # skips the test if that release is not available
    lab = lab_factory(nodes=3, version="3.5.37")
    drive.deploy(lab)
    # Give the test's writers their certificate. `logs` then has each write that they made.
    clients.equip(lab, tmp_path)

    with clients.writing_patiently(lab, tmp_path, pause=0.1) as logs:
        drive.must(lab, "upgrade", "--to", "3.6.18", "-y")

    assert set(invariants.running_releases(lab).values()) == {"3.6.18"}
    assert 'version: "3.6.18"' in lab.inventory.read_text(encoding="utf-8")  # the task has edited it
    drive.assert_converged(lab)
    invariants.assert_nothing_lost(lab, logs)
    invariants.assert_consistent(lab.nodes)
