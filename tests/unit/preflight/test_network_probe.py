"""Which connections the probe tries, which source address each peer sees, and what the outcome means."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from ipaddress import ip_address

import pytest

from etcdctl_remote.desired.inventory.model import ListenSpec
from etcdctl_remote.errors import Failed
from etcdctl_remote.observed.connectivity.bash_dial import combine_results
from etcdctl_remote.observed.connectivity.connections import Connection, Trial, among, split
from etcdctl_remote.observed.connectivity.sockets import End, Socket, Source, as_address
from etcdctl_remote.observed.host.findings import Finding, Grade
from etcdctl_remote.pki.profiles import Address, Kind
from etcdctl_remote.preflight.facts import Facts
from etcdctl_remote.preflight.network_checks import blocked_findings, network_findings
from etcdctl_remote.preflight.network_probe import Probe, probe
from etcdctl_remote.preflight.source_addresses import sources
from etcdctl_remote.remote.fleet import Fleet

from .host_facts import certificates, cluster, fresh_facts

FACTS = {name: fresh_facts(name) for name in ("n1", "n2", "n3")}
ALL = list(among(cluster(), FACTS))


def end(address: str, port: int) -> End:
    return End(ip_address(address), port)


def findings(trials: Sequence[Trial], **more: object) -> list[Finding]:
    """Judge a probe in which all connections succeeded, except the given ones."""
    tried = {trial.conn: trial for trial in trials}
    probe = Probe(tuple(tried.get(way, Trial(way, "tls")) for way in ALL))
    return network_findings(cluster(), certificates(), FACTS, replace(probe, **more))  # type: ignore[arg-type]


def way(source: str, target: str, kind: str) -> Connection:
    return next(w for w in ALL if (w.source, w.target, w.kind) == (source, target, kind))


def test_probe_covers_every_pair_on_both_ports_and_each_node_itself() -> None:
    assert len(ALL) == len(set(ALL)) == 15
    assert {(w.source, w.kind) for w in ALL if w.source == w.target} == {(n, "client") for n in FACTS}


def test_peers_use_the_advertised_address_and_the_node_its_bind_address() -> None:
    """Behind NAT, a node need not reach its own public address."""
    one, two, three = cluster().nodes
    wish = replace(cluster(), nodes=(one, replace(two, advertise="192.0.2.2"), three))
    dialled = {(w.source, w.host) for w in among(wish, FACTS) if w.target == "n2"}
    assert dialled == {("n1", "192.0.2.2"), ("n3", "192.0.2.2"), ("n2", "10.226.82.12")}


def test_a_node_without_ssh_is_left_out() -> None:
    assert {(w.source, w.target) for w in among(cluster(), ["n1", "n3"])} == {
        ("n1", "n1"),
        ("n1", "n3"),
        ("n3", "n3"),
        ("n3", "n1"),
    }


def test_large_cluster_probes_each_node_over_tls_from_two_peers() -> None:
    for count, by_tls in ((9, 9 * 8 * 2 + 9), (10, 10 * 2 * 2 + 10)):
        nodes = cluster(count).nodes
        todo = list(among(cluster(count), [node.name for node in nodes]))
        near, far = split(todo, [node.name for node in nodes])
        assert len(near) == by_tls
        assert {*near, *far} == {*todo}
        assert len(near) + len(far) == len(todo) == count * (count - 1) * 2 + count
        dialled = Counter((way.target, way.kind) for way in near if way.source != way.target)
        assert set(dialled.values()) == {min(count - 1, 2) if count > 9 else 8}


def test_connection_tried_without_tls_is_not_reported_as_tls() -> None:
    found = findings([Trial(way("n1", "n3", kind), "connected") for kind in ("client", "peer")])
    assert [f.message for f in found if f.node == "n1"] == ["reaches both ports of n2 n3, n2 over TLS"]
    assert {f.result for f in found} == {Grade.PASS}
    one, *_ = network_findings(
        cluster(), certificates(), FACTS, Probe(trials=(Trial(way("n1", "n3", "peer"), "connected"),))
    )
    assert one.message == "reaches both ports of n3"


def addresses(one: Connection) -> list[Address]:
    found = as_address(one.host)
    return [found] if found else []


def tables(seen_as: str) -> dict[str, tuple[Socket, ...]]:
    """n1 and n3 have dialled n2's peer port; n2 sees n1 under the address given."""
    target = end("10.226.82.12", 2380)
    here = end("10.226.82.11", 5001)
    there = end("10.226.82.13", 5002)
    return {
        "n1": (Socket(here, target, "01", 1),),
        "n3": (Socket(there, target, "01", 1),),
        "n2": (
            Socket(target, replace(here, address=ip_address(seen_as)), "01", 1),
            Socket(target, there, "01", 2),
        ),
    }


def test_source_address_is_derived_from_both_socket_tables() -> None:
    opened = [way("n1", "n2", "peer"), way("n3", "n2", "peer")]
    plain = sources(2380, opened, tables("10.226.82.11"), addresses)
    assert {pair: {str(a) for a in source.addresses} for pair, source in plain.items()} == {
        ("n1", "n2"): {"10.226.82.11"},
        ("n3", "n2"): {"10.226.82.13"},
    }
    behind_nat = sources(2380, opened, tables("192.0.2.7"), addresses)
    assert behind_nat["n1", "n2"] == Source(frozenset({ip_address("192.0.2.7")}))
    assert behind_nat["n3", "n2"] == plain["n3", "n2"]


def test_connection_of_a_running_member_is_not_taken_for_another_nodes() -> None:
    """Only n1's probe is connected, but n3's etcd has a connection to n2 as well."""
    misrouted = tables("10.226.82.11")
    misrouted["n2"] = misrouted["n2"][1:]
    assert sources(2380, [way("n1", "n2", "peer")], misrouted, addresses) == {}


def test_working_network_gives_one_passing_finding_per_node() -> None:
    seen = {("n1", "n2"): Source(frozenset({ip_address("10.226.82.11")}))}
    found = findings([], sources=seen)
    assert [f.result for f in found] == [Grade.PASS] * 3
    assert found[0].message == "reaches both ports of n2 n3 over TLS, seen as 10.226.82.11"


def test_blocked_port_is_one_finding_that_lists_all_sources() -> None:
    lost = [Trial(way(one, "n2", "peer"), "lost", "no response in 2 s") for one in ("n1", "n3")]
    (bad,) = [f for f in findings(lost) if f.result is Grade.FAIL]
    assert bad.node == "n2"
    assert "port 2380 of n2 (10.226.82.12)" in bad.message
    assert "n1 (10.226.82.11), n3 (10.226.82.13)" in bad.message
    assert "drops" in bad.message


def test_source_address_missing_from_the_certificate_fails_with_the_fix() -> None:
    """etcd would reject the connection. The message has the inventory line that fixes it."""
    seen = {("n1", "n2"): Source(frozenset({ip_address("192.0.2.7")}))}
    (bad,) = [f for f in findings([], sources=seen) if f.result is Grade.FAIL]
    assert bad.node == "n1"
    assert "n2 sees n1 as 192.0.2.7" in bad.message
    assert "(10.226.82.11, n1)" in bad.message
    assert "nodes.n1.names: [192.0.2.7]" in bad.message


def test_certificate_name_that_resolves_to_the_source_address_passes() -> None:
    """etcd resolves DNS names on the accepting host, and so do we."""
    seen = {("n1", "n2"): Source(frozenset({ip_address("192.0.2.7")}))}
    resolved = {"n2": frozenset({ip_address("192.0.2.7")})}
    assert {f.result for f in findings([], sources=seen, resolved=resolved)} == {Grade.PASS}


def test_unknown_source_passes_when_san_verification_is_skipped() -> None:
    """`peer-skip-client-san-verification` switches the rule off where it is set."""
    lax = tuple(replace(n, settings={"peer-skip-client-san-verification": "true"}) for n in cluster().nodes)
    probe = Probe(
        tuple(Trial(w, "tls") for w in ALL), {("n1", "n2"): Source(frozenset({ip_address("192.0.2.7")}))}
    )
    found = network_findings(replace(cluster(), nodes=lax), certificates(), FACTS, probe)
    assert {f.result for f in found} == {Grade.PASS}


def test_uncertain_source_address_only_warns() -> None:
    seen = {
        ("n1", "n2"): Source(frozenset({ip_address("192.0.2.7"), ip_address("192.0.2.8")}), certain=False)
    }
    found = [f for f in findings([], sources=seen) if f.node == "n1"]
    assert {f.result for f in found} == {Grade.WARN}


def test_port_that_cannot_be_probed_only_warns() -> None:
    trials = [
        Trial(way("n1", "n2", "peer"), "tcp"),
        Trial(way("n3", "n2", "peer"), "unknown", "sshd forbids forwarding"),
        Trial(way("n2", "n3", "client"), "waiting", "no answer"),
    ]
    found = findings(trials, unprobed={("n3", "peer"): "the port is in use"})
    assert {f.result for f in found} == {Grade.WARN}
    assert any("port 2380 cannot be tested: the port is in use" in f.message for f in found)
    gone = network_findings(cluster(), certificates(), {"n1": fresh_facts()}, Probe())
    assert [(f.node, f.result) for f in gone] == [("n2", Grade.WARN), ("n3", Grade.WARN)]


def test_tls_failure_names_source_target_and_address() -> None:
    trial = Trial(way("n1", "n2", "client"), "certificate", "unable to get local issuer certificate")
    (bad,) = [f for f in findings([trial]) if f.result is Grade.FAIL]
    assert "n1 → n2 (10.226.82.12 port 2379): TLS failed: unable to get local issuer" in bad.message


def test_members_may_reject_only_the_placeholder_of_a_new_node():
    planned = replace(certificates(), pending={("n1", Kind.PEER): None})
    trials = (
        Trial(way("n1", "n2", "peer"), "certificate", "TLSV1_ALERT_UNKNOWN_CA"),
        Trial(way("n1", "n3", "peer"), "certificate", "unable to get local issuer certificate"),
        Trial(way("n2", "n3", "peer"), "certificate", "TLSV1_ALERT_UNKNOWN_CA"),
    )
    found = network_findings(cluster(), planned, {}, Probe(trials=trials))
    assert [f.message[:7] for f in found if f.result is Grade.FAIL] == ["n1 → n3", "n2 → n3"]


def test_bash_connect_result_overrides_the_ssh_error() -> None:
    """SSH says only that it failed; bash on the node says why, or that it works by hand."""
    failed = Trial(ALL[0], "refused", "Connect failed")
    assert combine_results(failed, "No route to host") == Trial(ALL[0], "refused", "No route to host")
    assert combine_results(failed, "").outcome == "lost"
    assert combine_results(failed, "open").outcome == "tcp"
    assert combine_results(failed, None) is failed
    assert combine_results(failed, "bash: not found") is failed


def test_single_node_probes_only_its_own_client_port() -> None:
    facts: dict[str, Facts] = {"n1": fresh_facts()}
    alone = cluster(1)
    found = network_findings(
        alone, certificates(), facts, Probe(tuple(Trial(w, "tls") for w in among(alone, facts)))
    )
    assert [f.message for f in found] == ["reaches its own client port over TLS"]


class Broken:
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
    wish = cluster(2)
    facts = {name: fresh_facts(name) for name in ("n1", "n2")}
    fleet = Fleet({name: Broken(name) for name in facts})  # type: ignore[misc]
    seen = probe(wish, certificates(), fleet, facts)
    assert set(seen.unprobed) == {(name, kind) for name in facts for kind in ("client", "peer")}
    found = network_findings(wish, certificates(), facts, seen)
    assert {(f.node, f.result) for f in found} == {("n1", Grade.WARN), ("n2", Grade.WARN)}
    assert "cannot be tested: OSError: [Errno 98] Address already in use" in found[0].message


def test_unreadable_socket_table_gives_a_warning() -> None:
    unread = [f for f in findings([], unread={"n2": "the table is gone"}) if f.result is Grade.WARN]
    assert [f.node for f in unread] == ["n2"]
    assert "cannot be checked: the table is gone" in unread[0].message


def refused_at(advertise, **changes):
    """Judge the refused connections to n2, whose host has a second address."""
    one, two, three = cluster().nodes
    wish = replace(cluster(), nodes=(one, replace(two, advertise=advertise), three), **changes)
    facts = {name: replace(each, names={"n2.example": ("192.0.2.2",)}) for name, each in FACTS.items()}
    facts["n2"] = replace(facts["n2"], addresses=(*facts["n2"].addresses, ("eth1", "192.0.2.2/24")))
    trials = [Trial(w, "refused", "Connection refused") for w in among(wish, facts) if w.host == advertise]
    return list(blocked_findings(wish, facts, trials))


@pytest.mark.parametrize("advertise", ["192.0.2.2", "n2.example"])
def test_advertising_the_hosts_other_address_is_said_once_and_blames_no_firewall(advertise):
    (one,) = refused_at(advertise)
    assert (one.node, one.result) == ("n2", Grade.FAIL)
    assert one.message.startswith(f"nodes.n2.advertise is {advertise}")
    assert "listens on 10.226.82.12 (nodes.n2.address): set nodes.n2.address to 192.0.2.2" in one.message
    assert "firewall" not in one.message


def test_advertise_is_not_blamed_behind_nat_or_where_etcd_listens_everywhere():
    everywhere = ListenSpec(client=("0.0.0.0",), peer=("0.0.0.0",))  # noqa: S104
    for found in (refused_at("192.0.2.99"), refused_at("192.0.2.2", listen=everywhere)):
        assert {one.check for one in found} == {"network"}
