"""What the tests of certificates for applications start from."""

from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.pki.store import Store

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)


def store_root(spec: ClusterSpec) -> Path:
    return Store.beside(spec).root


def write_csr(folder: Path) -> str:
    """Write a certificate signing request with an empty subject, and return its path."""
    name = x509.Name([])
    request = x509.CertificateSigningRequestBuilder(name).sign(
        ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()
    )
    path = folder / "app.csr"
    path.write_bytes(request.public_bytes(serialization.Encoding.PEM))
    return str(path)


def modes(folder: Path) -> dict[str, str]:
    return {path.name: f"{path.stat().st_mode & 0o777:o}" for path in folder.iterdir()}
