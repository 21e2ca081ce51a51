"""What our CA puts into its own certificate and into a *leaf*, the certificate of a server or client.

The verifiers of `cryptography` and of openssl judge the result. A `Profile` has a leaf's names, usages and lifetime, and a
`Credential` is a leaf with its key.
"""

import ipaddress
import shutil
import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509 import verification
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.model import KeyType
from etcdctl_remote.errors import Refused
from etcdctl_remote.pki.authority import Authority, Credential, load_key
from etcdctl_remote.pki.csr import new_credential
from etcdctl_remote.pki.profiles import Profile, split_names

NOW = datetime(2030, 5, 17, 12, 0, 0, 123456, tzinfo=UTC)  # certificates drop the microseconds
SERVER = Profile(
    common_name="etcd-server-n1",
    dns=("localhost", "n1"),
    addresses=(ipaddress.ip_address("10.0.0.1"), ipaddress.ip_address("fd00::1")),
    usages=("server", "client"),
    days=365,
)
CLIENT = Profile(
    common_name="etcdctl-n1",
    dns=(),
    addresses=(),
    usages=("client",),
    days=365,
    uris=("urn:etcdctl-remote:demo:n1",),
)
KEYS: tuple[KeyType, ...] = ("ecdsa-p256", "ecdsa-p384", "rsa-2048", "rsa-3072")


def _certificate(credential: Credential) -> x509.Certificate:
    return x509.load_pem_x509_certificate(credential.certificate_pem)


def _policy(ca: Authority) -> verification.PolicyBuilder:
    """Return the builder of a strict verifier that trusts only this CA, at the time `NOW`."""
    store = verification.Store([ca.parsed])
    return verification.PolicyBuilder().store(store).time(NOW.replace(tzinfo=None))


@pytest.fixture(scope="module")
def ca() -> Authority:
    return Authority.create("demo etcd CA", "ecdsa-p256", days=3650, now=NOW)


@pytest.mark.parametrize("key", KEYS)
def test_strict_verifiers_accept_every_key_type(key: KeyType) -> None:
    ca = Authority.create("demo etcd CA", key, days=3650, now=NOW)
    server = _certificate(new_credential(ca, replace(SERVER, key=key), NOW))
    for name in SERVER.dns:
        assert _policy(ca).build_server_verifier(x509.DNSName(name)).verify(server, [])
    for address in SERVER.addresses:
        assert _policy(ca).build_server_verifier(x509.IPAddress(address)).verify(server, [])
    assert _policy(ca).build_client_verifier().verify(server, []).chain[0] == server
    client = _certificate(new_credential(ca, replace(CLIENT, key=key), NOW))
    assert _policy(ca).build_client_verifier().verify(client, []).chain[0] == client


def test_client_certificate_is_refused_as_a_server_certificate(ca: Authority) -> None:
    """Whoever steals an etcdctl certificate cannot pose as a server with it."""
    client = _certificate(new_credential(ca, replace(CLIENT, dns=("n1",)), NOW))
    with pytest.raises(verification.VerificationError):
        _policy(ca).build_server_verifier(x509.DNSName("n1")).verify(client, [])


def test_leaf_of_another_ca_with_the_same_name_is_refused(ca: Authority) -> None:
    # Both are created from the same name. Each adds its own suffix to it.
    twin = Authority.create("demo etcd CA", "ecdsa-p256", days=3650, now=NOW)
    leaf = _certificate(new_credential(twin, SERVER, NOW))
    assert twin.has_signed(leaf)
    assert not ca.has_signed(leaf)
    with pytest.raises(verification.VerificationError):
        _policy(ca).build_server_verifier(x509.DNSName("n1")).verify(leaf, [])


def test_two_cas_of_a_cluster_have_different_names(ca: Authority) -> None:
    assert ca.common_name.startswith("demo etcd CA ")
    assert ca.common_name != Authority.create("demo etcd CA", "ecdsa-p256", days=3650, now=NOW).common_name


def test_a_ca_signs_leaves_but_no_cas(ca: Authority) -> None:
    basic = ca.parsed.extensions.get_extension_for_class(x509.BasicConstraints)
    # A path length of 0 allows no CA below this one.
    assert (basic.critical, basic.value.ca, basic.value.path_length) == (True, True, 0)
    usage = ca.parsed.extensions.get_extension_for_class(x509.KeyUsage)
    assert usage.critical
    assert usage.value.key_cert_sign
    assert usage.value.crl_sign


@pytest.mark.parametrize(("key", "enciphers"), [("ecdsa-p256", False), ("rsa-2048", True)])
def test_only_rsa_leaves_have_key_encipherment_usage(ca: Authority, key: KeyType, enciphers: bool) -> None:
    """Key encipherment applies only to RSA key exchange. A leaf never signs certificates."""
    leaf = _certificate(new_credential(ca, replace(SERVER, key=key), NOW))
    usage = leaf.extensions.get_extension_for_class(x509.KeyUsage)
    assert usage.value.digital_signature
    assert usage.value.key_encipherment is enciphers
    assert not usage.value.key_cert_sign


def test_a_leaf_points_to_the_key_of_its_issuer(ca: Authority) -> None:
    """The authority key identifier is the CA's own, so that chains are found during a rotation."""
    leaf_extensions = _certificate(new_credential(ca, SERVER, NOW)).extensions
    subject_key = ca.parsed.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    authority_key = leaf_extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
    assert authority_key.key_identifier == subject_key.key_identifier


def test_a_leaf_is_backdated_by_five_minutes(ca: Authority) -> None:
    """A node whose clock lags a little accepts it at once."""
    leaf = _certificate(new_credential(ca, SERVER, NOW + timedelta(days=1)))
    issued_at = NOW.replace(microsecond=0) + timedelta(days=1)
    assert leaf.not_valid_before_utc == issued_at - timedelta(minutes=5)
    assert leaf.not_valid_after_utc == issued_at + timedelta(days=365)


def test_a_leaf_never_outlives_its_ca() -> None:
    ca = Authority.create("short", "ecdsa-p256", days=30, now=NOW)
    leaf = _certificate(new_credential(ca, SERVER, NOW))
    assert leaf.not_valid_after_utc == ca.not_after
    # Nor is it backdated to before the CA's own start.
    assert leaf.not_valid_before_utc == ca.parsed.not_valid_before_utc


@pytest.mark.parametrize(
    ("days", "word", "hint"),
    [
        pytest.param(31, "expired", "`rotate-certs --ca`", id="after its 30 days"),
        pytest.param(-1, "clock", "move the cluster's folder in certs/ aside", id="before its creation"),
    ],
)
def test_ca_refuses_to_sign_outside_its_validity_period(days: int, word: str, hint: str) -> None:
    ca = Authority.create("short", "ecdsa-p256", days=30, now=NOW)
    with pytest.raises(Refused) as caught:
        new_credential(ca, SERVER, NOW + timedelta(days=days))
    assert word in str(caught.value)
    assert hint in caught.value.hint
    assert ca.common_name in str(caught.value)
    assert caught.value.hint


def test_ca_without_its_key_names_the_missing_file(ca: Authority) -> None:
    with pytest.raises(Refused, match=r"certs/demo/ca/0001/ca\.key is missing"):
        new_credential(Authority(ca.certificate, key=None, key_file="certs/demo/ca/0001/ca.key"), SERVER, NOW)


def test_serials_and_keys_never_repeat(ca: Authority) -> None:
    pairs = [new_credential(ca, SERVER, NOW) for _ in range(20)]
    assert len({_certificate(pair).serial_number for pair in pairs}) == 20
    assert len({pair.key_pem.reveal for pair in pairs}) == 20


def test_a_naive_time_is_refused(ca: Authority) -> None:
    with pytest.raises((ValueError, TypeError)):
        new_credential(ca, SERVER, NOW.replace(tzinfo=None))


def test_keys_are_pkcs8_and_redacted(ca: Authority) -> None:
    credential = new_credential(ca, SERVER, NOW)
    assert credential.key_pem.reveal.startswith(b"-----BEGIN PRIVATE KEY-----")
    assert "BEGIN PRIVATE" not in repr(credential) + repr(ca)
    assert isinstance(load_key(credential.key_pem), ec.EllipticCurvePrivateKey)
    rsa_leaf = new_credential(ca, replace(SERVER, key="rsa-2048"), NOW)
    assert isinstance(load_key(rsa_leaf.key_pem), rsa.RSAPrivateKey)


@pytest.mark.skipif(shutil.which("openssl") is None, reason="needs the openssl program")
@pytest.mark.parametrize("key", ["ecdsa-p256", "ecdsa-p384", "rsa-2048"])
def test_openssl_verifies_strictly(tmp_path: Path, key: KeyType) -> None:
    ca = Authority.create("demo etcd CA", key, days=3650, now=NOW)
    (tmp_path / "ca").write_bytes(ca.certificate)
    (tmp_path / "leaf").write_bytes(new_credential(ca, replace(SERVER, key=key), NOW).certificate_pem)
    at = str(int(NOW.timestamp()))
    base = ["openssl", "verify", "-x509_strict", "-attime", at, "-CAfile", str(tmp_path / "ca")]
    for options in (
        ["-purpose", "sslserver", "-verify_hostname", "n1"],
        ["-purpose", "sslserver", "-verify_ip", "fd00::1"],
        ["-purpose", "sslclient"],
    ):
        process = subprocess.run(
            [*base, *options, str(tmp_path / "leaf")], capture_output=True, text=True, check=False
        )
        assert process.returncode == 0, process.stdout + process.stderr


# Host names of one to four labels, such as `a-1.example`. Only the first label has hyphens.
@given(st.from_regex(r"[a-z]([a-z0-9-]{0,20}[a-z0-9])?(\.[a-z]([a-z0-9]{0,10})?){0,3}", fullmatch=True))
@settings(max_examples=40, deadline=None)
def test_any_host_name_the_profile_accepts_verifies(name: str) -> None:
    authority = Authority.create("demo etcd CA", "ecdsa-p256", days=3650, now=NOW)
    dns, _ = split_names([name])
    leaf = _certificate(new_credential(authority, replace(SERVER, dns=dns), NOW))
    assert _policy(authority).build_server_verifier(x509.DNSName(name)).verify(leaf, [])
