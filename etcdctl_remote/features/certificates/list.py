"""List the certificates on this computer, on the nodes' disks, and those that members serve. Only observes."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial

from ...desired.inventory.abilities import has_store
from ...engine.session.session import Session
from ...errors import Problem, message_without_host
from ...observed.certificates import attached
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.report_model import CertReport, Survey
from ...observed.connectivity.wire import read_certificates
from ...pki.clients.issued import Issued, for_listing, read_register
from ...pki.generation import Generation
from ...pki.resealing import protection_warnings
from ...pki.rotation import unfinished_ca_notes
from ...remote.host import Host
from ..clients import certificate_rows
from ..clients.departed import departed_notes
from .report_rows import judge


def certs(session: Session, within: timedelta | None = None) -> CertReport:
    """Read and judge the cluster's certificates. Unreachable hosts are included in the report, with the reason.

    A certificate counts as expiring if it ends `within` this time, or by default in the last third of its lifetime.
    """
    if not has_store(session.cluster):
        return _report_attached(session, within)
    cluster = session.cluster
    pki = cluster.pki
    generation, store_problem = _read_store(session)
    register, register_problem = _read_register(session)
    survey = _survey(session, partial(read_certificates, cluster, generation), within)
    applications = for_listing(register, generation.revocations.serials if generation else (), survey.now)
    survey = replace(survey, generation=generation, applications=applications, register=register)
    return CertReport(
        cluster.name,
        taken=survey.now,
        rows=(*judge(survey), *certificate_rows.rows(session, survey)),
        notes=(
            *_notes(session, generation, store_problem, register_problem),
            *map(str, departed_notes(session)),
        ),
        unreachable=survey.unreachable,
        damaged=store_problem or register_problem,
        leaf_days=0 if pki.external else pki.leaf_days,
        ca_days=0 if pki.external else pki.ca_days,
    )


def _report_attached(session: Session, within: timedelta | None) -> CertReport:
    """Report on an attached cluster: another tool manages it, so we have no store to compare its certificates with."""
    survey = _survey(session, session.observer.certificates_of, within)
    rows = tuple(attached.rows(survey))
    notes = _former_addresses(session, survey.nodes)
    return CertReport(session.cluster.name, survey.now, rows, notes, survey.unreachable, from_store=False)


def _survey(session: Session, read: Callable[[Host], NodeCertificates], within: timedelta | None) -> Survey:
    """Read every host. The result has nothing of the certificate store yet."""
    nodes, failed = session.fleet.ask_all(read, "read certificates")
    problems = {**session.unreachable, **failed}
    unreachable = {name: message_without_host(name, problem) for name, problem in problems.items()}
    hints = {name: problem.hint for name, problem in problems.items()}
    return Survey(session.cluster, None, nodes, unreachable, datetime.now(UTC), within, hints=hints)


def _former_addresses(session: Session, nodes: Mapping[str, NodeCertificates]) -> tuple[str, ...]:
    """If a certificate lacks its node's address, the node may have moved: name the settings that still have the old one."""
    if not any(file.missing_addresses for on_node in nodes.values() for file in on_node.attached_files):
        return ()
    faults = session.observer.address_faults(session.observe(), certificates={})
    return tuple(f"to fix after the certificates below: {fault}" for fault in faults)


def _read_register(session: Session) -> tuple[tuple[Issued, ...], str]:
    """Read the certificates of applications; or say why the register cannot be read."""
    try:
        return read_register(session.certs.store().root), ""
    except Problem as problem:
        return (), (f"{problem.message}: {problem.hint}" if problem.hint else problem.message)


def _read_store(session: Session) -> tuple[Generation | None, str]:
    """Return the store's certificates, or why they cannot be read. A damaged store must not hide the nodes' rows."""
    try:
        return session.certs.load(), ""
    except Problem as problem:
        return None, (f"{problem.message}: {problem.hint}" if problem.hint else problem.message)


def _notes(
    session: Session, generation: Generation | None, store_problem: str, register_problem: str
) -> Iterator[str]:
    if store_problem:
        yield f"the certificate store cannot be read, so the nodes are not compared with it: {store_problem}"
    elif generation is None:
        yield f"there is no certs/{session.cluster.name} next to the inventory, so the nodes are not compared with it"
    else:
        yield from (*map(str, unfinished_ca_notes(generation)), *protection_warnings(session.certs.store()))
    if register_problem:
        yield f"the register of applications cannot be read: {register_problem}"
