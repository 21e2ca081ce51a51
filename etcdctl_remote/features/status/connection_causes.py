"""What the connection test adds to `status`: its causes, and the nodes whose trouble they explain. Only observes.

A cause's `node` is where to fix it; its `victims` are unhealthy because of it.
"""

from collections.abc import Collection
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.session.connectivity import follow_connections
from ...engine.session.session import Session
from ...observed.connectivity.attempt import Reach
from ...observed.connectivity.cause import DATA_DIR, DATA_TOPICS
from ...observed.connectivity.client_check import verifies
from ...observed.connectivity.evidence import Attempt, ConnectionEvidence
from ...observed.connectivity.setup import Port
from ...observed.connectivity.wording import Connectivity, without_cause
from ...observed.diagnosis.data_loss import never_joined
from ...observed.diagnosis.member_cause import nodes_with_own_cause
from ...observed.diagnosis.start_obstacles import fails_to_start
from ...observed.state import ClusterState, quorum
from ...values.finding import ANY_MEMBER_FAULT, Finding, Layer, Trait, anywhere, consequences
from . import fault_tolerance
from .during_restore import RESTORE, unless_restoring


def find_connection_causes(
    session: Session, state: ClusterState, left_out: Collection[str], *, revision_fell: bool
) -> tuple[list[Finding], dict[tuple[str, str], str]]:
    """Test the connections of all members but those `left_out`. Return the findings, and the outcome of each link."""
    left_out = {*left_out, *nodes_with_own_cause(session.cluster, state)}
    test = follow_connections(session, state, left_out, revision_fell=revision_fell)
    joined = (node for node in state.hosts if not never_joined(session.cluster, state, node))
    lost_data = {node for node in joined if _may_have_lost_data(session.cluster, test.evidence, node)}
    causes = [
        _placed(cause, state, keeps_advice=left_out | lost_data)
        for cause in test.causes
        if not (cause.code == "unhealthy" and cause.node in lost_data)  # it must not be helped to start empty
    ]
    unexplained = () if left_out else _without_cause(session.cluster, state, test.evidence, lost_data)
    return [*unexplained, *test.findings(causes)], _links(test)


def _placed(cause: Finding, state: ClusterState, keeps_advice: Collection[str]) -> Finding:
    """Give a cause its layer, and let it replace the usual advice on its victims, except on those in `keeps_advice`."""
    victims = {node for node in cause.victims if node not in state.hosts or not state.hosts[node].health.ok}
    does_harm = victims or cause.has(Trait.PEER_PORT | Trait.BLOCKS_CLIENTS)
    if victims and not state.has_quorum:
        victims.update(state.up_but_not_serving)  # they wait for a quorum
    if cause.topic == DATA_DIR:  # its data is not lost, but lies in another directory
        keeps_advice = set(keeps_advice) - {cause.node}
    explains = consequences(victims.difference(keeps_advice), ANY_MEMBER_FAULT)
    if explains:
        explains |= anywhere("no-quorum")
    if victims or cause.has(Trait.PEER_PORT):
        explains |= anywhere("no-cause-found") | consequences(state.serving, "no-peer-link")
    host = state.hosts.get(cause.node)
    is_guess = not cause.basis.is_decisive and host and fails_to_start(host)
    return replace(
        cause,
        layer=Layer.CONNECTION if does_harm and not is_guess else Layer.WARNING,
        explains=explains,
        yields_to=RESTORE if cause.topic in DATA_TOPICS else frozenset(),
    )


def _may_have_lost_data(cluster: ClusterSpec, evidence: ConnectionEvidence, node: str) -> bool:
    """Whether a node without data may have been a member. `status` must report that, whatever else is wrong there."""
    member = evidence.members.get(node)
    if member is None or member.has_data:
        return False
    entry = member.entry_in(evidence.usual_member_list)
    return entry.started if entry else cluster.cluster_id is not None  # unlisted: if the cluster has formed


def _without_cause(
    cluster: ClusterSpec, state: ClusterState, evidence: ConnectionEvidence, lost_data: Collection[str]
) -> list[Finding]:
    """Report the members and links that fail although enough members run. A proven cause replaces these findings."""
    running = sum(host.unit.running for host in state.hosts.values())
    enough_run = state.has_quorum or running >= quorum(state.voter_count(len(cluster.nodes)))
    stalled = [
        name
        for name in state.up_but_not_serving
        if not (state.hosts[name].may_be_serving or name in lost_data)
    ]
    if stalled and enough_run:
        return unless_restoring([without_cause(evidence, stalled)])
    if ends := fault_tolerance.unlinked_members(state):
        link = Finding("no-peer-link", fault_tolerance.describe(state), nodes=ends, layer=Layer.WARNING)
        return [link, without_cause(evidence, ends)]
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
    on_certificates = (cause for cause in test.causes if cause.has(Trait.CERTIFICATES))
    if not any(cause.has(Trait.PEER_PORT) and cause.node in ends for cause in on_certificates):
        return attempt.outcome
    source = test.evidence.members[path.source]
    now = datetime.fromtimestamp(source.observed.clock, UTC)
    is_verified = verifies(attempt.reply.chain, path.url, source.trusted(Port.PEER), now)
    is_unverified = attempt.works and bool(attempt.reply.chain) and not is_verified
    return Reach.REJECTED if is_unverified or attempt.outcome is Reach.CLOSED else attempt.outcome
