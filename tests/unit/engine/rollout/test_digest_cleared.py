"""A drop-in is blamed for a missing digest only if the process's environment could be read.

Our unit puts a *digest* of its configuration into etcd's environment. If a running etcd lacks it, one of the operator's
systemd drop-ins has probably cleared `Environment=`. `digest_cleared` names such hosts.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.checks.host_setup import digest_cleared
from tests.simulation.builders import deployed_world, desired_cluster, with_host


@pytest.mark.parametrize(("active", "blamed"), [("active", ["n1"]), ("activating", [])])
def test_drop_in_is_blamed_for_a_missing_digest_only_on_a_live_process(
    tmp_path: Path, active: str, blamed: list[str]
) -> None:
    """A process that exits at each start may be gone between systemd's answer and the read of its environment."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = state.hosts["n1"]
    host = replace(host, unit=replace(host.unit, active=active, digest=None), dropins=("mine.conf",))
    assert list(digest_cleared(desired, with_host(state, "n1", host))) == blamed
