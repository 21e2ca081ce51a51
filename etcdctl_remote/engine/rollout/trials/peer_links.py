"""Refuse to restart members that could not reconnect to their peers.

If such a member is already unhealthy, the gate allows its restart, but the run would wait for it in vain. If it is
healthy, it still uses connections from before a port was closed or a certificate expired. The restart would
disconnect it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ....errors import Refused, unchanged
from ....observed.host.findings import Finding
from ....observed.state import ClusterState
from ....pki.generation import Generation
from ....pki.profiles import Kind
from ....plan.step import Plan
from ....plan.steps.membership import MoveMember
from ....plan.steps.node import RestartByRunner, RestartEtcd, WriteFiles
from ....preflight import checks
from ...session.session import Session
from ..lost_certificates import require_certificates

RENEW = " (`rotate-certs` renews expired certificates)"


def refuse_partitioned(session: Session, generation: Generation, state: ClusterState) -> None:
    """Refuse if an unhealthy member and its peers cannot reach each other. If all members are healthy, test nothing.

    `state` must be stable, so that a member that has just restarted is healthy again.
    """
    names = state.stalled
    if not names:
        return
    findings = checks.find_blocked_peers(session.cluster, generation, session.fleet, names)
    refusal = closed_port_refusal(state, findings, session.observe()) if findings else None
    if refusal:
        raise refusal


def refuse_unreachable_peers(session: Session, state: ClusterState, plan: Plan) -> None:
    """Refuse a plan that restarts healthy members if they and their peers could not reconnect. Takes about 0.3 s.

    If the plan changes certificates, problems with the present ones are ignored. If it moves members, the task has
    checked the new addresses instead. The test needs our certificates, so another tool's members are left to the gate.
    """
    steps = [step for step in plan.steps if not isinstance(step, RestartByRunner)]
    serving = list(state.serving)
    restarting = {step.host for step in steps if isinstance(step, RestartEtcd) and step.host in serving}
    if not restarting or len(serving) == 1 or any(isinstance(step, MoveMember) for step in steps):
        return
    writes = [step for step in steps if isinstance(step, WriteFiles)]
    keeps_certificates = not any(
        path.startswith(session.cluster.paths.pki) for step in writes for path in _paths(step)
    )
    generation = require_certificates(session)
    if any((name, kind) not in generation.credentials for name in session.fleet.hosts for kind in Kind):
        generation = session.certs.prepare(replacing=True)  # the plan issues the missing ones
    if findings := checks.find_blocked_peers(
        session.cluster, generation, session.fleet, restarting, serving, leaves=keeps_certificates
    ):
        raise unchanged(
            Refused(
                f"members of {session.cluster.name} would not be able to reconnect to each other after a restart: only "
                "their existing connections still work",
                f"fix the problem shown for each host{RENEW if any(finding.tls for finding in findings) else ''}, "
                "then run the task again",
                _by_node(findings),
            )
        )


def _paths(step: WriteFiles) -> list[str]:
    return [file.path for file in step.files] + [link.path for link in step.links]


def closed_port_refusal(
    before: ClusterState, findings: Iterable[Finding], after: ClusterState
) -> Refused | None:
    """Return a refusal if ports that were closed between two observations disconnect a member.

    A port also closes when its process exits. So a member counts only if the same process ran in both observations
    and is still unhealthy.
    """
    same_processes = _stalled_pids(before).items() & _stalled_pids(after).items()
    names = sorted(name for name, _ in same_processes)
    if not names:
        return None
    singular = len(names) == 1
    return unchanged(
        Refused(
            f"{', '.join(names)} {'is' if singular else 'are'} running but disconnected from "
            f"{'its' if singular else 'their'} peers, and a restart would not fix that",
            "fix the problem shown for each host, then run the task again",
            _by_node(findings),
        )
    )


def _by_node(findings: Iterable[Finding]) -> dict[str, str]:
    """Join the messages of each node."""
    messages: dict[str, str] = {}
    for finding in findings:
        messages[finding.node] = "; ".join(filter(None, (messages.get(finding.node), finding.message)))
    return messages


def _stalled_pids(state: ClusterState) -> Mapping[str, int]:
    """Return the process id of each member that is running but unhealthy."""
    return {name: state.hosts[name].unit.pid for name in state.stalled}
