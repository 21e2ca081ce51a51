"""What `status` says of certificates, addresses and connections. Only observes.

A cluster that looks healthy gets one connection to each client URL. The full test is loaded and run only if something fails.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.abilities import has_store
from ...engine.session.session import Session
from ...observed.basis import Basis
from ...observed.certificates import attached
from ...observed.certificates.handshake_failures import certificate_causes, uncertified_addresses
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.report_model import Survey
from ...observed.diagnosis.finding import Layer, StatusFinding, seen_findings
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState
from . import fault_tolerance
from .client_urls import doubts_client_urls
from .connection_report import ConnectionFaults, PriorFindings
from .former_addresses import address_faults


def connection_faults(
    session: Session, state: ClusterState, on_disk: Mapping[str, NodeCertificates], prior: PriorFindings
) -> ConnectionFaults:
    survey = Survey(session.cluster, session.certs.readable(), on_disk, unreachable={}, now=datetime.now(UTC))
    if any(host.copy_of for host in state.hosts.values()):  # a host runs a copy of another node's data
        return ConnectionFaults()  # the copy and its original disturb each other
    if has_store(session.cluster):  # a managed cluster; the rest is for attached ones
        wrong = dict(uncertified_addresses(session.cluster, state, on_disk)) if survey.generation else {}
        wrong |= certificate_causes(survey)  # by node: what is wrong with its certificate
        tested = _test_if_in_doubt(
            session, state, replace(prior, explained_nodes={*prior.explained_nodes, *wrong})
        )
        findings = (
            StatusFinding(
                line, Layer.CONNECTION, Basis.CERTAIN, tuple(name for name in wrong if wrong[name] == line)
            )
            for line in dict.fromkeys(wrong.values())
        )
        return replace(tested, findings=(*findings, *tested.findings), wrong_certificates=tuple(wrong))
    former = address_faults(session, state, on_disk)  # uses of an address that a host no longer has
    tested = _test_if_in_doubt(session, state, replace(prior, readdressed={fault.node for fault in former}))
    blamed = {node for node, _ in tested.blamed_topics}  # for these, the test's own advice wins
    former = [
        fault for fault in former if not (fault.node in blamed and fault.advice.code == "wrong-certificate")
    ]
    of_addresses = [
        StatusFinding(fault.advice, Layer.CONNECTION, Basis.CERTAIN, (fault.node,)) for fault in former
    ]
    of_certificates = seen_findings(Layer.CONNECTION, attached.advice(survey, tested.blamed_topics))
    return replace(
        tested,
        findings=(*of_addresses, *of_certificates, *tested.findings),
        unusable=(*(fault.node for fault in former if fault.failing_url), *tested.unusable),
    )


def _test_if_in_doubt(session: Session, state: ClusterState, prior: PriorFindings) -> ConnectionFaults:
    if describe_split(state):
        return ConnectionFaults()  # a split explains the failures: its members do serve
    unhealthy = any(host.installed and not host.health.ok for host in state.hosts.values())
    broken = unhealthy or state.foreign_hosts or fault_tolerance.broken_links(state) or prior.revision_fell
    if not (broken or doubts_client_urls(state, prior.working_urls)):
        return ConnectionFaults()
    from .connection_causes import find_connection_causes  # noqa: PLC0415 (a healthy cluster needs none of this)

    return find_connection_causes(session, state, prior)
