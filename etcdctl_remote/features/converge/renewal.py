"""Decide which certificates a deploy renews: those that are due, if this computer can sign without a person's help."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from ...engine.session.session import Session
from ...pki.clients import client_certificates
from ...pki.generation import EXPIRED, Due, Generation
from ...values.codes import Coded
from ...values.quantities import pluralize
from .signing import why_cannot_sign

DUE = Due(within=None)


@dataclass(frozen=True)
class Renewal:
    due: Due
    warnings: tuple[str, ...] = ()


def choose_renewal(session: Session) -> Renewal:
    """A CA replacement that is under way renews all certificates itself."""
    generation = session.certs.readable()
    if generation is None or generation.rotation:
        return Renewal(EXPIRED)
    obstacle = why_cannot_sign(session.certs.store(), generation, session.cluster)
    if not obstacle:
        return Renewal(DUE)
    if count := _count_due(session, generation):
        text = f"{pluralize(count, 'certificate')} due, and not renewed, because {obstacle}"
        return Renewal(EXPIRED, (Coded("renewal-left", f"{text}: run `rotate-certs` where the CA can sign"),))
    return Renewal(EXPIRED)


def _count_due(session: Session, generation: Generation) -> int:
    now = datetime.now(UTC)
    issued = client_certificates.newest(session.certs.store())
    of_clients = (issued[client.name].leaf for client in session.cluster.clients if client.name in issued)
    leaves = (*generation.leaves.values(), *of_clients)
    return sum(leaf.not_after - now <= leaf.last_third for leaf in leaves)
