"""Real TLS handshakes with the store's certificates, with OpenSSL at both ends.

A *generation* is one set of certificates. In it, each node has three: `SERVER` for the client port, `PEER` for the peer
port, and `CLIENT` for its etcdctl, which `generation.client(node)` also returns.
"""

import ssl
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PkiSpec, Version
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.renewal import first_generation, renew_leaves

from . import handshakes


def _new_generation(pki: PkiSpec | None = None) -> Generation:
    nodes = (
        NodeSpec("n1", "n1", address="10.0.0.1", names=("n1.example",)),
        NodeSpec("n2", "n2", address="fd00::2"),
    )
    cluster = ClusterSpec("demo", Version(3, 6, 14), nodes, Path("inventory.yaml"), pki=pki or PkiSpec())
    now = datetime.now(UTC)
    return renew_leaves(first_generation(cluster, now), cluster, now)


@pytest.fixture(scope="module")
def generation() -> Generation:
    """Certificates with separate CAs for clients and peers."""
    return _new_generation()


Handshake = Callable[..., tuple[str, str]]


@pytest.fixture
def handshake(tmp_path: Path) -> Handshake:
    """Return a function that does a handshake, and returns the common names of the server and of the client.

    The server demands a certificate, and the client expects the server to have `name`.
    """
    return partial(handshakes.handshake, tmp_path)


@pytest.mark.parametrize("name", ["localhost", "127.0.0.1", "::1", "n1", "10.0.0.1", "n1.example"])
def test_etcdctl_reaches_the_server_by_each_name(
    generation: Generation, handshake: Handshake, name: str
) -> None:
    server = generation.credential("n1", Kind.SERVER)
    names = handshake(
        server=server,
        server_trusts=generation.ca_bundle,
        name=name,
        client=generation.client("n2"),
        client_trusts=generation.ca_bundle,
    )
    assert names == ("etcd-server-n1", "etcdctl-n2")


@pytest.mark.parametrize("name", ["n2", "fd00::2", "10.0.0.2", "n3.example"])
def test_one_node_cannot_pose_as_another(generation: Generation, handshake: Handshake, name: str) -> None:
    server = generation.credential("n1", Kind.SERVER)
    with pytest.raises(ssl.SSLCertVerificationError, match=r"mismatch|not valid for"):
        handshake(
            server=server,
            server_trusts=generation.ca_bundle,
            name=name,
            client=generation.client("n1"),
            client_trusts=generation.ca_bundle,
        )


def test_client_without_a_certificate_is_refused(generation: Generation, handshake: Handshake) -> None:
    server = generation.credential("n1", Kind.SERVER)
    with pytest.raises(ssl.SSLError, match=r"(?i)peer.did.not.return.a.certificate"):
        handshake(
            server=server,
            server_trusts=generation.ca_bundle,
            name="n1",
            client=None,
            client_trusts=generation.ca_bundle,
        )


def test_peers_talk_in_both_directions(generation: Generation, handshake: Handshake) -> None:
    one, two = (generation.credential(node, Kind.PEER) for node in ("n1", "n2"))
    there = handshake(
        server=one,
        server_trusts=generation.peer_ca_bundle,
        name="10.0.0.1",
        client=two,
        client_trusts=generation.peer_ca_bundle,
    )
    back = handshake(
        server=two,
        server_trusts=generation.peer_ca_bundle,
        name="fd00::2",
        client=one,
        client_trusts=generation.peer_ca_bundle,
    )
    assert (there, back) == (("etcd-peer-n1", "etcd-peer-n2"), ("etcd-peer-n2", "etcd-peer-n1"))


@pytest.mark.parametrize("kind", [Kind.CLIENT, Kind.SERVER])
def test_the_peer_port_refuses_the_client_ca(
    generation: Generation, handshake: Handshake, kind: Kind
) -> None:
    peer = generation.credential("n1", Kind.PEER)
    stranger = generation.credential("n2", kind)
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(
            server=peer,
            server_trusts=generation.peer_ca_bundle,
            name="10.0.0.1",
            client=stranger,
            client_trusts=generation.peer_ca_bundle,
        )


def test_the_client_port_refuses_the_peer_ca(generation: Generation, handshake: Handshake) -> None:
    server = generation.credential("n1", Kind.SERVER)
    peer = generation.credential("n2", Kind.PEER)
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(
            server=server,
            server_trusts=generation.ca_bundle,
            name="n1",
            client=peer,
            client_trusts=generation.ca_bundle,
        )


def test_an_etcdctl_certificate_cannot_serve(generation: Generation, handshake: Handshake) -> None:
    client = generation.client("n1")
    with pytest.raises(ssl.SSLCertVerificationError, match="purpose"):
        handshake(
            server=client,
            server_trusts=generation.ca_bundle,
            name="n1",
            client=client,
            client_trusts=generation.ca_bundle,
        )


def test_certificate_of_another_cluster_is_refused(generation: Generation, handshake: Handshake) -> None:
    other = _new_generation()
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(
            server=generation.credential("n1", Kind.SERVER),
            server_trusts=generation.ca_bundle,
            name="n1",
            client=other.client("n1"),
            client_trusts=generation.ca_bundle,
        )


def test_shared_ca_gives_equal_client_and_peer_bundles(handshake: Handshake) -> None:
    shared = _new_generation(PkiSpec(peer_ca="same"))
    assert shared.ca_bundle == shared.peer_ca_bundle
    peer = shared.credential("n1", Kind.PEER)
    client = shared.client("n2")
    handshake(
        server=peer,
        server_trusts=shared.peer_ca_bundle,
        name="10.0.0.1",
        client=client,
        client_trusts=shared.ca_bundle,
    )


@pytest.mark.parametrize("key", ["ecdsa-p384", "rsa-2048"])
def test_handshake_works_with_other_key_types(handshake: Handshake, key: str) -> None:
    other = _new_generation(PkiSpec(key="ecdsa-p384" if key == "ecdsa-p384" else "rsa-2048"))
    assert {leaf.key_type for leaf in other.leaves.values()} == {key}
    handshake(
        server=other.credential("n1", Kind.SERVER),
        server_trusts=other.ca_bundle,
        name="n1",
        client=other.client("n1"),
        client_trusts=other.ca_bundle,
    )
