"""Decide which certificates a deploy renews: those that are due, if this computer can sign without a person's help."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from ...engine.session.session import Session
from ...pki.clients import client_certificates
from ...pki.generation import EXPIRED, Due, Generation
from ...pki.profiles import Kind
from ...pki.reasons import is_due
from ...values.codes import Coded
from ...values.quantities import pluralize
from .signing import why_cannot_sign

DUE = Due(within=None)


@dataclass(frozen=True)
class RenewalChoice:
    due: Due
    warnings: tuple[str, ...] = ()


def choose_renewal(session: Session) -> RenewalChoice:
    """A CA replacement that is under way renews all certificates itself."""
    generation = session.certs.readable()
    count = _count_due(session, generation) if generation and not generation.rotation else 0
    if not (generation and count):
        return RenewalChoice(EXPIRED)
    obstacle = why_cannot_sign(session.certs.store(), generation, session.cluster) or _why_not_kept(session)
    if not obstacle:
        return RenewalChoice(DUE)
    text = f"{pluralize(count, 'certificate')} due, and not renewed, because {obstacle}"
    return RenewalChoice(
        EXPIRED, (Coded("renewal-left", f"{text}: run `rotate-certs` in a folder that can"),)
    )


def _why_not_kept(session: Session) -> str:
    """A CI job may unpack the same store for each run. After a renewal, that store would be outdated for good."""
    this_run = session.journal.run if session.journal else ""
    if session.cluster.pki.shared or any(entry["run"] != this_run for entry in session.past_entries()):
        return ""
    return "this folder is new, and without `pki.shared` its store may be thrown away"


def _count_due(session: Session, generation: Generation) -> int:
    now = datetime.now(UTC)
    issued = client_certificates.newest(session.certs.store())
    of_clients = (issued[client.name].leaf for client in session.cluster.clients if client.name in issued)
    signer = generation.authorities.signer
    leaves = [(leaf, signer(kind)) for (_, kind), leaf in generation.leaves.items()]
    leaves += [(leaf, signer(Kind.CLIENT)) for leaf in of_clients]
    return sum(is_due(leaf, ca.not_after, now) for leaf, ca in leaves)
