"""Handshakes over a tunnel, with real certificates on both ends.

`contexts` builds TLS contexts from a store of certificates. For the port "client" or "peer", a node has one to `serve`
it and one to `dial` it. `connect_tls(server, client, address)` connects the two, and the client expects a certificate
for that address.
"""

import os
import socket
import ssl
import threading
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes

from etcdctl_remote.etcd.api.stream import Stream
from etcdctl_remote.observed.certificates.tls import answer, contexts
from etcdctl_remote.observed.connectivity.attempt import PortRequest, Reach, exchange
from etcdctl_remote.pki import chain
from etcdctl_remote.pki.authority import load_key
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.renewal import renew_leaves
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.tunnels import SshTunnel
from tests.reporting import NOT_APPLICABLE
from tests.unit.engine.preflight.host_facts import NOW, certificates, cluster
from tests.unit.observed.certificates.tls_servers import connect_tls

N1_ADDRESS = "10.226.82.11"
N2_ADDRESS = "10.226.82.12"
ROLES = contexts(certificates(), ["n1", "n2"])  # each node's TLS contexts, to `serve` and to `dial`


@pytest.mark.parametrize("kind", ["client", "peer"])
def test_the_right_certificates_shake_hands(kind: str) -> None:
    server = ROLES["n1"].serve[kind]
    before = server.session_stats()["accept_good"]
    connect_tls(server, ROLES["n2"].dial[kind], N1_ADDRESS)
    assert server.session_stats()["accept_good"] == before + 1


def test_probe_server_answers_a_write_with_503() -> None:
    """`answer` is the stand-in for etcd on a port under test. A real client must not think that it has stored a write."""
    ours, theirs = (SshTunnel(end) for end in socket.socketpair())
    serve = (theirs, ROLES["n1"].serve["client"], 5)
    threading.Thread(target=answer, args=serve, daemon=True).start()
    stream = Stream(ours, ROLES["n2"].dial["client"], N1_ADDRESS, timeout=5)
    stream.handshake()
    stream.send(b"POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Length: 2\r\n\r\n{}")
    assert stream.receive().startswith(b"HTTP/1.1 503 ")


def test_server_certificate_for_another_address_is_rejected() -> None:
    with pytest.raises(ssl.SSLCertVerificationError, match="IP address mismatch"):
        connect_tls(ROLES["n1"].serve["peer"], ROLES["n2"].dial["peer"], N2_ADDRESS)


def test_the_client_certificate_does_not_open_the_peer_port() -> None:
    """The CAs are separate, so that a client of the database cannot speak Raft."""
    with pytest.raises((ssl.SSLError, ConnectionError)):
        connect_tls(ROLES["n1"].serve["peer"], ROLES["n2"].dial["client"], N1_ADDRESS)


def test_another_clusters_client_is_rejected() -> None:
    """In TLS 1.3, the client learns of the rejection only after its own handshake is done."""
    other = Store(Path("/elsewhere")).prepare(cluster(), NOW)
    # A client with another cluster's certificate. It does not check the server, so only the server can reject.
    loose = contexts(other, ["n2"])["n2"].dial["peer"]
    loose.check_hostname = False
    loose.verify_mode = ssl.CERT_NONE
    with pytest.raises((ssl.SSLError, ConnectionError)):
        connect_tls(ROLES["n1"].serve["peer"], loose, N1_ADDRESS)


def with_subject_of_ca(stored, slot, signer):
    """Reissue a leaf with its CA's subject. As Go does in that case, leave out the authority key identifier.

    `slot` is the leaf's node and kind. The result looks self-signed, because its subject and issuer are equal.
    """
    old = stored.leaves[slot].certificate
    name = stored.authorities.client.parsed.subject
    names = old.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    dates = old.not_valid_before_utc, old.not_valid_after_utc
    builder = x509.CertificateBuilder(name, name, old.public_key(), 1, *dates)  # 1: the serial number
    builder = builder.add_extension(names, critical=False)
    pem = chain.pem([builder.sign(load_key(signer.key), hashes.SHA256())])
    own = replace(stored.credentials[slot], certificate_pem=pem)
    return replace(
        stored, credentials={**stored.credentials, slot: own}, leaves={**stored.leaves, slot: read_leaf(pem)}
    )


def test_a_certificate_with_the_subject_of_its_ca_is_accepted_for_its_own_address():
    stored = certificates()
    stored = with_subject_of_ca(stored, ("n1", Kind.SERVER), stored.authorities.client)
    roles = contexts(stored, ["n1", "n2"])
    # A node with renewed certificates must accept that server certificate too.
    planned = contexts(renew_leaves(stored, cluster(), NOW, Due(force=True)), ["n2"])
    for dialling in (roles["n2"], planned["n2"]):
        connect_tls(roles["n1"].serve["client"], dialling.dial["client"], N1_ADDRESS)
    connect_tls(roles["n2"].serve["client"], roles["n1"].dial["client"], N2_ADDRESS)
    with pytest.raises(ssl.SSLCertVerificationError, match="IP address mismatch"):
        connect_tls(roles["n1"].serve["client"], roles["n2"].dial["client"], N2_ADDRESS)


def test_a_certificate_with_the_subject_of_a_ca_that_did_not_sign_it_is_rejected():
    stored = certificates()
    roles = contexts(with_subject_of_ca(stored, ("n1", Kind.SERVER), stored.authorities.peer), ["n1", "n2"])
    with pytest.raises(ssl.SSLCertVerificationError):
        connect_tls(roles["n1"].serve["client"], roles["n2"].dial["client"], N1_ADDRESS)


def test_a_server_that_says_nothing_is_a_timeout() -> None:
    """A live etcd that waits for its quorum takes connections and does not answer."""
    ours, _theirs = (SshTunnel(end) for end in socket.socketpair())
    request = PortRequest(ROLES["n1"].dial["client"], seconds=0.1)
    assert exchange(ours, N1_ADDRESS, request).outcome is Reach.SILENT


def test_closed_connection_fails_the_handshake() -> None:
    ours, theirs = (SshTunnel(end) for end in socket.socketpair())
    theirs.close()
    stream = Stream(ours, ROLES["n1"].dial["client"], N1_ADDRESS, timeout=1)
    with pytest.raises((ssl.SSLError, OSError)):
        stream.handshake()


@pytest.mark.parametrize("memory", [True, False])
def test_no_key_files_are_left_on_disk(memory: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if memory and not hasattr(os, "memfd_create"):
        pytest.skip(f"{NOT_APPLICABLE}: this build of Python has no files in memory")
    # With files in memory, the temporary folder does not even exist, so any use of it would fail.
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "none" if memory else tmp_path))
    if not memory:
        monkeypatch.delattr("os.memfd_create", raising=False)
    contexts(certificates(), ["n3"])
    assert list(tmp_path.iterdir()) == []
