"""Which entry of the member list belongs to a node."""

from dataclasses import replace

from etcdctl_remote.observed.member.matching import member_of
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from tests.unit.observed.host_states import UNIT_CONFIG, cluster_spec, member, serving_host


def test_a_copied_peer_url_does_not_give_a_node_the_member_of_another_host():
    """`status` took it for a member that has lost its data, and advised `replace-node`."""
    listed = (member("n1"), member("n2", started=False), member("n3"))
    copied = replace(UNIT_CONFIG, peer_url=member("n3").peer_urls[0])
    hosts = {name: serving_host(name, listed) for name in ("n1", "n3")}
    state = ClusterState(hosts | {"n2": HostState("n2", installed=copied, data=Data.NO_LOG)})
    cluster = cluster_spec()
    assert member_of(cluster, state, cluster.node("n2")) == member("n2", started=False)
