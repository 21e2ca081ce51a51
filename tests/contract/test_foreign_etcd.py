"""An etcd that was started by hand on this machine is detected, as on any host.

A *foreign* etcd is one of another installation. It is *in the way* if our etcd would need its unit, ports or directory.
"""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import PortsSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.host.foreign import Foreign
from etcdctl_remote.observed.observe import Question, command
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.simulation.fake_hosts import LocalHost, cluster_spec

from .plain_member import running_etcd

pytestmark = pytest.mark.contract


def find_foreign(data: Path, our_data: Path) -> Foreign | None:
    """Observe this machine for a cluster whose data belongs in `our_data`, and return the foreign etcd that uses `data`."""
    desired = replace(cluster_spec(), paths=Layout(data=str(our_data)))
    output = LocalHost("n1").run(command(desired, Question(desired.nodes[0], (), etcdctl=False))).text
    return next((foreign for foreign in parse("n1", output).foreign if foreign.data == str(data)), None)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can ask for the version as `nobody`")
def test_foreign_etcd_is_detected_while_it_runs(programs: Release, tmp_path: Path) -> None:
    data = tmp_path / "theirs" / "kv"
    parent = data.parent
    parent.mkdir()
    with running_etcd(programs(FOR_TESTS[0]), data) as (process, client):
        while not (foreign := find_foreign(data, tmp_path / "elsewhere")):
            assert process.poll() is None

    # What was observed.
    assert (foreign.runs, foreign.version, bool(foreign.size)) == (True, FOR_TESTS[0], True)
    port = int(client.rpartition(":")[2])
    assert port in foreign.ports
    assert f"etcd {FOR_TESTS[0]} from another installation is running here and has data: " in str(foreign)

    # It is in our way if it has our port, or its data lies within ours.
    beside = cluster_spec()  # our cluster with other ports and another data directory
    same_port = replace(cluster_spec(), ports=PortsSpec(client=port))
    assert foreign.in_the_way(beside) is False
    assert foreign.in_the_way(same_port) is True
    above = replace(beside, paths=Layout(data=str(parent)))  # our data directory contains theirs
    stopped = replace(foreign, runs=False, unit="kv.service")
    assert "is stopped here" in str(stopped)
    assert [foreign.in_the_way(above), stopped.in_the_way(above)] == [True, True]
    assert not stopped.in_the_way(beside)

    # The etcd has ended by now, and no unit would start it. Its files alone do not count, even within our directory.
    assert find_foreign(data, our_data=parent) is None, "data that nothing starts is only a file of others"
