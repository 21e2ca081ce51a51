"""Why members cannot connect to each other: their certificates, their names, or a firewall. Only observes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ....observed.certificates.handshake_failures import certificate_causes, uncertified_addresses
from ....observed.certificates.on_node import NodeCertificates
from ....observed.certificates.report_model import Survey
from ....observed.diagnosis.member_cause import find_cause
from ....observed.host.findings import Finding
from ....observed.state import ClusterState, quorum
from ....pki.generation import Generation
from ....plan import fault_tolerance
from ....preflight import checks
from ....preflight.names import NAMES
from ....values.codes import Coded, coded
from ...session.session import Session


@dataclass(frozen=True)
class ConnectionFaults:
    """The advice, causes first, and the nodes whose failed connections need no other explanation."""

    advice: tuple[Coded, ...] = ()
    explained: tuple[str, ...] = ()


def wrong_certificates(session: Session, on_disk: Mapping[str, NodeCertificates]) -> dict[str, Coded]:
    """Return the advice for each node whose certificates allow no connection."""
    return certificate_causes(
        Survey(session.cluster, session.certs.readable(), on_disk, {}, datetime.now(UTC))
    )


def connection_faults(
    session: Session, state: ClusterState, on_disk: Mapping[str, NodeCertificates], *, expired: bool
) -> ConnectionFaults:
    """Test the connections that look broken. A wrong or `expired` certificate explains every failed handshake."""
    generation = session.certs.readable()
    if generation is None and fault_tolerance.broken_links(state):
        return ConnectionFaults(
            (Coded("no-peer-link", f"{fault_tolerance.describe(state)}: see `logs --level warn`"),)
        )
    if generation is None or any(host.copy_of for host in state.hosts.values()):
        return ConnectionFaults()
    causes = dict(uncertified_addresses(session.cluster, state, on_disk))
    causes |= wrong_certificates(session, on_disk)
    leaves = not (causes or expired)
    link_faults = _test_broken_links(session, generation, state, leaves=leaves)
    findings = (*link_faults, *_test_unhealthy_members(session, generation, state, leaves=leaves))
    name_faults = [finding for finding in findings if finding.check == NAMES]
    lines = [f"{finding.node}: {finding.message}" for finding in dict.fromkeys((*name_faults, *findings))]
    if (cut := fault_tolerance.broken_links(state)) and not (causes or name_faults):
        fix = "open that port" if link_faults else f"see `logs --node {min(link.first for link in cut)}`"
        lines.insert(0, f"{fault_tolerance.describe(state)}: {fix}")
    advice = (*dict.fromkeys(causes.values()), *coded("no-peer-link", lines))
    return ConnectionFaults(advice, (*causes, *(state.stalled if name_faults else ())))


def _test_broken_links(
    session: Session, generation: Generation, state: ClusterState, *, leaves: bool
) -> tuple[Finding, ...]:
    """Test the peer port between healthy members that have no link."""
    ends = {name for link in fault_tolerance.broken_links(state) for name in (link.first, link.second)}
    nodes = ends & state.hosts.keys()
    if not nodes:
        return ()
    return checks.find_blocked_peers(
        session.cluster, generation, session.fleet, nodes, list(state.serving), leaves=leaves
    )


def _test_unhealthy_members(
    session: Session, generation: Generation, state: ClusterState, *, leaves: bool
) -> tuple[Finding, ...]:
    """Test the peer connections of members that run, are unhealthy, and have no fault on their own host."""
    running = [
        name
        for name, host in state.hosts.items()
        if host.unit.running and not find_cause(session.cluster, state, name)
    ]
    unhealthy = [name for name in state.stalled if name in running]
    if not unhealthy or len(running) < quorum(state.size(len(session.cluster.nodes))):
        return ()
    fleet = replace(session.fleet, hosts={name: session.fleet.hosts[name] for name in running})
    findings = checks.find_blocked_peers(session.cluster, generation, fleet, unhealthy, leaves=leaves)
    # Every finding of a host has all of that host's firewall commands.
    return tuple({(finding.node, finding.check): finding for finding in findings}.values())
