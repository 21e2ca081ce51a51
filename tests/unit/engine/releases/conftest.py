"""Mirrors of one release on loopback, and an empty cache to download into."""

import datetime
import ipaddress
import ssl
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from etcdctl_remote.desired.inventory.model import ReleaseSpec
from etcdctl_remote.engine.releases import download
from etcdctl_remote.engine.releases.acquire import Archive, acquire
from tests.unit.mirror import Mirror, serve
from tests.unit.release_archive import CONTENT, NAME, SUM, VERSION


@pytest.fixture
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The pauses before retries, which are recorded instead of slept."""
    seconds: list[float] = []
    monkeypatch.setattr(download, "sleep", seconds.append)
    return seconds


@pytest.fixture
def tls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ssl.SSLContext:
    """A server certificate for the loopback, from a trusted CA without key usage or key identifiers, as private ones are."""
    ca_key = ec.generate_private_key(ec.SECP256R1())
    key = ec.generate_private_key(ec.SECP256R1())
    now = datetime.datetime.now(datetime.UTC)

    def name(text):
        return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)])

    def issue(subject, subject_key, extension) -> bytes:
        certificate = (
            x509.CertificateBuilder(
                name("ca"), name(subject), subject_key.public_key(), x509.random_serial_number()
            )
            .not_valid_before(now - datetime.timedelta(minutes=5))
            .not_valid_after(now + datetime.timedelta(hours=1))
            .add_extension(extension, critical=False)
            .sign(ca_key, hashes.SHA256())
        )
        return certificate.public_bytes(serialization.Encoding.PEM)

    ca_file = tmp_path / "ca.pem"
    ca_file.write_bytes(issue("ca", ca_key, x509.BasicConstraints(ca=True, path_length=0)))
    monkeypatch.setenv("SSL_CERT_FILE", str(ca_file))
    loopback = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    pem = tmp_path / "mirror.pem"
    none = serialization.NoEncryption()
    pem.write_bytes(
        issue("mirror", key, loopback)
        + key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, none)
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    return context


@pytest.fixture
def mirror(monkeypatch: pytest.MonkeyPatch) -> Iterator[Mirror]:
    """A plain http mirror of one release."""
    for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
    site = Mirror({f"/v3.6.14/{NAME}": CONTENT})
    server = serve(site)
    yield site
    server.shutdown()
    server.server_close()


@pytest.fixture
def https_mirror(tls: ssl.SSLContext) -> Iterator[Mirror]:
    """An https mirror of one release, with its SHA256SUMS."""
    sums = f"{SUM}  {NAME}\n".encode()
    site = Mirror({f"/v3.6.14/{NAME}": CONTENT, "/v3.6.14/SHA256SUMS": sums})
    server = serve(site, tls)
    yield site
    server.shutdown()
    server.server_close()


@pytest.fixture
def acquire_archive(tmp_path: Path) -> Callable[[ReleaseSpec], Archive]:
    """Acquire into an empty cache."""
    return lambda release: acquire(release, VERSION, "amd64", tmp_path / "cache", lambda line: None)
