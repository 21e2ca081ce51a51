"""What `status` says of certificates, addresses and connections. Only observes.

A cluster that looks healthy gets one connection to each client URL. The full test is loaded and run only if something fails.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.abilities import has_store
from ...engine.rollout import pending_change
from ...engine.session.session import Session
from ...observed.certificates import attached
from ...observed.certificates.handshake_failures import certificate_causes, uncertified_addresses
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.report_model import Survey
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState
from ...values.basis import Basis
from ...values.finding import Finding, Trait, anywhere
from .client_urls import WorkingUrls, address_faults, doubts_client_urls
from .fault_tolerance import broken_links
from .report import Links
from .status_advice import about_certificates

_REJECTIONS = anywhere("client-rejected")
"""Beside a fault of its own, a member may have rejected another member, or our test."""


def connection_faults(
    session: Session,
    state: ClusterState,
    on_disk: Mapping[str, NodeCertificates],
    working: WorkingUrls,
    *,
    revision_fell: bool,
) -> tuple[list[Finding], Links]:
    if any(host.copy_of for host in state.hosts.values()):  # a host runs a copy of another node's data
        return [], {}  # the copy and its original disturb each other
    cluster = session.cluster
    survey = Survey(cluster, session.certs.readable(), on_disk, unreachable={}, now=datetime.now(UTC))
    left_out = set(pending_change.advice(cluster, state))  # the nodes in the middle of a change
    if has_store(cluster):
        findings = list(_wrong_certificates(survey, state))
        left_out.update(finding.node for finding in findings)
    else:
        findings = address_faults(session, state, on_disk)
    links: Links = {}
    # A split explains the failures: its members do serve.
    if (revision_fell or _is_in_doubt(state, working)) and not describe_split(state):
        from .connection_causes import find_connection_causes  # noqa: PLC0415 (a healthy cluster needs none of this)

        causes, links = find_connection_causes(session, state, left_out, revision_fell=revision_fell)
        findings += causes
    findings += attached.findings(survey)
    return [replace(finding, explains=finding.explains | _REJECTIONS) for finding in findings], links


def _is_in_doubt(state: ClusterState, working: WorkingUrls) -> bool:
    unhealthy = any(host.installed and not host.health.ok for host in state.hosts.values())
    return bool(unhealthy or state.foreign_hosts or broken_links(state)) or doubts_client_urls(state, working)


def _wrong_certificates(survey: Survey, state: ClusterState) -> Iterator[Finding]:
    """Find the nodes whose certificates are not those of our store."""
    wrong = dict(uncertified_addresses(survey.cluster, state, survey.nodes)) if survey.generation else {}
    for name, finding in (wrong | certificate_causes(survey)).items():
        placed = replace(finding, nodes=(name,), basis=Basis.CERTAIN, traits=Trait.BLOCKS_CLIENTS)
        yield about_certificates(survey.cluster, state, placed)
