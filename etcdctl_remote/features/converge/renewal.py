"""Decide which certificates a deploy renews: those that are due, if this computer can sign without a person's help."""

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.session.checkout import is_thrown_away
from ...engine.session.session import Session
from ...errors import UsageError
from ...pki.clients import client_certificates
from ...pki.generation import DUE, EXPIRED, Due, Generation
from ...pki.profiles import Kind
from ...pki.reasons import is_due
from ...plan.journal_entries import entries, journal_path, read_lines
from ...values.codes import Coded
from ...values.quantities import pluralize
from .signing import why_cannot_sign

MAY_BE_THROWN_AWAY = "this folder is new, and without `pki.shared` its store may be thrown away"
"""A CI job may unpack the same store for each run. After a renewal, that store would be outdated for good."""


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


def is_new_folder(cluster: ClusterSpec, this_run: str = "") -> bool:
    """Whether the journal shows no other run, or only those of the same CI job."""
    if is_thrown_away(cluster):
        return True
    with suppress(UsageError):  # tasks that write report a journal that cannot be read
        return all(entry["run"] == this_run for entry in entries(read_lines(journal_path(cluster.source))))
    return True


def _why_not_kept(session: Session) -> str:
    is_new = is_new_folder(session.cluster, session.journal.run if session.journal else "")
    return MAY_BE_THROWN_AWAY if is_new and not session.cluster.pki.shared else ""


def _count_due(session: Session, generation: Generation) -> int:
    now = datetime.now(UTC)
    issued = client_certificates.newest(session.certs.store())
    of_clients = (issued[client.name].leaf for client in session.cluster.clients if client.name in issued)
    signer = generation.authorities.signer
    nodes = {node.name for node in session.cluster.nodes}
    leaves = [(leaf, signer(kind)) for (node, kind), leaf in generation.leaves.items() if node in nodes]
    leaves += [(leaf, signer(Kind.CLIENT)) for leaf in of_clients]
    return sum(is_due(leaf, ca.not_after, now) for leaf, ca in leaves)
