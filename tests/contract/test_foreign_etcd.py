"""An etcd that was started by hand on this machine is detected, as on any host."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import PortsSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.lab.releases import FOR_TESTS
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.host.foreign import Foreign
from etcdctl_remote.observed.observe import Question, command
from tests.lab.fixture_types import Release
from tests.simulation.fake_hosts import LocalHost, cluster_spec

from .plain_member import running_etcd

pytestmark = pytest.mark.contract


def found(data: Path, wanted: Path) -> Foreign | None:
    """Observe this machine for a cluster whose data belongs in `wanted`, and return the foreign etcd that uses `data`."""
    wish = replace(cluster_spec(), paths=Layout(data=str(wanted)))
    said = LocalHost("n1").run(command(wish, Question(wish.nodes[0], (), etcdctl=False))).text
    return next((each for each in parse("n1", said).foreign if each.data == str(data)), None)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can ask for the version as `nobody`")
def test_foreign_etcd_is_detected_while_it_runs(programs: Release, tmp_path: Path) -> None:
    data = tmp_path / "theirs" / "kv"
    wanted = tmp_path / "theirs"
    wanted.mkdir()
    with running_etcd(programs(FOR_TESTS[0]), data) as (process, client):
        while not (seen := found(data, tmp_path / "elsewhere")):
            assert process.poll() is None
    assert (seen.runs, seen.version, bool(seen.size)) == (True, FOR_TESTS[0], True)
    port = int(client.rpartition(":")[2])
    assert port in seen.ports
    assert f"etcd {FOR_TESTS[0]} from another installation is running here and has data: " in str(seen)
    beside = cluster_spec()
    same = replace(cluster_spec(), ports=PortsSpec(client=port))
    assert (seen.in_the_way(beside), seen.in_the_way(same)) == (False, True)
    above = replace(beside, paths=Layout(data=str(wanted)))
    stopped = replace(seen, runs=False, unit="kv.service")
    assert "is stopped here" in str(stopped)
    assert [each.in_the_way(above) for each in (seen, stopped)] == [True, True]
    assert not stopped.in_the_way(beside)
    assert found(data, wanted) is None, "data that nothing starts is only a file of others"
