"""Add revocations to a generation, in memory."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from . import crl
from .clients.issued import Issued
from .crl import Port, Revocations, Revoked, ToRevoke
from .generation import Generation
from .profiles import Kind


def target_of(entry: Issued, generation: Generation, now: datetime) -> ToRevoke:
    """A certificate without client usage cannot connect, so `verify_revocation` signs another with the same serial."""
    credential = entry.credential if "client" in entry.leaf.usages else None
    ports = accepting_ports(Kind.CLIENT, generation)
    revoked = Revoked(entry.leaf.serial, entry.name, when=now, until=entry.leaf.not_after, ports=ports)
    return ToRevoke(revoked, credential)


def accepting_ports(kind: Kind, generation: Generation) -> tuple[Port, ...]:
    """Return the ports that accept a certificate; with a shared CA, both."""
    if generation.authorities.own_peer is None:
        return ("client", "peer")
    return ("peer",) if kind is Kind.PEER else ("client",)


def signed_lists(
    generation: Generation, new: Iterable[Revoked], now: datetime, *, planned: bool
) -> Revocations:
    """With `planned`, the lists are only for a plan: a placeholder CA signs instead of a CA whose key is encrypted."""
    signers = {
        port: ca.placeholder(now) if planned and ca.signs_after_consent else ca
        for port, ca in generation.authorities.by_port.items()
    }
    return crl.revoke(generation.revocations, new, signers, now)


def with_revocations(before: Generation, revocations: Revocations) -> Generation:
    if revocations == before.revocations:
        return before
    new = [entry for entry in revocations.entries if entry.serial not in before.revocations.serials]
    changes = [f"revoked: {entry.name} {entry.serial}" for entry in new] or ["revocation list (new)"]
    return replace(before, revocations=revocations, unsaved_changes=(*before.unsaved_changes, *changes))
