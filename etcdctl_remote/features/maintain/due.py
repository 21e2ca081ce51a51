"""Decide which work is due, so that an hour without any takes no lock and writes no journal."""

from contextlib import suppress

from ...desired.inventory.abilities import has_store
from ...engine.session.session import Session
from ...errors import Problem
from ...observed.certificates.report_model import APPLICATION, CertReport, Row, Validity
from ...pki.generation import UPKEEP
from ...pki.profiles import Kind
from ...pki.reasons import is_due
from ..backups.list import Listings
from ..status.report import Status

BACKUPS_WITHIN_MAX_AGE = 4
_LEFT_BY_RENEWAL = frozenset({Validity.DIFFERS_FROM_LAPTOP, Validity.NOT_LOADED, Validity.EXPIRED})
"""The verdicts on a host that a renewal has missed, because the host was down or the run was killed."""


def is_backup_due(listings: Listings, status: Status | None) -> bool:
    """Whether a location lacks a recent backup of this history. One that cannot be read is no reason, unless none can."""
    interval = listings.max_age / BACKUPS_WITHIN_MAX_AGE
    cluster_id = status.cluster_id if status and status.leader else None  # without a quorum, no backup counts
    newest = [place.latest_of(cluster_id) for place in listings.places if not place.problem]
    return not newest or any(not backup or listings.read_at - backup.taken_at > interval for backup in newest)


def is_renewal_due(session: Session, report: CertReport) -> bool:
    """Whether a renewal like for like has work."""
    if not has_store(session.cluster):
        return False
    generation = session.certs.readable()
    clients = {client.name for client in session.cluster.clients}

    def has_work(row: Row) -> bool:
        is_client = row.role == APPLICATION
        if row.leaf is None or row.authority or row.is_withdrawn or (is_client and row.node not in clients):
            return False
        kind = Kind.CLIENT if is_client else Kind(row.role)
        ca_end = generation.authorities.signer(kind).not_after if generation else None
        return row.verdict in _LEFT_BY_RENEWAL or is_due(row.leaf, ca_end, report.taken)

    if any(map(has_work, report.rows)):
        return True
    with suppress(Problem):  # an edit that stands in the way of a renewal matters only once that is due
        return bool(generation and session.certs.prepare_leaves(UPKEEP).unsaved_changes)  # for another issuer
    return False
