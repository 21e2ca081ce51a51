"""Keep to the nodes that are deployed. Cron's inventory may list others, and may lack some of them."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from ...desired.inventory.abilities import has_store
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...observed.certificates.report_model import CertReport, Row, Validity
from ...pki.reasons import is_due
from ...values.finding import Finding
from ...values.fix import by_hand


def with_deployed_nodes(session: Session) -> Session:
    """Leave out the nodes that have not been added yet, or have been removed."""
    if not has_store(session.cluster):
        return session
    generation = session.certs.readable()
    installed = {name for name, host in session.records.hosts.items() if host.directory}
    deployed = (installed - session.records.removed_nodes) | session.records.listed_nodes
    deployed |= generation.nodes if generation else set()
    others = {node.name for node in session.cluster.nodes} - deployed
    return session.apart_from(others) if len(others) < len(session.cluster.nodes) else session


def with_renewable_nodes(session: Session) -> Session:
    """Leave out the nodes that have no certificates to renew, in the store or on their host."""
    generation = session.certs.readable()
    if generation is None:  # the renewal explains that
        return session
    blank = {name for name, host in session.records.hosts.items() if not host.directory}
    others = ({node.name for node in session.cluster.nodes} - generation.nodes) | blank
    return session.apart_from(others) if len(others) < len(session.cluster.nodes) else session


def without_wished_names(report: CertReport) -> CertReport:
    """Drop the fault that a certificate lacks a name of the inventory. If a member needs that name, `status` says so."""

    def as_deployed(row: Row) -> Row:
        return replace(row, faults=tuple(fault for fault in row.faults if fault.code != Validity.WRONG_NAMES))

    return replace(report, rows=tuple(map(as_deployed, report.rows))) if report.from_store else report


def about_unlisted_members(session: Session, now: datetime) -> Iterator[Finding]:
    """Name the members that the inventory lacks, once their certificates are due."""
    generation = session.certs.readable()
    if generation is None:
        return
    unlisted = session.records.listed_nodes - {node.name for node in session.cluster.nodes}
    for name in sorted(unlisted):
        ends = [
            leaf.not_after
            for (node, kind), leaf in generation.leaves.items()
            if node == name and is_due(leaf, generation.authorities.signer(kind).not_after, now)
        ]
        if ends:
            problem = f"{name} is not renewed, because this inventory lacks it: its certificates end on {min(ends):%Y-%m-%d}"
            yield Finding("renewal-left", problem, by_hand(FETCH))
