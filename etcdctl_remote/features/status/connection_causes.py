"""What the connection test adds to `status`: its causes, and the nodes whose trouble they explain. Only observes.

A cause's `node` is where to fix it; its `victims` are unhealthy because of it. It is *decisive* if seen, not just inferred.
"""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.session.connectivity import Connectivity, follow_connections
from ...engine.session.session import Session
from ...observed.connectivity.attempt import Reach
from ...observed.connectivity.cause import DATA_DIR, DATA_TOPICS, ConnectionCause
from ...observed.connectivity.client_check import verifies
from ...observed.connectivity.evidence import Attempt, ConnectionEvidence
from ...observed.connectivity.setup import Port
from ...observed.connectivity.wording import without_cause
from ...observed.diagnosis.finding import Layer, StatusFinding, seen_findings
from ...observed.diagnosis.member_cause import nodes_with_own_cause
from ...observed.diagnosis.start_obstacles import fails_to_start
from ...observed.state import ClusterState, quorum
from ...values.codes import Coded
from . import fault_tolerance
from .connection_report import ConnectionFaults, PriorFindings


def find_connection_causes(session: Session, state: ClusterState, prior: PriorFindings) -> ConnectionFaults:
    advised_elsewhere = {*prior.explained_nodes, *nodes_with_own_cause(session.cluster, state)}
    test = follow_connections(session, state, advised_elsewhere, revision_fell=prior.revision_fell)
    lost_data = {
        node for node in state.hosts if _may_have_lost_data(session.cluster, test.evidence, test.causes, node)
    }
    causes = [cause for cause in test.causes if not _would_mislead(cause, prior, lost_data)]
    unreported = [cause for cause in causes if not _has_other_advice(cause, prior)]
    victims = {node for cause in causes for node in cause.victims if _is_unhealthy(state, node)}
    if victims and not state.has_quorum:
        victims.update(state.up_but_not_serving)  # they wait for a quorum
    urgent = [cause for cause in unreported if _is_urgent(cause, state, victims)]
    warnings = [cause for cause in unreported if cause not in urgent]
    has_proven_cause = any(cause.basis.is_decisive and cause.victims & victims for cause in causes)
    explained_victims = victims if has_proven_cause else set()
    explained = {*explained_victims, *advised_elsewhere, *prior.expired, *prior.readdressed}
    unexplained = _without_cause(session.cluster, state, test, explained)
    return ConnectionFaults(
        findings=(
            *test.findings(urgent, Layer.CONNECTION),
            *unexplained,
            *test.findings(warnings, Layer.WARNING),
        ),
        explained=frozenset(explained_victims - advised_elsewhere - lost_data),
        unusable=tuple(cause.node for cause in causes if cause.blocks_clients),
        blamed_topics=frozenset((cause.node, cause.topic) for cause in unreported),
        links=_links(test),
    )


def _would_mislead(cause: ConnectionCause, prior: PriorFindings, lost_data: Collection[str]) -> bool:
    """Whether to leave a cause out. A member that has lost its data must not be helped to start without it."""
    exits_without_data = cause.symptom.code == "unhealthy" and cause.node in lost_data
    return exits_without_data or (prior.restoring and cause.topic in DATA_TOPICS)


def _has_other_advice(cause: ConnectionCause, prior: PriorFindings) -> bool:
    if cause.symptom.code == "certificate-expired":
        return cause.node in prior.expired
    return cause.node in prior.readdressed and cause.symptom.code != "needs-repair"


def _is_urgent(cause: ConnectionCause, state: ClusterState, victims: set[str]) -> bool:
    """Whether a cause does harm now. One that is only inferred is not urgent on a host where etcd fails to start."""
    does_harm = cause.side is Port.PEER or cause.blocks_clients or cause.victims & victims
    if not does_harm:
        return False
    host = state.hosts.get(cause.node)
    return cause.basis.is_decisive or host is None or not fails_to_start(host)


def _is_unhealthy(state: ClusterState, node: str) -> bool:
    return node not in state.hosts or not state.hosts[node].health.ok


def _may_have_lost_data(
    cluster: ClusterSpec, evidence: ConnectionEvidence, causes: Collection[ConnectionCause], node: str
) -> bool:
    """Whether a node without data may have been a member. `status` must report that, whatever else is wrong there."""
    member = evidence.members.get(node)
    has_data_dir_cause = any((cause.node, cause.topic) == (node, DATA_DIR) for cause in causes)
    if member is None or member.has_data or has_data_dir_cause:
        return False
    entry = member.entry_in(evidence.usual_member_list)
    return entry.started if entry else cluster.cluster_id is not None  # unlisted: if the cluster has formed


def _without_cause(
    cluster: ClusterSpec, state: ClusterState, test: Connectivity, explained: Collection[str]
) -> list[StatusFinding]:
    """Report the members and links that fail without a known cause, although enough members run."""
    if explained or any(cause.side is Port.PEER and cause.basis.is_decisive for cause in test.causes):
        return []
    verb = "confirmed" if any(cause.side is Port.PEER for cause in test.causes) else "found"
    running = sum(host.unit.running for host in state.hosts.values())
    enough_run = state.has_quorum or running >= quorum(state.voter_count(len(cluster.nodes)))
    stalled = [name for name in state.up_but_not_serving if not state.hosts[name].may_be_serving]
    if stalled and enough_run:
        return seen_findings(Layer.WARNING, [without_cause(test.evidence, stalled, verb)], *stalled)
    if cut := fault_tolerance.broken_links(state):
        ends = sorted({name for link in cut for name in (link.first, link.second)})
        link = Coded("no-peer-link", fault_tolerance.describe(state))
        return seen_findings(Layer.WARNING, [link, without_cause(test.evidence, ends, verb)], *ends)
    return []


def _links(test: Connectivity) -> dict[tuple[str, str], str]:
    """Take the best outcome for each pair: a member may have several peer URLs."""
    to_peers = [attempt for attempt in test.evidence.attempts if attempt.path.side is Port.PEER]
    links = {
        (attempt.path.source, attempt.path.target): _outcome_for_etcd(test, attempt)
        for attempt in sorted(to_peers, key=lambda attempt: attempt.works)  # the last one wins
    }
    return {} if set(links.values()) <= {Reach.OK, Reach.UNTRIED} else dict(links)


def _outcome_for_etcd(test: Connectivity, attempt: Attempt) -> Reach:
    """Return the outcome that etcd itself would get.

    Our connection accepts any certificate, and etcd rejects some by closing after the handshake.
    """
    path = attempt.path
    ends = (path.source, path.target)
    if not any(
        cause.about_certificates and cause.side is Port.PEER and cause.node in ends for cause in test.causes
    ):
        return attempt.outcome
    source = test.evidence.members[path.source]
    now = datetime.fromtimestamp(source.observed.clock, UTC)
    is_verified = verifies(attempt.reply.chain, path.url, source.trusted(Port.PEER), now)
    is_unverified = attempt.works and bool(attempt.reply.chain) and not is_verified
    return Reach.REJECTED if is_unverified or attempt.outcome is Reach.CLOSED else attempt.outcome
