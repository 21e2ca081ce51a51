"""An application sends a certificate signing request, and we take only the public key from it.

`source="f"` is the name of the request's file, with which error messages begin.
"""

from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.certificates.incoming_csr import requested_key
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.clients.applications import IssueOptions, parse_application
from etcdctl_remote.pki.inspect import read_leaf
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.pki.stores import NOW

WEAK_RSA_BITS = 1024


def make_csr(key: Any, encoding: Encoding = Encoding.PEM) -> bytes:
    """Return a request that asks for far more than a client needs: to be root, a CA, and another host."""
    subject = x509.Name(
        [
            x509.NameAttribute(NameOID.COMMON_NAME, "root"),
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:masters"),
        ]
    )
    builder = (
        x509.CertificateSigningRequestBuilder(subject)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("evil.example")]), critical=False)
    )
    digest = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()  # Ed25519 has its own
    return builder.sign(key, digest).public_bytes(encoding)


@pytest.mark.parametrize("encoding", [Encoding.PEM, Encoding.DER])
def test_nothing_but_the_key_is_copied(encoding: Encoding) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    public_key = requested_key(make_csr(key, encoding), source="f", usages=("client",))
    profile = parse_application(cluster_spec(), IssueOptions("app", names="app.example")).profile
    leaf = read_leaf(Authority.create("ca", "ecdsa-p256", days=10, now=NOW).certify(profile, public_key, NOW))
    assert leaf.certificate.public_key() == key.public_key()
    assert leaf.certificate.subject.rfc4514_string() == "CN=app"
    assert leaf.names == {"app.example"}
    assert leaf.usages == ("client",)
    basic = leaf.certificate.extensions.get_extension_for_class(x509.BasicConstraints).value
    assert not basic.ca


def test_utf_16_request_is_accepted() -> None:
    """`openssl req … > app.csr` in Windows PowerShell is UTF-16."""
    key = ec.generate_private_key(ec.SECP256R1())
    utf_16 = make_csr(key).decode().replace("\n", "\r\n").encode("utf-16")
    assert requested_key(utf_16, source="f", usages=("client",)) == key.public_key()


def test_a_request_whose_signature_is_wrong_is_refused() -> None:
    """The request's sender has not proved that they have the private key."""
    der = bytearray(make_csr(ec.generate_private_key(ec.SECP256R1()), Encoding.DER))
    place = der.index(b"evil.example")
    der[place] ^= 1  # changes one bit of the signed content
    with pytest.raises(UsageError, match="its signature does not match its key"):
        requested_key(bytes(der), source="f", usages=("client",))


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"garbage",
        b"-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n",
        b"-----BEGIN PRIVATE KEY-----\nAAAA\n",
        b"-----BEGIN CERTIFICATE-----\nAAAA\n",
    ],
)
def test_garbage_is_refused(content: bytes) -> None:
    with pytest.raises(UsageError, match="f is not a certificate signing request") as caught:
        requested_key(content, source="f", usages=("client",))
    assert "openssl req -new" in caught.value.hint
    assert caught.value.message.endswith("(PKCS#10, PEM or DER)")
    # The library's own error text and its link are not passed on.
    assert "ParseError" not in caught.value.message
    assert "https:" not in caught.value.message


@pytest.mark.parametrize(
    ("key", "message"),
    [
        (rsa.generate_private_key(public_exponent=65537, key_size=WEAK_RSA_BITS), "rsa-1024"),
        (ec.generate_private_key(ec.SECP521R1()), "ecdsa-secp521r1"),
        (ec.generate_private_key(ec.SECP256K1()), "ecdsa-secp256k1"),
    ],
)
def test_weak_or_unsupported_keys_are_refused(key: Any, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        requested_key(make_csr(key), source="f", usages=("client",))


def test_ed25519_is_for_clients_only() -> None:
    """Go accepts an Ed25519 client, but many clients refuse an Ed25519 server."""
    content = make_csr(ed25519.Ed25519PrivateKey.generate())
    assert isinstance(requested_key(content, source="f", usages=("client",)), ed25519.Ed25519PublicKey)
    with pytest.raises(UsageError, match="its key is ed25519"):
        requested_key(content, source="f", usages=("server", "client"))
