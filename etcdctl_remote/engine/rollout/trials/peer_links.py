"""Refuse to restart members that could not reconnect to their peers.

If such a member is already unhealthy, the gate allows its restart, but the run would wait for it in vain. If it is
healthy, it still uses connections from before a port was closed or a certificate expired. The restart would
disconnect it.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from ....errors import Refused
from ....observed.connectivity.setup import Port
from ....observed.diagnosis.start_obstacles import doubts
from ....observed.state import ClusterState
from ....plan.permit import intents_of
from ....plan.quorum_gate import Act
from ....plan.step import Plan
from ....plan.steps.membership import MoveMember
from ....plan.steps.node import WriteFiles
from ....values.finding import Trait
from ...session.session import Session

_HINT = "fix the problem shown for each host, then run the task again"


def refuse_partitioned(session: Session, state: ClusterState) -> None:
    """Refuse if an unhealthy member and its peers cannot reach each other. If all members are healthy, test nothing.

    `state` must be stable, so that a member that has just restarted is healthy again.
    """
    if not state.up_but_not_serving:
        return
    reasons = broken_connections(session, state, state.up_but_not_serving, tls=False)
    if reasons and (refusal := closed_port_refusal(state, reasons, session.observe())):
        raise refusal


def refuse_unreachable_peers(
    session: Session, state: ClusterState, plan: Plan, *, dry_run: bool = False
) -> None:
    """Refuse a plan that stops serving members to start them again, if they and their peers could not reconnect.

    A member that could not be asked counts as serving. If the plan changes certificates, problems with the present
    ones are ignored. If it moves members, the task has checked the new addresses instead.
    """
    serving = {
        name: host for name, host in state.hosts.items() if name in state.serving or host.may_be_serving
    }
    intents = intents_of(plan.steps)
    restarting = {
        intent.target for intent in intents if intent.act is Act.RESTART and intent.target in serving
    }
    if not restarting or any(isinstance(step, MoveMember) for step in plan.steps):
        return
    for name in sorted(restarting):
        for doubt in doubts(serving[name]):
            session.ui.warn(f"{name} may not start again: {doubt}")
    if len(serving) == 1:  # it has no peers to reconnect to
        return
    writes = [step for step in plan.steps if isinstance(step, WriteFiles)]
    written = (item.path for step in writes for group in (step.files, step.links) for item in group)
    keeps_certificates = not any(path.startswith(session.cluster.paths.pki) for path in written)
    healthy = replace(state, hosts=serving)
    if reasons := broken_connections(session, healthy, restarting, tls=keeps_certificates, tell=dry_run):
        message = (
            f"members of {session.cluster.name} would not be able to reconnect to each other after a restart: only "
            "their existing connections still work"
        )
        raise Refused.unchanged(message, _HINT, reasons)


def broken_connections(
    session: Session, state: ClusterState, nodes: Collection[str], *, tls: bool, tell: bool = False
) -> dict[str, str]:
    """Return, by host, why these nodes and their peers could not connect, even after a restart of the nodes.

    Wrong certificates count only with `tls`. An inferred cause becomes a warning, and an untestable connection is
    ignored. With `tell`, a test that passes is reported too.
    """
    from ...session.connectivity import follow_connections  # noqa: PLC0415 (most changes restart no member)

    test = follow_connections(session, state, sides=[Port.PEER])
    # `victims` are the nodes that a cause makes unhealthy. That one has never joined says nothing about its connections.
    network_causes = [
        cause
        for cause in test.causes
        if cause.victims & set(nodes)
        and cause.code != "never-started"
        and not cause.has(Trait.CERTIFICATES | Trait.NEEDS_RESTART)
    ]
    certificate_causes = [
        cause
        for cause in test.causes
        if tls
        and cause.has(Trait.CERTIFICATES)
        and not (cause.has(Trait.MENDED_BY_RESTART) and cause.node in nodes)
    ]
    causes = [*network_causes, *certificate_causes]
    for warning in test.findings(cause for cause in causes if not cause.basis.is_decisive):
        session.ui.warn(warning.sentence)
    reasons = test.by_node([cause for cause in causes if cause.basis.is_decisive])
    if tell and not reasons and test.evidence.members:
        session.ui.tell(test.summary)
    return reasons


def closed_port_refusal(
    before: ClusterState, reasons: Mapping[str, str], after: ClusterState
) -> Refused | None:
    """Return a refusal if ports that were closed between two observations disconnect a member.

    A port also closes when its process exits. So a member counts only if the same process ran in both observations
    and is still unhealthy.
    """
    same_processes = _stalled_pids(before).items() & _stalled_pids(after).items()  # (node, pid) pairs
    names = sorted(name for name, _ in same_processes)
    if not names:
        return None
    singular = len(names) == 1
    message = (
        f"{', '.join(names)} {'is' if singular else 'are'} running but disconnected from "
        f"{'its' if singular else 'their'} peers, and a restart would not fix that"
    )
    return Refused.unchanged(message, _HINT, reasons)


def _stalled_pids(state: ClusterState) -> Mapping[str, int]:
    return {name: state.hosts[name].unit.pid for name in state.up_but_not_serving}
