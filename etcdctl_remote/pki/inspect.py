"""What a certificate says, and which names it lacks."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import lru_cache
from typing import get_args

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from ..desired.inventory.model import KeyType
from ..values.secret import Secret
from . import chain
from .authority import USAGES, common_name, load_key, plain_name
from .profiles import Address, Profile, Usage

_ECDSA: Mapping[str, str] = {"secp256r1": "ecdsa-p256", "secp384r1": "ecdsa-p384"}


@dataclass(frozen=True)
class Leaf:
    """The facts of one certificate."""

    subject: str
    issuer: str
    names: frozenset[str]
    """DNS names, addresses and URIs as text."""
    usages: tuple[Usage, ...]
    serial: str
    """Hex, as `openssl x509 -serial` shows it, but in lower case."""
    fingerprint: str
    """SHA-256 of the DER, hex."""
    not_before: datetime
    not_after: datetime
    key_type: str
    key_matches: bool | None
    """None when no key was given."""
    certificate: x509.Certificate = field(repr=False, compare=False)
    intermediates: tuple[x509.Certificate, ...] = field(default=(), repr=False, compare=False)
    """The intermediates that are served with it."""

    @property
    def last_third(self) -> timedelta:
        """A third of its lifetime: by default it is renewed when no more than that is left."""
        return (self.not_after - self.not_before) / 3

    def trusted_by(self, bundle: bytes) -> bool:
        """Whether its chain leads to a CA of this bundle (PEM)."""
        return chain.leads_to(self.certificate, self.intermediates, chain.load(bundle))

    def days_left(self, now: datetime) -> int:
        """Whole days until it expires; negative once it has."""
        return (self.not_after - now) // timedelta(days=1)


def read_leaf(pem: bytes, key: Secret | None = None) -> Leaf:
    """Read a PEM certificate, and check `key` against it; ValueError if either is unreadable.

    Certificates after the first one are its intermediates.
    """
    leaf = _read(pem)
    return leaf if key is None else replace(leaf, key_matches=key_matches(leaf.certificate, key))


@lru_cache(maxsize=1024)
def _read(pem: bytes) -> Leaf:
    certificate, *issuers = chain.load(pem)
    leaf = without_extensions(certificate)
    return replace(leaf, names=_names(certificate), usages=_usages(certificate), intermediates=tuple(issuers))


def without_extensions(certificate: x509.Certificate) -> Leaf:
    """Read all but the names and usages. So this works even on a certificate whose extensions cannot be parsed."""
    return Leaf(
        subject=plain_name(certificate.subject),
        issuer=plain_name(certificate.issuer),
        names=frozenset(),
        usages=(),
        serial=f"{certificate.serial_number:x}",
        fingerprint=certificate.fingerprint(hashes.SHA256()).hex(),
        not_before=certificate.not_valid_before_utc,
        not_after=certificate.not_valid_after_utc,
        key_type=key_type(certificate),
        key_matches=None,
        certificate=certificate,
    )


def is_adopted_leaf(leaf: Leaf, profile: Profile) -> bool:
    """Whether another installer made a member's leaf, as its common name shows. It then needs only `required_names`."""
    return profile.required_names is not None and leaf.subject != profile.common_name


def lacking_names(leaf: Leaf, profile: Profile) -> list[str]:
    """List the names that a leaf should be valid for, but is not."""
    if not is_adopted_leaf(leaf, profile):
        return sorted(profile.names - leaf.names)
    certified = {name.lower() for name in leaf.names}
    lacking = []
    for name in profile.required_names or ():
        _, _, domain = name.partition(".")
        if name not in certified and f"*.{domain}" not in certified:
            lacking.append(name)
    return sorted(lacking)


def profile_like(leaf: Leaf, profile: Profile) -> Profile:
    """Describe the successor of a leaf: it has the same names and key type. `profile` supplies what the leaf cannot."""
    key = next((key for key in get_args(KeyType) if key == leaf.key_type), profile.key)
    subject = common_name(leaf.certificate.subject) if is_adopted_leaf(leaf, profile) else profile.common_name
    names = chain.extension(leaf.certificate, x509.SubjectAlternativeName)
    if not names:
        return replace(profile, key=key, common_name=subject)
    addresses = names.get_values_for_type(x509.IPAddress)
    return replace(
        profile,
        key=key,
        common_name=subject,
        dns=tuple(names.get_values_for_type(x509.DNSName)),
        addresses=tuple(address for address in addresses if isinstance(address, Address)),
        uris=tuple(names.get_values_for_type(x509.UniformResourceIdentifier)),
    )


def key_type(certificate: x509.Certificate | x509.CertificateSigningRequest) -> str:
    """The type of the public key, spelled as in `pki.key`, such as `ecdsa-p256` or `rsa-2048`."""
    key = certificate.public_key()
    if isinstance(key, ec.EllipticCurvePublicKey):
        return _ECDSA.get(key.curve.name, f"ecdsa-{key.curve.name}")
    if isinstance(key, rsa.RSAPublicKey):
        return f"rsa-{key.key_size}"
    return type(key).__name__.removesuffix("PublicKey").lower()


@lru_cache(maxsize=1024)
def key_matches(certificate: x509.Certificate, key: Secret) -> bool:
    """Whether this private key is the certificate's; ValueError if it is unreadable."""
    try:
        return load_key(key).public_key() == certificate.public_key()
    except TypeError as error:  # encrypted
        raise ValueError(str(error)) from error


def is_ca(certificate: x509.Certificate) -> bool:
    """Whether the certificate says that it may sign others."""
    constraints = chain.extension(certificate, x509.BasicConstraints)
    return constraints is not None and constraints.ca


def _names(certificate: x509.Certificate) -> frozenset[str]:
    san = chain.extension(certificate, x509.SubjectAlternativeName) or ()
    return frozenset(str(name.value) for name in san)


def _usages(certificate: x509.Certificate) -> tuple[Usage, ...]:
    listed = chain.extension(certificate, x509.ExtendedKeyUsage) or ()
    return tuple(usage for usage, identifier in USAGES.items() if identifier in listed)
