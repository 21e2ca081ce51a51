"""From a phone's line, 150 ms and 2 Mbit/s for all hosts together, the safety check still keeps its time limits."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab import releases
from etcdctl_remote.lab.model import Lab
from etcdctl_remote.open_session import session
from etcdctl_remote.operations.rollout.desired_state import DesiredState
from etcdctl_remote.operations.rollout.verify import paths
from etcdctl_remote.plan.execute import AllLinks
from tests.cluster import drive, saved_cluster
from tests.cluster.slow_line import slow_line
from tests.lab.fixture_types import LabFactory

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

MOST = 30_000
"""Bytes from one host for one observation."""


@pytest.mark.parametrize("metrics", ["basic", "extensive"])
@pytest.mark.parametrize("version", releases.FOR_TESTS)
def test_an_observation_takes_at_most_30_kb_from_a_host(
    lab_factory: LabFactory, version: str, metrics: str
) -> None:
    """That of a plan, with the files of scheduled backups; that of a safety check; that of a wait for certificates."""
    lab = lab_factory(version=version)
    drive.edit(lab, settings=f"{{metrics: {metrics}}}")
    drive.deploy(lab)
    drive.must(lab, "backup.schedule", "--every", "6h", "-y")
    with slow_line(lab, round_trip=0, bits=1e9) as line, session(lab.inventory, "test") as opened:
        hosts = opened.fleet.hosts
        opened.observe()
        planned = paths(DesiredState(opened.cluster, opened.prepare()))
        for asked, dials in (
            (planned, AllLinks(hosts)),
            ({}, AllLinks(hosts)),
            ({}, AllLinks(hosts, shown=hosts)),
        ):
            line.received.clear()
            now = opened.observe(asked, dials)
            print(line.received)
            assert [len(host.wire.links) for host in now.hosts.values()] == [2, 2, 2]
            assert line.received.keys() == hosts.keys()
            assert max(line.received.values()) <= MOST, line.received
    drive.must(lab, "backup.schedule", "--remove", "-y")


@pytest.mark.alone
def test_a_member_restarts_over_a_slow_line(lab3: Lab) -> None:
    """Only that one, behind the same safety check."""
    saved_cluster.restore(lab3)
    before = drive.pids(lab3)
    with slow_line(lab3):
        drive.must(lab3, "restart", "--node", "n2", "--confirm", lab3.name)
    assert [name for name, pid in drive.pids(lab3).items() if pid != before[name]] == ["n2"]
