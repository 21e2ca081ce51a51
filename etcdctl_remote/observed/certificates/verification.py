"""Verify a certificate by the rules of Go, which etcd and its clients follow. Pure."""

import ipaddress
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

from ...pki import chain
from ...pki.inspect import Leaf
from ...pki.profiles import Usage

Bundle = Sequence[Leaf]
"""The certificates of one file. In a member's certificate file, the leaf comes first."""


def valid_for(leaf: Leaf, host: str) -> bool:
    """Whether a certificate names this host. Its common name does not count, and a wildcard stands for one label."""
    with suppress(ValueError):
        return str(ipaddress.ip_address(host)) in leaf.names
    names = {name.lower().removesuffix(".") for name in leaf.names}
    host = host.lower().removesuffix(".")
    return host in names or f"*.{host.partition('.')[2]}" in names


def outside_dates(leaf: Leaf, now: datetime) -> str:
    """Say why a certificate is not valid at this time, in words that follow its name; empty if it is valid."""
    if now < leaf.not_before:
        return f"is valid only from {leaf.not_before:%Y-%m-%d %H:%M} UTC"
    return f"expired on {leaf.not_after:%Y-%m-%d %H:%M} UTC" if leaf.not_after < now else ""


def usable_as(leaf: Leaf, usage: Usage) -> bool:
    """Whether a certificate allows this usage. One that lists no usages allows all."""
    listed = chain.extension(leaf.certificate, x509.ExtendedKeyUsage)
    return listed is None or usage in leaf.usages or ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE in listed


def anchors(presented: Bundle, trusted: Bundle) -> list[Leaf]:
    """Find the trusted certificates that a chain leads to. The leaf itself may be one of them."""
    leaf, *carried = (each.certificate for each in presented)
    issuers = {link.issuer for link in chain.upwards(leaf, carried)}
    # Comparing names narrows the choice, and `leads_to` then checks the signatures.
    by_name = (ca for ca in trusted if ca.certificate.subject in issuers or ca.certificate == leaf)
    return [ca for ca in by_name if ca.certificate == leaf or chain.leads_to(leaf, carried, [ca.certificate])]


def has_namesake(presented: Bundle, trusted: Bundle) -> bool:
    """Whether a trusted CA has the same name as the chain's issuer. If the chain still fails, their keys differ."""
    return any(ca.subject == presented[-1].issuer for ca in trusted)


def usual_bundle(bundles: Iterable[Bundle]) -> Bundle:
    """Return the CAs that more than half of the members trust. CAs with the same subject and key count as one."""
    per_member = [{_identity(ca): ca for ca in bundle} for bundle in bundles if bundle]
    counts = Counter(identity for cas in per_member for identity in cas)
    by_identity = {identity: ca for cas in per_member for identity, ca in cas.items()}
    return [by_identity[identity] for identity, count in counts.items() if 2 * count > len(per_member)]


def _identity(ca: Leaf) -> tuple[str, bytes]:
    key = ca.certificate.public_key()
    return ca.subject, key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
