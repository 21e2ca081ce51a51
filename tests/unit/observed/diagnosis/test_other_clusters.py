"""Which of two responding clusters is the inventory's, and the advice for members of the other.

A host's *marker* is the file that says of which cluster it became a member. A cluster may be the inventory's if it serves
on most nodes, or if one of its hosts has its ID in the marker. If that fits both clusters, neither is chosen.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.other_clusters import (
    advise_other_clusters,
    describe_other_data,
    inventory_cluster_id,
)
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import cluster_spec, healthy_hosts, stopped_host

OTHER = 0xBAD  # a cluster ID; messages print it as "bad"


def with_other_cluster(*names: str, serving: bool = True) -> ClusterState:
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


OWN = with_other_cluster().hosts["n1"].cluster_id  # the ID of the healthy hosts' cluster


def with_markers(state: ClusterState, **ids: int | None) -> ClusterState:
    """Return the state with these cluster IDs in the hosts' markers."""
    hosts = {
        name: replace(state.hosts[name], marker=Marker("demo", cluster_id=id or 0, member_id=1, name=name))
        for name, id in ids.items()
    }
    return ClusterState({**state.hosts, **hosts})


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        # Most members serve it.
        (with_other_cluster("n3"), OWN),
        # No member serves, and no host has a marker.
        (with_other_cluster("n3", serving=False), None),
        # n3 began another cluster by mistake.
        (with_markers(with_other_cluster("n3", serving=False), n1=OWN, n2=OWN, n3=OWN), OWN),
        # Most members began another cluster. Only the stored keys show which of the two is in use.
        (with_markers(with_other_cluster("n1", "n2"), n1=OWN, n2=OWN, n3=OWN), None),
        # The cluster was recovered on n1, and the lost members came back.
        (with_markers(with_other_cluster("n1"), n1=OTHER, n2=OWN, n3=OWN), None),
        (with_markers(with_other_cluster("n1", serving=False), n1=OTHER, n2=OWN, n3=OWN), None),
        # Only one cluster responds.
        (with_other_cluster(), None),
    ],
)
def test_inventorys_cluster_is_identified_only_when_certain(
    state: ClusterState, expected: int | None
) -> None:
    assert inventory_cluster_id(state, nodes=3) == expected


def test_status_advises_replacing_the_member_of_the_other_cluster() -> None:
    state = replace(with_other_cluster("n3"), inventory_cluster_id=OWN)
    assert set(advise_other_clusters(state)) == {"n3"}
    advice = status(cluster_spec(), state, {}).advice[1]
    assert advice.startswith("n3 is a member of cluster bad, but the inventory's cluster is")
    assert "`sudo systemctl stop etcd` on n3, then `replace-node --name n3`" in advice


def test_stopped_member_of_another_cluster_is_recognised_by_its_wal() -> None:
    state = with_other_cluster()
    host = stopped_host("n3", ids_in_log=(OTHER, 3))  # the IDs of cluster and member in its log
    state = ClusterState({**state.hosts, "n3": host})
    assert "`replace-node --name n3`" in describe_other_data(state, host).sentence

    # The same holds while it is starting.
    waiting = replace(host, unit=replace(host.unit, active="activating", pid=7))
    assert describe_other_data(state, waiting) == describe_other_data(state, host)

    # Data of the running cluster is no finding.
    assert not describe_other_data(state, replace(host, ids_in_log=(OWN or 0, 3)))

    # If most members have the other data, the running cluster may be the wrong one.
    alone = ClusterState(
        {"n1": state.hosts["n1"], "n2": stopped_host("n2", ids_in_log=(OTHER, 2)), "n3": host}
    )
    assert (
        "on n1 only; to check whether the running cluster has your keys, run `etcdctl --node n1"
        in describe_other_data(alone, host).sentence
    )

    assert [line for line in status(cluster_spec(), state, {}).advice if "has data of cluster bad" in line]
