"""Create a certificate store with any signer, and issue and try an application's certificate."""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from etcdctl_remote.desired.inventory.model import ClusterSpec, ExternalSpec, PkiSpec
from etcdctl_remote.features.certificates.issue import Issuance, issue
from etcdctl_remote.features.certificates.revocation_targets import (
    RevokeOptions,
    build_revocations,
    find_targets,
)
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.keyring import Keyring
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.unit.pki import handshakes, openssl


def with_external_ca(
    spec: ClusterSpec, ca: openssl.CaFiles, *, command: list[str] | None = None
) -> ClusterSpec:
    """Return the cluster with an external CA, which signs through a command or a folder."""
    root = ca.certificate.with_name("root.crt")
    folder = spec.source.parent / "requests"
    external = ExternalSpec(trust=root, folder=None if command else folder, command=tuple(command or ()))
    return replace(spec, pki=PkiSpec(peer_ca="same", external=external))


def create_store(spec: ClusterSpec, keys: Keyring | None = None) -> ClusterSpec:
    store = Store.beside(spec, keys)
    now = datetime.now(UTC)
    store.save(store.sign_pending(store.prepare(spec, now), spec, now))
    return spec


def load_generation(spec: ClusterSpec) -> Generation:
    generation = Store.beside(spec).load()
    assert generation is not None
    return generation


def store_root(spec: ClusterSpec) -> Path:
    return Store.beside(spec).root


def issue_certificate(spec: ClusterSpec, name: str = "app", *, out: str = "", csr: str = "") -> Issuance:
    return issue(spec, IssueOptions(name, out=out, csr=csr), datetime.now(UTC))


def write_csr(folder: Path) -> str:
    csr = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(
        ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()
    )
    (folder / "theirs.csr").write_bytes(csr.public_bytes(serialization.Encoding.PEM))
    return str(folder / "theirs.csr")


def handshake_with_member(spec: ClusterSpec, out: Path, name: str, folder: Path) -> tuple[str, str]:
    """Do a TLS handshake with n1, using only the files that the application was given. Return both common names."""
    credential = Credential((out / f"{name}.crt").read_bytes(), Secret((out / f"{name}.key").read_bytes()))
    generation = load_generation(spec)
    server = generation.credential("n1", Kind.SERVER)
    return handshakes.handshake(
        folder,
        server=server,
        server_trusts=generation.ca_bundle,
        name="10.0.0.1",
        client=credential,
        client_trusts=(out / "ca.crt").read_bytes(),
    )


def revoke_app(spec: ClusterSpec, keys: Keyring | None, *, planned: bool = False) -> crl.Revocations:
    """Return the lists that revoke `app`, without saving them. With `planned`, they are placeholders for a plan."""
    generation = Store.beside(spec, keys).load()
    now = datetime.now(UTC)
    assert generation is not None
    targets = find_targets(store_root(spec), generation, RevokeOptions("app"), now)
    return build_revocations(generation, targets, RevokeOptions("app"), now, planned=planned)
