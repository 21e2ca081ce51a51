"""The certificate that a port serves to a new connection, tested with real handshakes over a socket pair.

A *generation* is a cluster's whole set of certificates and keys. `probe_ports` presents the node's own certificates from
it, or none without a generation.
"""

import socket
import ssl
import threading
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cache

from etcdctl_remote.observed.certificates.tls import answer, contexts
from etcdctl_remote.observed.connectivity.wire import probe_ports
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.renewal import first_generation, renew_leaves
from etcdctl_remote.remote.host import Host, Tunnel
from etcdctl_remote.remote.tunnels import SshTunnel
from tests.simulation.fake_hosts import CannedHost, fake_session
from tests.unit.observed.certificates.certificate_states import CLUSTER


@cache
def generation() -> Generation:
    """Return certificates that are valid today, because both ends of a handshake check the real time."""
    now = datetime.now(UTC)
    return renew_leaves(first_generation(CLUSTER, now), CLUSTER, now)


@dataclass
class ServingHost(CannedHost):
    """A host whose member serves both ports with its own certificates."""

    max_version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3

    def dial(self, address: str, port: int, timeout: float) -> Tunnel:
        ours, theirs = (SshTunnel(end) for end in socket.socketpair())
        serve = contexts(generation(), ["n1"])["n1"].serve["client" if port == 2379 else "peer"]
        serve.maximum_version = self.max_version

        def member() -> None:
            answer(theirs, serve, timeout=5)
            theirs.close()

        threading.Thread(target=member, daemon=True).start()
        return ours


def as_host(canned: CannedHost) -> Host:
    """Wrap the fake in a session's `Host`, which `probe_ports` expects."""
    return fake_session(canned).fleet.hosts["n1"]


def stored_fingerprint(kind: Kind) -> str:
    return generation().leaf("n1", kind).fingerprint


def fingerprint(served: Served) -> str:
    return read_leaf(served.certificate).fingerprint


def with_mismatched_key() -> Generation:
    """Return a generation in which n1's client key belongs to another node's certificate."""
    stored = generation()
    slot = ("n1", Kind.CLIENT)
    pair = Credential(stored.client("n1").certificate_pem, stored.client("n2").key_pem)
    leaf = read_leaf(pair.certificate_pem, pair.key_pem)
    return replace(
        stored, credentials={**stored.credentials, slot: pair}, leaves={**stored.leaves, slot: leaf}
    )


def test_both_ports_show_their_certificate_and_accept_the_nodes() -> None:
    wire = probe_ports(CLUSTER, generation(), as_host(ServingHost("n1")))
    assert (fingerprint(wire.client), fingerprint(wire.peer)) == (
        stored_fingerprint(Kind.SERVER),
        stored_fingerprint(Kind.PEER),
    )
    assert wire.client.accepted
    assert wire.peer.accepted
    assert wire.client.error == wire.peer.error == ""


def test_server_certificates_are_seen_without_a_client_certificate() -> None:
    """TLS 1.3 sends the server's certificate first, so we see both it and the refusal."""
    wire = probe_ports(CLUSTER, generation=None, host=as_host(ServingHost("n1")))
    assert (fingerprint(wire.client), fingerprint(wire.peer)) == (
        stored_fingerprint(Kind.SERVER),
        stored_fingerprint(Kind.PEER),
    )
    assert not wire.client.accepted
    assert "alert" in wire.client.error


def test_mismatched_client_key_does_not_hide_the_server_certificate() -> None:
    wire = probe_ports(CLUSTER, with_mismatched_key(), as_host(ServingHost("n1")))
    assert fingerprint(wire.client) == stored_fingerprint(Kind.SERVER)
    assert (wire.client.accepted, wire.peer.accepted) == (False, True)


def test_tls_1_2_shows_no_certificate_without_a_client_certificate() -> None:
    """In TLS 1.2, the handshake does not complete until the server has accepted our certificate."""
    wire = probe_ports(
        CLUSTER, generation=None, host=as_host(ServingHost("n1", max_version=ssl.TLSVersion.TLSv1_2))
    )
    assert wire.client.certificate == b""
    assert wire.client.error

    wire = probe_ports(CLUSTER, generation(), as_host(ServingHost("n1", max_version=ssl.TLSVersion.TLSv1_2)))
    assert wire.client.accepted
