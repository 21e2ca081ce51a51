"""A database reaches its quota, and takes writes again."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdctl_remote.lab.model import Lab
from tests.cluster import database_load, drive, full_database, invariants
from tests.cluster.database_load import GatewayClient

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_a_full_database_takes_writes_again(lab3: Lab, tmp_path: Path) -> None:
    """Old revisions are compacted away; where the keys themselves are too many, it is said what helps."""
    drive.edit(lab3, settings=f"{{quota-backend-bytes: {full_database.QUOTA}000000}}")
    drive.deploy(lab3)
    full_database.takes_writes_again(
        lab3, GatewayClient(lab3.nodes[0], database_load.trusted(lab3.nodes[0], tmp_path))
    )
    invariants.assert_consistent(lab3.nodes)
