"""Verify a certificate as Go does, and so etcd and its clients. Pure."""

from __future__ import annotations

import ipaddress
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import ExtendedKeyUsageOID

from ...pki import chain
from ...pki.inspect import Leaf
from ...pki.profiles import Usage

Bundle = Sequence[Leaf]
"""The certificates of one file. In that of a member, its own comes first."""


def valid_for(leaf: Leaf, host: str) -> bool:
    """Whether a certificate names this host. Its common name does not count, and a wildcard stands for one label."""
    with suppress(ValueError):
        return str(ipaddress.ip_address(host)) in leaf.names
    names = {name.lower().removesuffix(".") for name in leaf.names}
    host = host.lower().removesuffix(".")
    return host in names or f"*.{host.partition('.')[2]}" in names


def usable_as(leaf: Leaf, usage: Usage) -> bool:
    """Whether a certificate may be used so. One that lists no usages may be used for all."""
    listed = chain.extension(leaf.certificate, x509.ExtendedKeyUsage)
    return listed is None or usage in leaf.usages or ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE in listed


def anchors(shown: Bundle, trusted: Bundle) -> list[Leaf]:
    """Find the trusted certificates that a chain leads to. A certificate may also be trusted by itself."""
    leaf, *carried = (each.certificate for each in shown)
    links = chain.upwards(leaf, carried)
    issuers = {link.issuer for link in links}
    named = (ca for ca in trusted if ca.certificate.subject in issuers or ca.certificate == leaf)
    return [ca for ca in named if ca.certificate == leaf or chain.leads_to(leaf, carried, [ca.certificate])]


def has_namesake(shown: Bundle, trusted: Bundle) -> bool:
    """Whether a trusted CA has the name of the chain's issuer. If it has not signed the chain, it has another key."""
    return any(ca.subject == shown[-1].issuer for ca in trusted)


def usual_bundle(bundles: Iterable[Bundle]) -> Bundle:
    """Return the CAs that more than half of the members trust. A CA that was issued again with its key is the same."""
    known = [{_identity(ca): ca for ca in bundle} for bundle in bundles if bundle]
    counts = Counter(identity for cas in known for identity in cas)
    by_identity = {identity: ca for cas in known for identity, ca in cas.items()}
    return [by_identity[identity] for identity, count in counts.items() if 2 * count > len(known)]


def _identity(ca: Leaf) -> tuple[str, bytes]:
    return ca.subject, ca.certificate.public_key().public_bytes(
        Encoding.DER, PublicFormat.SubjectPublicKeyInfo
    )
