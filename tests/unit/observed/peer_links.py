"""Observations of a cluster in which some links between members are missing."""

from dataclasses import replace

from etcdctl_remote.observed.member.links import stored_contexts
from etcdctl_remote.observed.member.member_state import Served, Wire
from tests.unit.observed.certificates.tls_servers import OURS
from tests.unit.plan.clusters import Voter, cluster_state

ALL = frozenset((1, 2, 3))  # the member IDs of n1, n2 and n3
N1 = "10.226.82.11"
N2 = "10.226.82.12"
N3 = "10.226.82.13"
OUR_CONTEXTS = stored_contexts(OURS)


def state_with_links(links, *members, age=60.0):
    """Return the state of three voters, or of `members`.

    `links` maps a node to the IDs of the peers that it reports as linked. Other nodes report all their peers.
    `age` is the seconds since each etcd started.
    """
    state = cluster_state(members or [Voter()] * 3)
    hosts = {
        name: replace(
            host,
            members=host.members
            and tuple(
                replace(member, peer_urls=(f"https://10.226.82.1{member.id}:2380",))
                for member in host.members
            ),
            unit=replace(host.unit, age=age),
            wire=Wire(Served(), Served(), links.get(name, ALL - {host.member_id})),
        )
        for name, host in state.hosts.items()
    }
    return replace(state, hosts=hosts)
