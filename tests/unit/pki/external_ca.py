"""Clusters with external CAs. openssl signs for them, as a command or through a folder."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, ExternalSpec, PkiSpec
from etcdctl_remote.errors import Problem
from etcdctl_remote.pki.generation import Due, Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store

from . import handshakes, openssl


def with_sign_commands(
    cluster: ClusterSpec,
    ca: openssl.CaFiles,
    peer_ca: openssl.CaFiles,
    command: list[str],
    peer_command: list[str],
) -> ClusterSpec:
    root = ca.certificate.with_name("root.crt")
    spec = ExternalSpec(
        trust=root, peer_trust=peer_ca.certificate, command=tuple(command), peer_command=tuple(peer_command)
    )
    return replace(cluster, pki=PkiSpec(external=spec))


def planned_generation(cluster: ClusterSpec, due: Due | None = None) -> Generation:
    return Store.beside(cluster).prepare(cluster, datetime.now(UTC), due or Due())


def deploy(cluster: ClusterSpec, due: Due | None = None) -> Generation:
    """Do what a task does with certificates: prepare them, have them signed, save them, and tidy up."""
    store = Store.beside(cluster)
    now = datetime.now(UTC)
    signed = store.sign_pending(store.prepare(cluster, now, due or Due()), cluster, now)
    store.save(signed)
    store.tidy(cluster, tuple(signed.credentials.values()))
    loaded = store.load()
    assert loaded
    return loaded


def deploy_error(cluster: ClusterSpec, kind: type[Problem], due: Due | None = None) -> Problem:
    with pytest.raises(kind) as caught:
        deploy(cluster, due)
    return caught.value


def assert_mutual_trust(generation: Generation, cluster: ClusterSpec, tmp_path: Path) -> None:
    """Assert that both ends accept each other on both ports, only roots are trusted, and nothing is left to do."""
    server = generation.credential("n1", Kind.SERVER)
    client = generation.client("n2")
    assert server.certificate_pem.count(b"BEGIN CERT") == 2  # the leaf and the intermediate CA
    names = handshakes.handshake(
        tmp_path,
        server=server,
        server_trusts=generation.ca_bundle,
        name="10.0.0.1",
        client=client,
        client_trusts=generation.ca_bundle,
    )
    assert names == ("etcd-server-n1", "etcdctl-n2")

    n1_peer = generation.credential("n1", Kind.PEER)
    n2_peer = generation.credential("n2", Kind.PEER)
    names = handshakes.handshake(
        tmp_path,
        server=n1_peer,
        server_trusts=generation.peer_ca_bundle,
        name="10.0.0.1",
        client=n2_peer,
        client_trusts=generation.peer_ca_bundle,
    )
    assert names == ("etcd-peer-n1", "etcd-peer-n2")

    assert generation.ca_bundle.count(b"BEGIN CERT") == generation.peer_ca_bundle.count(b"BEGIN CERT") == 1
    assert planned_generation(cluster).unsaved_changes == ()
    assert not list(Store.beside(cluster).root.glob("ca/*/*.key*"))  # the store has no key of a CA


def sign_requests(
    cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, pattern: str = "*"
) -> None:
    """Sign the pending requests in the folder, as the CA's operator would."""
    external = cluster.pki.external
    assert external
    assert external.folder
    for csr in external.folder.glob(f"{pattern}.csr"):
        signer = peer_ca if csr.stem.endswith("-peer") else ca
        leaf = openssl.sign(signer, csr.read_bytes(), ca.key.parent)
        csr.with_suffix(".crt").write_bytes(leaf + signer.chain.read_bytes())
