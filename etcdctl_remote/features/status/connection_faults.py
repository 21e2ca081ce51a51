"""What `status` says of certificates, addresses and connections. Only observes.

A cluster that looks healthy gets one connection to each client URL. The full test is loaded and run only if something fails.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.abilities import has_store
from ...engine.session.session import Session
from ...observed.certificates import attached
from ...observed.certificates.handshake_failures import certificate_causes, uncertified_addresses
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.report_model import Survey
from ...observed.diagnosis.split import describe_split
from ...observed.host.addresses import AddressFault
from ...observed.state import ClusterState
from ...values.basis import Basis
from ...values.finding import Finding, Layer, Trait, anywhere, consequences
from . import fault_tolerance
from .client_urls import doubts_client_urls
from .connection_report import ConnectionFaults, ConnectionScope
from .former_addresses import address_faults
from .status_advice import CERTIFICATES, cut_off_by_certificate

_AT_FORMER_ADDRESS = (
    "unhealthy", "no-peer-link", "client-url-fails", "client-port-closed", "wrong-certificate", "new-address",
    "first-identity", "not-in-inventory",
)  # fmt: skip
"""The codes of what fails while a member uses an address that its host has lost. Wrong data is never among them."""


def connection_faults(
    session: Session, state: ClusterState, on_disk: Mapping[str, NodeCertificates], scope: ConnectionScope
) -> ConnectionFaults:
    if any(host.copy_of for host in state.hosts.values()):  # a host runs a copy of another node's data
        return ConnectionFaults()  # the copy and its original disturb each other
    survey = Survey(session.cluster, session.certs.readable(), on_disk, unreachable={}, now=datetime.now(UTC))
    if has_store(session.cluster):
        wrong = list(_wrong_certificates(survey, state))
        tested = _test_if_in_doubt(
            session, state, replace(scope, left_out={*scope.left_out, *(each.node for each in wrong)})
        )
        return replace(tested, findings=(*wrong, *tested.findings))
    former = list(map(_about_former_address, address_faults(session, state, on_disk)))
    tested = _test_if_in_doubt(session, state, scope)
    return replace(tested, findings=(*former, *tested.findings, *attached.findings(survey)))


def _wrong_certificates(survey: Survey, state: ClusterState) -> Iterator[Finding]:
    """Find the nodes whose certificates are not those of our store."""
    wrong = dict(uncertified_addresses(survey.cluster, state, survey.nodes)) if survey.generation else {}
    for name, finding in (wrong | certificate_causes(survey)).items():
        placed = replace(
            finding, nodes=(name,), basis=Basis.CERTAIN, layer=Layer.IDENTITY, topic=CERTIFICATES
        )
        explains = cut_off_by_certificate(survey.cluster, state, name)
        yield replace(placed, explains=explains, traits=Trait.BLOCKS_CLIENTS)


def _about_former_address(fault: AddressFault) -> Finding:
    return replace(
        fault.finding,
        basis=Basis.CERTAIN,
        layer=Layer.IDENTITY,
        explains=consequences(fault.finding.nodes, *_AT_FORMER_ADDRESS) | anywhere("no-cause-found"),
        traits=Trait.BLOCKS_CLIENTS if fault.failing_url else Trait.NONE,
    )


def _test_if_in_doubt(session: Session, state: ClusterState, scope: ConnectionScope) -> ConnectionFaults:
    if describe_split(state):
        return ConnectionFaults()  # a split explains the failures: its members do serve
    unhealthy = any(host.installed and not host.health.ok for host in state.hosts.values())
    broken = unhealthy or state.foreign_hosts or fault_tolerance.broken_links(state) or scope.revision_fell
    if not (broken or doubts_client_urls(state, scope.working_urls)):
        return ConnectionFaults()
    from .connection_causes import find_connection_causes  # noqa: PLC0415 (a healthy cluster needs none of this)

    return find_connection_causes(session, state, scope)
