"""From etcd 3.5 to 3.6 and back while applications write."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cluster import clients, drive, invariants
from tests.lab.fixture_types import Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_upgrade_to_3_6_and_downgrade_lose_no_write(
    lab_factory: drive.Factory, release: Release, tmp_path: Path
) -> None:
    release("3.6.18")
    lab = lab_factory(3, version="3.5.37")
    drive.deploy(lab)
    clients.equip(lab, tmp_path)
    with clients.writing_on(lab, tmp_path) as seen:
        for task, to, version in (("upgrade", "3.6.18", "3.6.18"), ("downgrade", "3.5", "3.5.37")):
            drive.must(lab, task, "--to", to, "-y")
            assert set(invariants.running_releases(lab).values()) == {version}
            assert f'version: "{version}"' in lab.inventory.read_text(encoding="utf-8")
            drive.assert_converged(lab)
    invariants.nothing_lost(lab, seen)
    invariants.assert_consistent(lab.nodes)
