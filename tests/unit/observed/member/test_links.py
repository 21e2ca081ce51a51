"""A link that the metrics do not show still counts if, and only if, the peer accepts a new connection.

A *link* is the connection between two members, and a *probe* our own attempt to open one. n1 to n3 have the member IDs 1
to 3 and the addresses `N1` to `N3`. `state_with_links` takes the peers that a node reports; other nodes report all
theirs. `Voter`s, if given, are the members. `OURS` is the cluster's set of certificates.
"""

from dataclasses import dataclass, field, replace

import pytest

from etcdctl_remote.observed.certificates.tls import contexts
from etcdctl_remote.observed.member.links import (
    CONNECT_SECONDS,
    RETRY_SECONDS,
    LinkProbe,
    links_to_try,
    stored_contexts,
)
from etcdctl_remote.plan.quorum_gate import Act, Intent, may
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.fake_hosts import command_result
from tests.unit.observed.certificates.tls_servers import OURS, LoopbackHost, http_response, tls_server
from tests.unit.observed.peer_links import N1, N2, N3, OUR_CONTEXTS, state_with_links
from tests.unit.plan.clusters import Voter


def peer_port(node):
    return contexts(OURS, [node])[node].serve["peer"]


def missing_links(state):
    return {(link.node, link.id) for link in links_to_try(state) if not link.reported}


@pytest.mark.parametrize(
    # `expected` has pairs of a node and the ID of a peer to which it reports no link.
    ("state", "expected"),
    [
        pytest.param(state_with_links({}), set(), id="none"),
        pytest.param(state_with_links({"n1": frozenset((3,))}), {("n1", 2)}, id="one"),
        pytest.param(
            state_with_links({"n1": frozenset(), "n3": frozenset((1,))}),
            {("n1", 2), ("n1", 3), ("n3", 2)},
            id="several",
        ),
        pytest.param(state_with_links({"n1": None}), set(), id="links unknown"),
        pytest.param(
            state_with_links({"n1": frozenset((3,))}, Voter(), Voter(alive=False), Voter()),
            set(),
            id="to one that is down",
        ),
        pytest.param(
            state_with_links({"n1": frozenset((3,))}, age=CONNECT_SECONDS - 1), set(), id="just started"
        ),
        pytest.param(state_with_links({"n1": frozenset((3,))}, age=None), set(), id="of unknown age"),
    ],
)
def test_missing_links_are_probed_only_between_settled_serving_members(state, expected):
    assert missing_links(state) == expected


@dataclass
class MappingHost(LoopbackHost):
    """A host that maps each dialled address to the port of a test's server."""

    ports_by_address: dict[str, int] = field(default_factory=dict)
    etcd_environment: str = ""

    def run(self, command):
        return command_result(f"@@proxies\n{self.etcd_environment}\n")

    def dial(self, address, port, timeout):
        closed_port = 1
        return super().dial(address, self.ports_by_address.get(address, closed_port), timeout)


def test_link_counts_if_the_right_peer_accepts_a_new_connection():
    with (
        tls_server(peer_port("n2"), http_response("{}")) as port_of_n2,
        tls_server(peer_port("n1"), http_response("{}")) as port_of_n1,
    ):
        # In the second case, n3's address answers with n1's certificate.
        for ports_by_address, links in (({N2: port_of_n2}, {2}), ({N3: port_of_n1}, set())):
            host = MappingHost("n1", ports_by_address=ports_by_address)
            state = LinkProbe(Fleet({"n1": host})).correct_links(
                OUR_CONTEXTS, state_with_links({"n1": frozenset()})
            )
            assert state.hosts["n1"].wire.links == links
            assert sorted(address for address, _ in host.dialled) == [N2, N3]


@pytest.mark.parametrize(("exceptions", "links"), [("", set()), (N2, {2})])
def test_our_direct_connection_proves_nothing_if_etcd_uses_a_proxy(exceptions, links):
    with tls_server(peer_port("n2"), http_response("{}")) as port:
        environment = f"https_proxy=http://proxy:3128\nno_proxy={exceptions}"
        host = MappingHost("n1", ports_by_address={N2: port}, etcd_environment=environment)
        state = LinkProbe(Fleet({"n1": host})).correct_links(
            OUR_CONTEXTS, state_with_links({"n1": frozenset()})
        )
    assert state.hosts["n1"].wire.links == links


def test_failed_probe_is_repeated_only_after_a_pause(monkeypatch):
    """Each probe may take most of the two seconds that the gate's observation has."""
    host = MappingHost("n1")
    probe = LinkProbe(Fleet({"n1": host}))
    # n1 has one peer, and all ports are closed. `tries` is the number of connections so far.
    state = state_with_links({"n1": frozenset()}, Voter(), Voter())
    for elapsed, tries in ((0, 1), (RETRY_SECONDS / 2, 1), (RETRY_SECONDS, 2)):
        monkeypatch.setattr(
            "etcdctl_remote.observed.member.links.clock", lambda elapsed=elapsed: 1000 + elapsed
        )
        assert probe.correct_links(OUR_CONTEXTS, state) == state
        assert len(host.dialled) == tries


def test_no_probe_without_a_peer_certificate():
    host = MappingHost("n1")
    state = state_with_links({"n1": frozenset()})
    assert (
        LinkProbe(Fleet({"n1": host})).correct_links(stored_contexts(replace(OURS, leaves={})), state)
        == state
    )
    assert not host.dialled


def test_gate_accepts_a_link_proven_by_a_probe():
    """Both members' metrics show no link between n1 and n3. n2 may restart once a probe from n1 reaches n3."""
    state = state_with_links({"n1": frozenset((2,)), "n3": frozenset((2,))})
    restart = [Intent(Act.RESTART, "n2")]
    assert "n1 has no link to n3" in may(restart, state).refusals[0]
    with (
        tls_server(peer_port("n1"), http_response("{}")) as one,
        tls_server(peer_port("n2"), http_response("{}")) as two,
        tls_server(peer_port("n3"), http_response("{}")) as three,
    ):
        hosts = {
            name: MappingHost(name, ports_by_address={N1: one, N2: two, N3: three}) for name in ("n1", "n3")
        }
        assert not may(restart, LinkProbe(Fleet(hosts)).correct_links(OUR_CONTEXTS, state)).refusals
