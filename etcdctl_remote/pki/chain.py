"""Chains of certificates: which signed which, up to a root."""

from collections.abc import Iterable, Sequence
from functools import lru_cache

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

from ..desired.inventory.encoding import as_ascii


@lru_cache(maxsize=1024)
def load(pem: bytes) -> tuple[x509.Certificate, ...]:
    """Read every certificate of a PEM file, in its order; ValueError if there is none."""
    return tuple(x509.load_pem_x509_certificates(as_ascii(pem)))


def pem(certificates: Iterable[x509.Certificate]) -> bytes:
    """Concatenate certificates as PEM, without any text between them."""
    return b"".join(certificate.public_bytes(serialization.Encoding.PEM) for certificate in certificates)


def extension[E: x509.ExtensionType](certificate: x509.Certificate, kind: type[E]) -> E | None:
    """Return a certificate's extension of this kind; None if it has none."""
    return next((ext.value for ext in certificate.extensions if isinstance(ext.value, kind)), None)


@lru_cache(maxsize=1024)
def is_signed_by(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    """Whether `issuer` signed `certificate`. The signature is verified: an equal name is not enough."""
    try:
        certificate.verify_directly_issued_by(issuer)
    except InvalidSignature, UnsupportedAlgorithm, TypeError, ValueError:
        return False
    return True


WEAK = ("md2", "md4", "md5", "sha1")
"""Hashes that are too weak for a signature. Go, and so etcd, refuses them too."""


def weak_hash(certificate: x509.Certificate) -> str:
    """Return the name of the hash in a certificate's signature if that hash is too weak; else empty."""
    digest = certificate.signature_hash_algorithm
    return digest.name if digest is not None and digest.name in WEAK else ""


@lru_cache(maxsize=256)
def is_root(certificate: x509.Certificate) -> bool:
    """Whether the certificate is self-signed.

    A root's own signature proves nothing, so a root with a weak hash, which cannot be verified, counts too.
    """
    self_issued = certificate.subject == certificate.issuer
    return self_issued and (bool(weak_hash(certificate)) or is_signed_by(certificate, certificate))


def roots(certificates: Iterable[x509.Certificate]) -> tuple[x509.Certificate, ...]:
    return tuple(certificate for certificate in certificates if is_root(certificate))


def upwards(first: x509.Certificate, pool: Sequence[x509.Certificate]) -> tuple[x509.Certificate, ...]:
    """Return `first` and its issuers from `pool`, in order. The last one is a root if the pool has the whole chain."""
    path = [first]
    while not is_root(path[-1]):
        issuer = next((ca for ca in pool if ca not in path and is_signed_by(path[-1], ca)), None)
        if issuer is None:
            break
        path.append(issuer)
    return tuple(path)


def leads_to(
    leaf: x509.Certificate, carried: Iterable[x509.Certificate], trusted: Sequence[x509.Certificate]
) -> bool:
    """Whether one of `trusted` signed `leaf`, directly or through the intermediates that came with it (`carried`)."""
    path = upwards(leaf, (*carried, *trusted))
    return any(is_signed_by(certificate, ca) for certificate in path for ca in trusted)
