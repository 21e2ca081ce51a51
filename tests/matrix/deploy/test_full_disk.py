"""A member on a full disk comes back as its operator is told to bring it back."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab.hosts import execute
from tests.cluster import drive, kept
from tests.cluster.obedient import obey
from tests.conftest import LabFactory
from tests.lab import faults
from tests.matrix.deploy.test_lost_sight import DATA, advice, ids, until

pytestmark = [pytest.mark.cluster, pytest.mark.stocked]


GROW = "for i in 1 2 3 4 5 6 7 8; do head -c 900000 /dev/urandom | base64 -w0 | etcdctl.sh put big$i || true; done"


def test_a_full_disk(lab_factory: LabFactory) -> None:
    """It is named with its host; nobody's data is damaged, and `start` brings the member back once there is room."""
    lab = lab_factory(3, disks={DATA: 600})
    kept.serve(lab)
    first, _, third = lab.nodes
    before = ids(lab)
    faults.fill(third, DATA)
    execute(first, GROW)
    until(lambda: f"the disk {DATA} on n3 is full (100 %" in advice(lab))
    faults.free(third, DATA)
    drive.must(lab, "start", "-y")
    assert obey(lab) == []
    assert ids(lab) == before
