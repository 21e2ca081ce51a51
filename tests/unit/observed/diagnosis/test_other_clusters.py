"""Which of two responding clusters is the inventory's, and the advice for members of the other."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.observed.diagnosis.other_clusters import (
    advise_other_clusters,
    describe_other_data,
    inventory_cluster_id,
)
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.report import status
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import cluster_spec, healthy_hosts, stopped_host

OTHER = 0xBAD


def apart(*names: str, serving: bool = True) -> ClusterState:
    """Return a state in which these nodes belong to another cluster. `serving` says whether any member has a leader."""
    hosts = {
        name: replace(
            host,
            endpoint=replace(
                host.endpoint,
                cluster_id=OTHER if name in names else host.endpoint.cluster_id,
                leader=host.endpoint.leader if serving else 0,
            ),
        )
        for name, host in healthy_hosts().items()
        if host.endpoint
    }
    return ClusterState(hosts)


OWN = apart().hosts["n1"].cluster_id


def marked(now: ClusterState, **ids: int | None) -> ClusterState:
    """Return the state with these cluster IDs in the hosts' markers."""
    hosts = {
        name: replace(now.hosts[name], marker=Marker("demo", id or 0, 1, name)) for name, id in ids.items()
    }
    return ClusterState({**now.hosts, **hosts})


@pytest.mark.parametrize(
    ("now", "own"),
    [
        (apart("n3"), OWN),  # in use by most of them
        (apart("n3", serving=False), None),
        (marked(apart("n3", serving=False), n1=OWN, n2=OWN, n3=OWN), OWN),  # n3 began another by mistake
        (
            marked(apart("n1", "n2"), n1=OWN, n2=OWN, n3=OWN),
            None,
        ),  # most of them did, so their keys must decide
        (marked(apart("n1"), n1=OTHER, n2=OWN, n3=OWN), None),  # recovered on n1, and the lost ones came back
        (marked(apart("n1", serving=False), n1=OTHER, n2=OWN, n3=OWN), None),
        (apart(), None),
    ],
)
def test_inventorys_cluster_is_identified_only_when_certain(now: ClusterState, own: int | None) -> None:
    assert inventory_cluster_id(now, 3) == own


def test_status_advises_replacing_the_member_of_the_other_cluster() -> None:
    now = replace(apart("n3"), inventory_cluster_id=OWN)
    assert set(advise_other_clusters(now)) == {"n3"}
    advice = status(cluster_spec(), now, {}).advice[1]
    assert advice.startswith("n3 is a member of cluster bad, but the inventory's cluster is")
    assert "`sudo systemctl stop etcd` on n3, then `replace-node --name n3`" in advice


def test_stopped_member_of_another_cluster_is_recognised_by_its_wal() -> None:
    now = apart()
    host = stopped_host("n3", written_by=(OTHER, 3))
    now = ClusterState({**now.hosts, "n3": host})
    assert "`replace-node --name n3`" in describe_other_data(now, host)
    waiting = replace(host, unit=replace(host.unit, active="activating", pid=7))
    assert describe_other_data(now, waiting) == describe_other_data(now, host)
    assert not describe_other_data(now, replace(host, written_by=(OWN or 0, 3)))
    alone = ClusterState({"n1": now.hosts["n1"], "n2": stopped_host("n2", written_by=(OTHER, 2)), "n3": host})
    assert (
        "on n1 only. Check whether the running cluster has your keys: `etcdctl --node n1"
        in describe_other_data(alone, host)
    )
    assert [line for line in status(cluster_spec(), now, {}).advice if "has data of cluster bad" in line]
