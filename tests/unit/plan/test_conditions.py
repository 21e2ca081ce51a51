"""Gates are pure functions of one observation, and are tested on every possible state.

A *gate* returns the reason why it is closed, or None if it holds. `cluster_state` makes a host n1, n2 and so on for each
`Voter`. A member *serves* if it answers a linearizable read. In the tests' names, "why_silent" stands for `name_unhealthy`,
"restarted" for `has_restarted`, "linked" for `has_all_links`, and "every" for `all_gates`.
"""

import hashlib
import itertools
import ssl
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

import pytest

from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan import conditions
from etcdctl_remote.plan.step import Gate, Transient
from tests.unit.plan.clusters import Voter, cluster_state, with_unreachable

KINDS = (
    Voter(),
    Voter(alive=False),
    Voter(alive=False, started=False),
    Voter(alive=False, host=False),
    Voter(alive=False, started=False, host=False),
)
"""The kinds of voter, in order: serving; down; never started; not in the inventory; never started and not in it."""


def states(voters: int) -> Iterator[tuple[Voter, ...]]:
    """Yield every cluster with this number of voters, in every order."""
    return itertools.product(KINDS, repeat=voters)


def test_no_quorum_gate_needs_every_host_to_be_observed() -> None:
    """The hosts that were not observed may form the quorum."""
    state = cluster_state([Voter(alive=False)] * 3)
    assert conditions.no_quorum(state) is None
    assert conditions.no_quorum(with_unreachable(state, "n2")) == "n2: timed out"


def with_host(state: ClusterState, name: str, host: HostState) -> ClusterState:
    return replace(state, hosts={**state.hosts, name: host})


def test_learner_counts_as_serving_once_it_has_a_leader() -> None:
    """A learner answers no linearizable read, so following a leader is all that can be waited for."""
    state = cluster_state([Voter()] * 3)
    endpoint = state.hosts["n3"].endpoint
    assert endpoint
    # A `leader` of 0 means that the learner knows none.
    for leader, why in ((endpoint.leader, None), (0, "n3: etcdserver: rpc not supported for learner")):
        learner = replace(
            state.hosts["n3"],
            endpoint=replace(endpoint, learner=True, leader=leader),
            members=None,
            members_error="etcdserver: rpc not supported for learner",
        )
        assert conditions.all_serve(["n1", "n3"])(with_host(state, "n3", learner)) == why


def test_removal_waits_until_members_have_been_up_long_enough() -> None:
    """etcd refuses a removal within five seconds of a start. Members that are down or report no age are not waited for."""
    state = cluster_state([Voter(), Voter(), Voter(alive=False)])

    def with_ages(**ages: float | None) -> ClusterState:
        """Return the state in which these members' processes are so many seconds old."""
        units = {name: replace(host.unit, age=ages.get(name)) for name, host in state.hosts.items()}
        return replace(
            state, hosts={name: replace(state.hosts[name], unit=unit) for name, unit in units.items()}
        )

    assert conditions.up_long_enough(with_ages(n1=60.0, n2=conditions.MIN_UPTIME, n3=1.0)) is None
    assert conditions.up_long_enough(with_ages(n1=60.0)) is None
    reason = conditions.up_long_enough(with_ages(n1=2.0, n2=4.5, n3=1.0))
    assert isinstance(reason, Transient)
    assert reason.text.startswith("n1 started 2 s ago, n2 started 4 s ago: ")
    assert reason.seconds == conditions.MIN_UPTIME - 2  # the wait is for the youngest, n1


# -- all_serve -------------------------------------------------------------------------------


@pytest.mark.parametrize("size", range(1, 5))
def test_all_serve_holds_only_if_every_named_node_serves(size: int) -> None:
    for members in states(size):
        state = cluster_state(members)
        names = [f"n{number}" for number in range(1, size + 1)]
        reason = conditions.all_serve(names)(state)
        silent = [
            name for name in names if name not in state.hosts or not state.hosts[name].health.serves_reads
        ]
        assert (reason is None) == (not silent)
        assert all(f"{name}: " in (reason or "") for name in silent)


def test_all_serve_fails_if_members_are_in_different_clusters() -> None:
    state = cluster_state([Voter(), Voter(), Voter(cluster=0xC2)])
    assert (
        conditions.all_serve(["n1", "n2", "n3"])(state)
        == "more than one cluster responds: c1 on n1 n2, c2 on n3"
    )


@pytest.mark.parametrize(
    ("host", "why"),
    [
        (HostState("n1"), "n1: etcd is inactive (dead)"),
        (
            HostState("n1", unit=UnitState("failed", "failed", result="exit-code")),
            "n1: etcd is failed (failed, exit-code)",
        ),
        (HostState("n1", unit=UnitState("activating", "start", pid=7)), "n1: etcd does not respond yet"),
        (
            HostState("n1", unit=UnitState("active", pid=7), endpoint_error="refused", members_error="late"),
            "n1: refused",
        ),
        (HostState("n1", unit=UnitState("active", pid=7), members_error="late"), "n1: late"),
    ],
)
def test_why_silent_gives_the_unit_state_or_the_etcdctl_error(host: HostState, why: str) -> None:
    assert conditions.name_unhealthy(ClusterState({"n1": host}), "n1") == why


def test_why_silent_gives_the_connection_error_of_an_unreachable_host() -> None:
    assert conditions.name_unhealthy(ClusterState({}, {"n1": "no route"}), "n1") == "n1: no route"
    assert conditions.name_unhealthy(ClusterState({}), "n1") == "n1: not observed"
    assert conditions.name_unhealthy(cluster_state([Voter()]), "n1") is None


# -- caught_up and restarted -----------------------------------------------------------------


def is_outdated(unit: UnitState) -> bool:
    """Whether a process was started before the change. Its `digest` stands for the settings that it started with."""
    return unit.digest != "new"


@pytest.mark.parametrize(
    # The applied index of n1, n2 and n3. The highest is the committed one, and a member may lag by 5000 entries.
    ("applied", "late"),
    [
        ((1000, 1000, 1000), None),
        ((9000, 4000, 4000), None),
        ((9000, 3999, 9000), "n2 is 5001 entries behind"),
        ((9000, 0, 0), "n2 is 9000 entries behind; n3 is 9000 entries behind"),
    ],
)
def test_caught_up_measures_lag_against_the_committed_index(
    applied: tuple[int, ...], late: str | None
) -> None:
    state = cluster_state([Voter(applied=index) for index in applied])
    assert conditions.caught_up(["n2", "n3"])(state) == late
    endpoint = state.hosts["n1"].endpoint
    assert endpoint
    # A member that claims a huge index does not make the others look late.
    exaggerated = replace(
        state.hosts["n1"], endpoint=replace(endpoint, raft_applied=1 << 62, raft_index=1 << 62)
    )
    assert conditions.caught_up(["n2", "n3"])(with_host(state, "n1", exaggerated)) == late


def test_caught_up_fails_for_a_member_that_does_not_serve() -> None:
    state = cluster_state([Voter(), Voter(), Voter(alive=False)])
    assert conditions.caught_up(["n3"])(state) == "n3: etcd is failed (failed, exit-code)"
    assert conditions.caught_up(["n1"])(with_unreachable(state, "n1")) == "n1: timed out"


def test_caught_up_holds_only_within_the_allowed_lag() -> None:
    for applied in itertools.product((0, 10, 11), repeat=3):
        state = cluster_state([Voter(applied=index) for index in applied])
        for number, index in enumerate(applied, 1):
            behind = max(applied) - index
            assert (conditions.caught_up([f"n{number}"], lag=10)(state) is None) == (behind <= 10)


@pytest.mark.parametrize("alive", [True, False])
@pytest.mark.parametrize("digest", ["new", "old"])
@pytest.mark.parametrize("applied", [100, 9000])
def test_restarted_needs_a_new_serving_and_caught_up_process(alive: bool, digest: str, applied: int) -> None:
    others = Voter(applied=applied)
    state = cluster_state([Voter(alive=alive, digest=digest), others, others])
    holds = conditions.has_restarted("n1", is_outdated)(state) is None
    is_caught_up = applied == 100  # n1 has applied 100 entries, the default
    assert holds == (alive and digest == "new" and is_caught_up)


def test_restarted_says_what_is_missing() -> None:
    old = cluster_state([Voter(digest="old"), Voter(), Voter()])
    gate = conditions.has_restarted("n1", is_outdated)
    assert gate(old) == "n1: the old process has not exited yet"

    between = replace(old.hosts["n1"], unit=UnitState("inactive", "dead", result="success"), endpoint=None)
    reason = "n1: the old process has exited, and the new one has not started yet (etcd is inactive)"
    assert gate(with_host(old, "n1", between)) == reason

    failed = replace(between, unit=UnitState("failed", "failed", result="exit-code"))
    assert gate(with_host(old, "n1", failed)) == "n1: etcd is failed (failed, exit-code)"

    # A process that runs, but does not answer yet.
    not_answering = replace(old.hosts["n1"], unit=UnitState("active", pid=7))
    assert gate(with_host(old, "n1", not_answering)) is not None
    assert gate(with_unreachable(old, "n1")) == "n1: timed out"


# -- shows and has_all_links: the certificates that ports serve, and the links between peers --


class Leaf(NamedTuple):
    pem: bytes
    fingerprint: str


def leaf(name: str) -> Leaf:
    """Return a stand-in for a certificate."""
    pem = ssl.DER_cert_to_PEM_cert(name.encode()).encode()
    return Leaf(pem, hashlib.sha256(name.encode()).hexdigest())


SERVER = leaf("server")
PEER = leaf("peer")
OTHER = leaf("other")
GOOD = Wire(
    client=Served(SERVER.pem, accepted=True), peer=Served(PEER.pem, accepted=True), links=frozenset((2, 3))
)
"""What n1 of three shows when all is well: both ports accept us, and it has links to the members with the IDs 2 and 3."""


def state_with_wire(wire: Wire | None, *voters: Voter) -> ClusterState:
    """Return the state of `voters`, by default three healthy ones. `wire` is the result of new connections to n1."""
    state = cluster_state(voters or [Voter()] * 3)
    return replace(state, hosts={**state.hosts, "n1": replace(state.hosts["n1"], wire=wire)})


def shows_refusal(wire: Wire | None) -> str | None:
    """Return why the gate `shows` is closed, or None. That gate waits until n1's ports serve SERVER and PEER."""
    return conditions.shows("n1", SERVER.fingerprint, PEER.fingerprint)(state_with_wire(wire))


def test_shows_holds_if_both_ports_serve_the_new_certificates() -> None:
    assert shows_refusal(GOOD) is None


def test_shows_fails_if_the_ports_were_not_checked() -> None:
    assert shows_refusal(None) == "n1: its ports were not checked"
    gate = conditions.shows("n1", SERVER.fingerprint, PEER.fingerprint)
    assert gate(with_unreachable(state_with_wire(GOOD), "n1")) == "n1: timed out"


@pytest.mark.parametrize("port", ["client", "peer"])
@pytest.mark.parametrize(
    ("served", "reason"),
    [
        (
            Served(error="connection refused"),
            "cannot read the certificate on its {} port: connection refused",
        ),
        (Served(OTHER.pem, accepted=True), "its {} port still serves a different certificate"),
        (
            Served(OTHER.pem, accepted=False, error="bad certificate"),
            "its {} port still serves a different certificate",
        ),
    ],
)
def test_shows_names_the_port_with_a_missing_or_wrong_certificate(
    port: str, served: Served, reason: str
) -> None:
    wire = replace(GOOD, client=served) if port == "client" else replace(GOOD, peer=served)
    assert shows_refusal(wire) == f"n1: {reason.format(port)}"


def test_shows_fails_if_the_client_port_serves_the_peer_certificate() -> None:
    assert (
        shows_refusal(replace(GOOD, client=GOOD.peer))
        == "n1: its client port still serves a different certificate"
    )


@pytest.mark.parametrize("port", ["client", "peer"])
def test_shows_fails_if_a_port_rejects_the_nodes_own_certificate(port: str) -> None:
    served = Served((SERVER if port == "client" else PEER).pem, accepted=False, error="tls alert unknown ca")
    wire = replace(GOOD, client=served) if port == "client" else replace(GOOD, peer=served)
    assert (
        shows_refusal(wire)
        == f"n1: its {port} port rejects this node's own certificate: tls alert unknown ca"
    )


def test_shows_and_linked_fail_if_a_peer_link_is_missing() -> None:
    """The member still looks healthy with only one of its two links."""
    cut = replace(GOOD, links=frozenset((3,)))
    assert shows_refusal(cut) == "n1: it has no link to n2 (etcd_network_active_peers)"
    assert conditions.has_all_links("n1")(state_with_wire(cut)) == shows_refusal(cut)
    alone = replace(GOOD, links=frozenset())
    assert (
        conditions.has_all_links("n1")(state_with_wire(alone))
        == "n1: it has no link to n2, n3 (etcd_network_active_peers)"
    )


def test_linked_ignores_links_to_members_that_are_down() -> None:
    cut = replace(GOOD, links=frozenset((2,)))
    assert conditions.has_all_links("n1")(state_with_wire(cut, Voter(), Voter(), Voter(alive=False))) is None


@pytest.mark.parametrize("wire", [None, replace(GOOD, links=None)])
def test_linked_holds_if_the_links_are_unknown(wire: Wire | None) -> None:
    """Metrics may be off, or on another port. A gate must not wait for data that never comes."""
    assert conditions.has_all_links("n1")(state_with_wire(wire)) is None
    assert conditions.has_all_links("n9")(state_with_wire(wire)) is None


def test_every_stops_at_the_first_closed_gate() -> None:
    state = cluster_state([Voter()] * 3)
    evaluated = []

    def gate(reason: str | None) -> Gate:
        def ask(_: ClusterState) -> str | None:
            evaluated.append(reason)
            return reason

        return ask

    assert conditions.all_gates()(state) is None
    assert conditions.all_gates(gate(None), gate(None))(state) is None
    assert conditions.all_gates(gate(None), gate("first"), gate("second"))(state) == "first"
    assert evaluated == [None, None, None, "first"]
