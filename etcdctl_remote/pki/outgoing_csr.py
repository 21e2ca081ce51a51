"""The leaves that wait for a signer, and the checks of an external CA's answers.

Requests that come from applications are in `incoming_csr`.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

from cryptography import x509

from . import chain
from .authority import (
    BACKDATE,
    Authority,
    Credential,
    common_name,
    load_key,
    plain_name,
    requested_extensions,
)
from .csr import KeyedCsr
from .inspect import Leaf, is_ca, key_type, read_leaf
from .profiles import Profile


def describe_subject(common_name: str) -> str:
    """Describe a certificate's common name, which etcd uses as the user name."""
    return f"CN {common_name}" if common_name else "no common name"


@dataclass(frozen=True)
class Request:
    """One leaf that waits for an external CA, or for the CA's key to be decrypted."""

    owner: str
    """The node, or the application."""
    kind: str  # a node's "server", "peer" or "client"; or "application"
    profile: Profile
    authority: Authority

    @property
    def label(self) -> str:
        """The name of its files, without the suffix."""
        return f"{self.owner}-{self.kind}"

    def __str__(self) -> str:
        names = ", ".join((*self.profile.dns, *map(str, self.profile.addresses), *self.profile.uris))
        usages = ", ".join(f"{usage}Auth" for usage in self.profile.usages)
        return f"{describe_subject(self.profile.common_name)}; names {names}; usages {usages}; {self.profile.days} days"


def still_fits(keyed_csr: KeyedCsr, profile: Profile) -> bool:
    """Whether a request from an earlier run can be reused: it matches `profile`, and the private key saved with it."""
    try:
        csr = x509.load_pem_x509_csr(keyed_csr.csr)
        key = load_key(keyed_csr.key)
    except ValueError, TypeError:
        return False
    expected = requested_extensions(profile, key.public_key())
    return (
        csr.public_key() == key.public_key()
        and csr.is_signature_valid
        and plain_name(csr.subject) == profile.common_name
        and [(extension.value, extension.critical) for extension in csr.extensions] == expected
        and key_type(csr) == profile.key
    )


def accept_answer(
    keyed_csr: KeyedCsr, request: Request, answer: Sequence[x509.Certificate], now: datetime
) -> Credential:
    """Check the CA's answer and return it as a credential; ValueError lists every problem.

    The leaf may be anywhere in the answer. It may become valid a little after `now`, because it was signed
    later and by another clock. Each node's own clock is checked before anything is installed.
    """
    certificate = next(filter(keyed_csr.is_for, answer), answer[0])  # a wrong key is reported below
    path = chain.upwards(certificate, (*request.authority.chain, *answer))  # the leaf, then its issuers
    pem = chain.pem([certificate, *(ca for ca in path[1:] if not chain.is_root(ca))])
    leaf = read_leaf(pem)
    if errors := [*_leaf_errors(keyed_csr, request, leaf, now), *_chain_errors(path, request.authority, now)]:
        raise ValueError("; ".join(errors))
    return Credential(pem, keyed_csr.key, keyed_csr.csr)


def _leaf_errors(keyed_csr: KeyedCsr, request: Request, leaf: Leaf, now: datetime) -> Iterator[str]:
    profile = request.profile
    if not keyed_csr.is_for(leaf.certificate):
        yield "has a different key than the request"
    if is_ca(leaf.certificate):
        yield "is a CA certificate"
    if (common := common_name(leaf.certificate.subject)) != profile.common_name:
        yield (
            f"has the common name {common!r}, not {profile.common_name!r} (etcd uses it as the user name)"
            if profile.common_name
            else f"has the common name {common!r}, but must have none, or etcd's JSON gateway refuses it"
        )
    if missing_names := sorted(profile.names - leaf.names):
        yield f"lacks the names {', '.join(missing_names)}"
    if missing_usages := [usage for usage in profile.usages if usage not in leaf.usages]:
        yield f"lacks the usages {', '.join(f'{usage}Auth' for usage in missing_usages)}"
    if leaf.not_after <= now:
        yield f"expired on {leaf.not_after:%Y-%m-%d %H:%M} UTC"
    if leaf.not_before > now + BACKDATE:
        yield (
            f"is not valid before {leaf.not_before:%Y-%m-%d %H:%M} UTC, "
            f"but the clock of this computer shows {now:%Y-%m-%d %H:%M}"
        )


def _chain_errors(path: Sequence[x509.Certificate], trusted: Authority, now: datetime) -> Iterator[str]:
    if path[-1] not in trusted.chain:
        signer = plain_name(path[-1].issuer)
        error = f"does not chain to {trusted.common_name!r}: it was signed by {signer!r}"
        if not chain.is_root(path[-1]):
            error += f"; if {trusted.common_name!r} signed that CA, append the certificate of {signer!r}"
        yield error
    for certificate in path[1:]:
        if not is_ca(certificate):
            yield f"was signed by {plain_name(certificate.subject)!r}, which is not a CA"
        if certificate.not_valid_before_utc > now + BACKDATE or certificate.not_valid_after_utc <= now:
            yield f"was signed by {plain_name(certificate.subject)!r}, which is not valid now"
    for certificate in path:
        if not chain.is_root(certificate) and chain.weak_hash(certificate):
            name = plain_name(certificate.subject)
            yield f"{name!r} is signed with {chain.weak_hash(certificate)}, which is too weak to be accepted"
