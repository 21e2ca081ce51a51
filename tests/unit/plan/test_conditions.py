"""Gates are pure functions of one observation, and are tested on every possible state."""

from __future__ import annotations

import hashlib
import itertools
import ssl
from collections.abc import Iterator
from dataclasses import replace

import pytest

from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan import conditions
from etcdctl_remote.plan.step import Gate, Transient
from tests.unit.plan.clusters import Voter, lost, observed

KINDS = (
    Voter(),
    Voter(alive=False),
    Voter(alive=False, started=False),
    Voter(alive=False, host=False),
    Voter(alive=False, started=False, host=False),
)
"""The kinds of voter: serving, down, never started, not in the inventory, or both of the last two."""


def states(voters: int) -> Iterator[tuple[Voter, ...]]:
    """Every cluster of so many voters, in every order."""
    return itertools.product(KINDS, repeat=voters)


def test_no_quorum_gate_needs_every_host_to_be_observed() -> None:
    """The hosts that were not observed may form the quorum."""
    now = observed([Voter(alive=False)] * 3)
    assert conditions.no_quorum(now) is None
    assert conditions.no_quorum(lost(now, "n2")) == "n2: timed out"


def test_learner_counts_as_serving_once_it_has_a_leader() -> None:
    """A learner answers no linearizable read, so following a leader is all that can be waited for."""
    now = observed([Voter()] * 3)
    endpoint = now.hosts["n3"].endpoint
    assert endpoint
    for leader, why in ((endpoint.leader, None), (0, "n3: etcdserver: rpc not supported for learner")):
        learner = replace(
            now.hosts["n3"],
            endpoint=replace(endpoint, learner=True, leader=leader),
            members=None,
            members_error="etcdserver: rpc not supported for learner",
        )
        assert conditions.all_serve(["n1", "n3"])(replace(now, hosts={**now.hosts, "n3": learner})) == why


def test_removal_waits_until_members_have_been_up_long_enough() -> None:
    """etcd refuses a removal within five seconds of a start. Members that are down or report no age are not waited for."""
    now = observed([Voter(), Voter(), Voter(alive=False)])

    def aged(**ages: float | None) -> ClusterState:
        units = {name: replace(host.unit, age=ages.get(name)) for name, host in now.hosts.items()}
        return replace(now, hosts={name: replace(now.hosts[name], unit=unit) for name, unit in units.items()})

    assert conditions.up_long_enough(aged(n1=60.0, n2=conditions.MIN_UPTIME, n3=1.0)) is None
    assert conditions.up_long_enough(aged(n1=60.0)) is None
    reason = conditions.up_long_enough(aged(n1=2.0, n2=4.5, n3=1.0))
    assert isinstance(reason, Transient)
    assert reason.startswith("n1 started 2 s ago, n2 started 4 s ago: ")
    assert reason.seconds == conditions.MIN_UPTIME - 2


# -- all_serve -------------------------------------------------------------------------------


@pytest.mark.parametrize("size", range(1, 5))
def test_all_serve_holds_only_if_every_named_node_serves(size: int) -> None:
    for members in states(size):
        now = observed(members)
        names = [f"n{number}" for number in range(1, size + 1)]
        reason = conditions.all_serve(names)(now)
        silent = [name for name in names if name not in now.hosts or not now.hosts[name].health.serves_reads]
        assert (reason is None) == (not silent)
        assert all(f"{name}: " in (reason or "") for name in silent)


def test_all_serve_fails_if_members_are_in_different_clusters() -> None:
    now = observed([Voter(), Voter(), Voter(cluster=0xC2)])
    assert (
        conditions.all_serve(["n1", "n2", "n3"])(now)
        == "more than one cluster responds: c1 on n1 n2, c2 on n3"
    )


@pytest.mark.parametrize(
    ("host", "why"),
    [
        (HostState("n1"), "n1: etcd is inactive (dead, )"),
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
    assert conditions.name_unhealthy(observed([Voter()]), "n1") is None


# -- caught_up and restarted -----------------------------------------------------------------


def outdated(unit: UnitState) -> bool:
    """Whether a process was started before the change."""
    return unit.digest != "new"


@pytest.mark.parametrize(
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
    now = observed([Voter(applied=index) for index in applied])
    assert conditions.caught_up(["n2", "n3"])(now) == late
    end = now.hosts["n1"].endpoint
    assert end
    odd = replace(now.hosts["n1"], endpoint=replace(end, raft_applied=1 << 62, raft_index=1 << 62))
    assert conditions.caught_up(["n2", "n3"])(replace(now, hosts={**now.hosts, "n1": odd})) == late


def test_caught_up_fails_for_a_member_that_does_not_serve() -> None:
    now = observed([Voter(), Voter(), Voter(alive=False)])
    assert conditions.caught_up(["n3"])(now) == "n3: etcd is failed (failed, exit-code)"
    assert conditions.caught_up(["n1"])(lost(now, "n1")) == "n1: timed out"


def test_caught_up_holds_only_within_the_allowed_lag() -> None:
    for applied in itertools.product((0, 10, 11), repeat=3):
        now = observed([Voter(applied=index) for index in applied])
        for number, index in enumerate(applied, 1):
            behind = max(applied) - index
            assert (conditions.caught_up([f"n{number}"], lag=10)(now) is None) == (behind <= 10)


@pytest.mark.parametrize("alive", [True, False])
@pytest.mark.parametrize("digest", ["new", "old"])
@pytest.mark.parametrize("applied", [100, 9000])
def test_restarted_needs_a_new_serving_and_caught_up_process(alive: bool, digest: str, applied: int) -> None:
    others = Voter(applied=applied)
    now = observed([Voter(alive=alive, digest=digest), others, others])
    holds = conditions.restarted("n1", outdated)(now) is None
    assert holds == (alive and digest == "new" and applied == 100)


def test_restarted_says_what_is_missing() -> None:
    old = observed([Voter(digest="old"), Voter(), Voter()])
    gate = conditions.restarted("n1", outdated)
    assert gate(old) == "n1: the old process has not exited yet"
    between = replace(old.hosts["n1"], unit=UnitState("inactive", "dead", result="success"), endpoint=None)
    said = "n1: the old process has exited, and the new one has not started yet (etcd is inactive)"
    assert gate(replace(old, hosts={**old.hosts, "n1": between})) == said
    failed = replace(between, unit=UnitState("failed", "failed", result="exit-code"))
    assert gate(replace(old, hosts={**old.hosts, "n1": failed})) == "n1: etcd is failed (failed, exit-code)"
    bare = replace(old.hosts["n1"], unit=UnitState("active", pid=7))
    assert gate(replace(old, hosts={**old.hosts, "n1": bare})) is not None
    assert gate(lost(old, "n1")) == "n1: timed out"


def leaf(name: str) -> tuple[bytes, str]:
    """Return a stand-in for a certificate in PEM, and its fingerprint."""
    pem = ssl.DER_cert_to_PEM_cert(name.encode()).encode()
    return pem, hashlib.sha256(name.encode()).hexdigest()


SERVER = leaf("server")
PEER = leaf("peer")
OTHER = leaf("other")
GOOD = Wire(Served(SERVER[0], True), Served(PEER[0], True), frozenset((2, 3)))
"""What n1 of three shows when all is well."""


def dialled(wire: Wire | None, *voters: Voter) -> ClusterState:
    """Return the state of three voters, or of these, with this result of new connections to n1."""
    now = observed(voters or [Voter()] * 3)
    return replace(now, hosts={**now.hosts, "n1": replace(now.hosts["n1"], wire=wire)})


def shown(wire: Wire | None) -> str | None:
    return conditions.shows("n1", SERVER[1], PEER[1])(dialled(wire))


def test_shows_holds_if_both_ports_serve_the_new_certificates() -> None:
    assert shown(GOOD) is None


def test_shows_fails_if_the_ports_were_not_checked() -> None:
    assert shown(None) == "n1: its ports were not checked"
    gate = conditions.shows("n1", SERVER[1], PEER[1])
    assert gate(lost(dialled(GOOD), "n1")) == "n1: timed out"


@pytest.mark.parametrize("port", ["client", "peer"])
@pytest.mark.parametrize(
    ("served", "reason"),
    [
        (
            Served(error="connection refused"),
            "cannot read the certificate on its {} port: connection refused",
        ),
        (Served(OTHER[0], True), "its {} port still serves a different certificate"),
        (Served(OTHER[0], False, "bad certificate"), "its {} port still serves a different certificate"),
    ],
)
def test_shows_names_the_port_with_a_missing_or_wrong_certificate(
    port: str, served: Served, reason: str
) -> None:
    wire = replace(GOOD, client=served) if port == "client" else replace(GOOD, peer=served)
    assert shown(wire) == f"n1: {reason.format(port)}"


def test_shows_fails_if_the_client_port_serves_the_peer_certificate() -> None:
    assert (
        shown(replace(GOOD, client=GOOD.peer)) == "n1: its client port still serves a different certificate"
    )


@pytest.mark.parametrize("port", ["client", "peer"])
def test_shows_fails_if_a_port_rejects_the_nodes_own_certificate(port: str) -> None:
    served = Served((SERVER if port == "client" else PEER)[0], False, "tls alert unknown ca")
    wire = replace(GOOD, client=served) if port == "client" else replace(GOOD, peer=served)
    assert shown(wire) == f"n1: its {port} port rejects this node's own certificate: tls alert unknown ca"


def test_shows_and_linked_fail_if_a_peer_link_is_missing() -> None:
    """It stays healthy while it has one link of two."""
    cut = replace(GOOD, links=frozenset((3,)))
    assert shown(cut) == "n1: it has no link to n2 (etcd_network_active_peers)"
    assert conditions.linked("n1")(dialled(cut)) == shown(cut)
    alone = replace(GOOD, links=frozenset())
    assert (
        conditions.linked("n1")(dialled(alone)) == "n1: it has no link to n2, n3 (etcd_network_active_peers)"
    )


def test_linked_ignores_links_to_members_that_are_down() -> None:
    cut = replace(GOOD, links=frozenset((2,)))
    assert conditions.linked("n1")(dialled(cut, Voter(), Voter(), Voter(alive=False))) is None


@pytest.mark.parametrize("wire", [None, replace(GOOD, links=None)])
def test_linked_holds_if_the_links_are_unknown(wire: Wire | None) -> None:
    """Metrics may be off, or on another port. A gate must not wait for data that never comes."""
    assert conditions.linked("n1")(dialled(wire)) is None
    assert conditions.linked("n9")(dialled(wire)) is None


def test_every_stops_at_the_first_closed_gate() -> None:
    now = observed([Voter()] * 3)
    asked = []

    def gate(reason: str | None) -> Gate:
        def ask(_: ClusterState) -> str | None:
            asked.append(reason)
            return reason

        return ask

    assert conditions.all_gates()(now) is None
    assert conditions.all_gates(gate(None), gate(None))(now) is None
    assert conditions.all_gates(gate(None), gate("first"), gate("second"))(now) == "first"
    assert asked == [None, None, None, "first"]
