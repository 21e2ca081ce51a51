"""Which connections the probe tries, which source address each peer sees, and what the outcome means.

The probe connects from each node to the others before etcd does. The nodes n1 to n3 are at 10.226.82.11 to .13.
A `Trial` is one connection with its outcome: `tls` if the handshake succeeded, `connected` if only TCP was to be tested,
`lost` if nothing answered, `certificate` if the handshake failed. The *source address* is the address from which the target
sees a peer connect. etcd rejects a peer whose certificate lacks it.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from ipaddress import ip_address

import pytest

from etcdctl_remote.desired.inventory.model import ListenSpec
from etcdctl_remote.engine.preflight.facts import Facts
from etcdctl_remote.engine.preflight.network_checks import blocked_findings, network_findings
from etcdctl_remote.engine.preflight.network_probe import Probe, probe
from etcdctl_remote.engine.preflight.source_addresses import sources
from etcdctl_remote.errors import Failed
from etcdctl_remote.observed.connectivity.bash_dial import combine_results
from etcdctl_remote.observed.connectivity.connections import Connection, Trial, among, split
from etcdctl_remote.observed.connectivity.sockets import End, Socket, Source, as_address
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.pki.profiles import Address, Kind
from etcdctl_remote.remote.fleet import Fleet

from .host_facts import certificates, cluster, fresh_facts

FACTS = {name: fresh_facts(name) for name in ("n1", "n2", "n3")}
CONNECTIONS = list(among(cluster(), FACTS))
ESTABLISHED = "01"  # as in /proc/net/tcp


def end(address: str, port: int) -> End:
    return End(ip_address(address), port)


def judge_probe(trials: Sequence[Trial], **probe_fields: object) -> list[CheckResult]:
    """Judge a probe in which all connections succeeded, except the given ones."""
    by_connection = {trial.conn: trial for trial in trials}
    probe = Probe(tuple(by_connection.get(conn, Trial(conn, "tls")) for conn in CONNECTIONS))
    return network_findings(cluster(), certificates(), FACTS, replace(probe, **probe_fields))  # type: ignore[arg-type]


def connection(source: str, target: str, kind: str) -> Connection:
    return next(
        conn for conn in CONNECTIONS if (conn.source, conn.target, conn.kind) == (source, target, kind)
    )


def test_probe_covers_every_pair_on_both_ports_and_each_node_itself() -> None:
    # 6 ordered pairs on 2 ports, and each node's own client port.
    assert len(CONNECTIONS) == len(set(CONNECTIONS)) == 15
    assert {(conn.source, conn.kind) for conn in CONNECTIONS if conn.source == conn.target} == {
        (n, "client") for n in FACTS
    }


def test_peers_use_the_advertised_address_and_the_node_its_bind_address() -> None:
    """Behind NAT, a node need not reach its own public address."""
    n1, n2, n3 = cluster().nodes
    spec = replace(cluster(), nodes=(n1, replace(n2, advertise="192.0.2.2"), n3))
    dialled = {(conn.source, conn.host) for conn in among(spec, FACTS) if conn.target == "n2"}
    assert dialled == {("n1", "192.0.2.2"), ("n3", "192.0.2.2"), ("n2", "10.226.82.12")}


def test_a_node_without_ssh_is_left_out() -> None:
    assert {(conn.source, conn.target) for conn in among(cluster(), ["n1", "n3"])} == {
        ("n1", "n1"),
        ("n1", "n3"),
        ("n3", "n3"),
        ("n3", "n1"),
    }


def test_large_cluster_probes_each_node_over_tls_from_two_peers() -> None:
    # Up to nine nodes, each is probed by all 8 others on 2 ports, and by itself. With ten, 2 others do that.
    for count, tls_peers in ((9, 8), (10, 2)):
        nodes = cluster(count).nodes
        todo = list(among(cluster(count), [node.name for node in nodes]))
        with_tls, without_tls = split(todo, [node.name for node in nodes])
        assert len(with_tls) == count * tls_peers * 2 + count
        assert {*with_tls, *without_tls} == {*todo}
        assert len(with_tls) + len(without_tls) == len(todo) == count * (count - 1) * 2 + count
        dialled = Counter((conn.target, conn.kind) for conn in with_tls if conn.source != conn.target)
        assert set(dialled.values()) == {tls_peers}


def test_connection_tried_without_tls_is_not_reported_as_tls() -> None:
    findings = judge_probe([Trial(connection("n1", "n3", kind), "connected") for kind in ("client", "peer")])
    assert [f.message for f in findings if f.node == "n1"] == ["reaches both ports of n2 n3, n2 over TLS"]
    assert {f.result for f in findings} == {Grade.PASS}

    finding, *_ = network_findings(
        cluster(), certificates(), FACTS, Probe(trials=(Trial(connection("n1", "n3", "peer"), "connected"),))
    )
    assert finding.message == "reaches both ports of n3"


def addresses(conn: Connection) -> list[Address]:
    """Resolve the target of a connection. Only IP addresses resolve here."""
    address = as_address(conn.host)
    return [address] if address else []


def socket_tables(seen_as: str) -> dict[str, tuple[Socket, ...]]:
    """n1 and n3 have dialled n2's peer port; n2 sees n1 as `seen_as`."""
    target = end("10.226.82.12", 2380)
    from_n1 = end("10.226.82.11", 5001)
    from_n3 = end("10.226.82.13", 5002)
    return {
        "n1": (Socket(local=from_n1, remote=target, state=ESTABLISHED, inode=1),),
        "n3": (Socket(local=from_n3, remote=target, state=ESTABLISHED, inode=1),),
        "n2": (
            Socket(
                local=target, remote=replace(from_n1, address=ip_address(seen_as)), state=ESTABLISHED, inode=1
            ),
            Socket(local=target, remote=from_n3, state=ESTABLISHED, inode=2),
        ),
    }


def test_source_address_is_derived_from_both_socket_tables() -> None:
    opened = [connection("n1", "n2", "peer"), connection("n3", "n2", "peer")]
    plain = sources(2380, opened, socket_tables("10.226.82.11"), addresses)
    assert {pair: {str(a) for a in source.addresses} for pair, source in plain.items()} == {
        ("n1", "n2"): {"10.226.82.11"},
        ("n3", "n2"): {"10.226.82.13"},
    }
    behind_nat = sources(2380, opened, socket_tables("192.0.2.7"), addresses)
    assert behind_nat["n1", "n2"] == Source(frozenset({ip_address("192.0.2.7")}))
    assert behind_nat["n3", "n2"] == plain["n3", "n2"]


def test_connection_of_a_running_member_is_not_taken_for_another_nodes() -> None:
    """Only n1's probe is connected, but n3's etcd has a connection to n2 as well."""
    misrouted = socket_tables("10.226.82.11")
    misrouted["n2"] = misrouted["n2"][1:]  # n2 sees only the connection from n3
    assert sources(2380, [connection("n1", "n2", "peer")], misrouted, addresses) == {}


def test_working_network_gives_one_passing_finding_per_node() -> None:
    seen_as = {("n1", "n2"): Source(frozenset({ip_address("10.226.82.11")}))}
    findings = judge_probe([], sources=seen_as)
    assert [f.result for f in findings] == [Grade.PASS] * 3
    assert findings[0].message == "reaches both ports of n2 n3 over TLS, seen as 10.226.82.11"


def test_blocked_port_is_one_finding_that_lists_all_sources() -> None:
    lost = [Trial(connection(source, "n2", "peer"), "lost", "no response in 2 s") for source in ("n1", "n3")]
    (failure,) = [f for f in judge_probe(lost) if f.result is Grade.FAIL]
    assert failure.node == "n2"
    assert "port 2380 of n2 (10.226.82.12)" in failure.message
    assert "n1 (10.226.82.11), n3 (10.226.82.13)" in failure.message
    assert "drops" in failure.message


def test_source_address_missing_from_the_certificate_fails_with_the_fix() -> None:
    """etcd would reject the connection. The message has the inventory line that fixes it."""
    seen_as = {("n1", "n2"): Source(frozenset({ip_address("192.0.2.7")}))}
    (failure,) = [f for f in judge_probe([], sources=seen_as) if f.result is Grade.FAIL]
    assert failure.node == "n1"
    assert "n2 sees n1 as 192.0.2.7" in failure.message
    assert "(10.226.82.11, n1)" in failure.message
    assert "nodes.n1.names: [192.0.2.7]" in failure.message


def test_certificate_name_that_resolves_to_the_source_address_passes() -> None:
    """etcd resolves DNS names on the accepting host, and so do we."""
    seen_as = {("n1", "n2"): Source(frozenset({ip_address("192.0.2.7")}))}
    resolved = {"n2": frozenset({ip_address("192.0.2.7")})}
    assert {f.result for f in judge_probe([], sources=seen_as, resolved=resolved)} == {Grade.PASS}


def test_unknown_source_passes_when_san_verification_is_skipped() -> None:
    """`peer-skip-client-san-verification` switches the rule off where it is set."""
    lax = tuple(replace(n, settings={"peer-skip-client-san-verification": "true"}) for n in cluster().nodes)
    probe = Probe(
        tuple(Trial(conn, "tls") for conn in CONNECTIONS),
        {("n1", "n2"): Source(frozenset({ip_address("192.0.2.7")}))},
    )
    findings = network_findings(replace(cluster(), nodes=lax), certificates(), FACTS, probe)
    assert {f.result for f in findings} == {Grade.PASS}


def test_uncertain_source_address_only_warns() -> None:
    seen_as = {
        ("n1", "n2"): Source(frozenset({ip_address("192.0.2.7"), ip_address("192.0.2.8")}), certain=False)
    }
    findings = [f for f in judge_probe([], sources=seen_as) if f.node == "n1"]
    assert {f.result for f in findings} == {Grade.WARN}


def test_port_that_cannot_be_probed_only_warns() -> None:
    trials = [
        # `tcp`: TLS could not be tried. `waiting`: etcd holds the port, but does not answer yet.
        Trial(connection("n1", "n2", "peer"), "tcp"),
        Trial(connection("n3", "n2", "peer"), "unknown", "sshd forbids forwarding"),
        Trial(connection("n2", "n3", "client"), "waiting", "no answer"),
    ]
    findings = judge_probe(trials, unprobed={("n3", "peer"): "the port is in use"})
    assert {f.result for f in findings} == {Grade.WARN}
    assert any("port 2380 cannot be tested: the port is in use" in f.message for f in findings)

    # Hosts without facts cannot be probed either.
    gone = network_findings(cluster(), certificates(), {"n1": fresh_facts()}, Probe())
    assert [(f.node, f.result) for f in gone] == [("n2", Grade.WARN), ("n3", Grade.WARN)]


def test_tls_failure_names_source_target_and_address() -> None:
    trial = Trial(connection("n1", "n2", "client"), "certificate", "unable to get local issuer certificate")
    (failure,) = [f for f in judge_probe([trial]) if f.result is Grade.FAIL]
    assert "n1 → n2 (10.226.82.12 port 2379): TLS failed: unable to get local issuer" in failure.message


def test_members_may_reject_only_the_placeholder_of_a_new_node():
    # n1's peer certificate is not signed yet, so the probe uses a placeholder. The alert UNKNOWN_CA means that the
    # target rejects the source, which is excused only for n1. n1 → n3 fails because n1 rejects n3's certificate.
    planned = replace(certificates(), pending_requests={("n1", Kind.PEER): None})
    trials = (
        Trial(connection("n1", "n2", "peer"), "certificate", "TLSV1_ALERT_UNKNOWN_CA"),
        Trial(connection("n1", "n3", "peer"), "certificate", "unable to get local issuer certificate"),
        Trial(connection("n2", "n3", "peer"), "certificate", "TLSV1_ALERT_UNKNOWN_CA"),
    )
    findings = network_findings(cluster(), planned, {}, Probe(trials=trials))
    assert [f.message[:7] for f in findings if f.result is Grade.FAIL] == ["n1 → n3", "n2 → n3"]


def test_bash_connect_result_overrides_the_ssh_error() -> None:
    """SSH says only that the connection failed. bash on the node gives the reason, or connects after all."""
    failed = Trial(CONNECTIONS[0], "refused", "Connect failed")
    assert combine_results(failed, "No route to host") == Trial(CONNECTIONS[0], "refused", "No route to host")
    assert combine_results(failed, "").outcome == "lost"  # bash timed out
    assert combine_results(failed, "open").outcome == "tcp"
    assert combine_results(failed, None) is failed
    assert combine_results(failed, "bash: not found") is failed


def test_single_node_probes_only_its_own_client_port() -> None:
    facts: dict[str, Facts] = {"n1": fresh_facts()}
    alone = cluster(1)
    findings = network_findings(
        alone, certificates(), facts, Probe(tuple(Trial(conn, "tls") for conn in among(alone, facts)))
    )
    assert [f.message for f in findings] == ["reaches its own client port over TLS"]


class BrokenHost:
    """A host on which listening, connecting and reading each fail with a different error."""

    def __init__(self, name: str) -> None:
        self.name = name

    def listen_back(self) -> None:
        raise OSError(98, "Address already in use")

    def dial(self, *_: object) -> None:
        raise ConnectionResetError(104, "reset")

    def run(self, *_: object, **__: object) -> None:
        raise Failed("the table is gone")


def test_a_host_that_fails_to_listen_has_a_finding() -> None:
    spec = cluster(2)
    facts = {name: fresh_facts(name) for name in ("n1", "n2")}
    fleet = Fleet({name: BrokenHost(name) for name in facts})  # type: ignore[misc]
    outcome = probe(spec, certificates(), fleet, facts)
    assert set(outcome.unprobed) == {(name, kind) for name in facts for kind in ("client", "peer")}
    findings = network_findings(spec, certificates(), facts, outcome)
    assert {(f.node, f.result) for f in findings} == {("n1", Grade.WARN), ("n2", Grade.WARN)}
    assert "cannot be tested: OSError: [Errno 98] Address already in use" in findings[0].message


def test_unreadable_socket_table_gives_a_warning() -> None:
    unread = [f for f in judge_probe([], table_errors={"n2": "the table is gone"}) if f.result is Grade.WARN]
    assert [f.node for f in unread] == ["n2"]
    assert "cannot be checked: the table is gone" in unread[0].message


def refused_at(advertise, **changes):
    """Judge the refused connections to the address that n2 advertises. `changes` are made to the inventory.

    n2's host has the second address 192.0.2.2, to which n2.example resolves. It does not have 192.0.2.99.
    """
    n1, n2, n3 = cluster().nodes
    spec = replace(cluster(), nodes=(n1, replace(n2, advertise=advertise), n3), **changes)
    facts = {name: replace(each, names={"n2.example": ("192.0.2.2",)}) for name, each in FACTS.items()}
    facts["n2"] = replace(facts["n2"], addresses=(*facts["n2"].addresses, ("eth1", "192.0.2.2/24")))
    trials = [
        Trial(conn, "refused", "Connection refused") for conn in among(spec, facts) if conn.host == advertise
    ]
    return list(blocked_findings(spec, facts, trials))


@pytest.mark.parametrize("advertise", ["192.0.2.2", "n2.example"])
def test_advertising_the_hosts_other_address_is_said_once_and_blames_no_firewall(advertise):
    (finding,) = refused_at(advertise)
    assert (finding.node, finding.result) == ("n2", Grade.FAIL)
    assert finding.message.startswith(f"nodes.n2.advertise is {advertise}")
    assert "listens on 10.226.82.12 (nodes.n2.address): set nodes.n2.address to 192.0.2.2" in finding.message
    assert "firewall" not in finding.message


def test_advertise_is_not_blamed_behind_nat_or_where_etcd_listens_everywhere():
    everywhere = ListenSpec(client=("0.0.0.0",), peer=("0.0.0.0",))  # noqa: S104
    for findings in (refused_at("192.0.2.99"), refused_at("192.0.2.2", listen=everywhere)):
        assert {finding.check for finding in findings} == {"network"}
