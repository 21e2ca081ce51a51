"""Refuse to restart members that could not reconnect to their peers.

If such a member is already unhealthy, the gate allows its restart, but the run would wait for it in vain. If it is
healthy, it still uses connections from before a port was closed or a certificate expired. The restart would
disconnect it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from ...errors import Refused, unchanged
from ...observed.data_loss import silent
from ...observed.findings import Finding
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...preflight import checks
from ..session import Session

RENEW = " (`rotate-certs` renews expired certificates)"


def refuse_partitioned(session: Session, generation: Generation, now: ClusterState) -> None:
    """Refuse if an unhealthy member and its peers cannot reach each other. Free if all members are healthy.

    `now` must be stable, so that a member that has just restarted is healthy again.
    """
    names = silent(now)
    if not names:
        return
    found = checks.cut_off(session.cluster, generation, session.fleet, names)
    refusal = judge(now, found, session.observe()) if found else None
    if refusal:
        raise refusal


def refuse_unreachable_peers(
    session: Session,
    generation: Generation,
    now: ClusterState,
    nodes: Collection[str],
    *,
    leaves: bool = True,
) -> None:
    """Refuse to restart healthy `nodes` if they and their peers could not reconnect. Takes about 0.3 s.

    `leaves`: whether the certificates stay the same. If not, problems with the present ones are ignored.
    """
    serving = [name for name, host in now.hosts.items() if host.serving]
    restarting = [name for name in nodes if name in serving]
    if not restarting or len(serving) == 1:
        return
    found = checks.cut_off(session.cluster, generation, session.fleet, restarting, serving, leaves=leaves)
    if found:
        raise unchanged(
            Refused(
                f"members of {session.cluster.name} would not be able to reconnect to each other after a restart: only "
                "their existing connections still work",
                f"fix the problem shown for each host{RENEW if any(each.tls for each in found) else ''}, then run the "
                "task again",
                _by_node(found),
            )
        )


def judge(before: ClusterState, found: Iterable[Finding], after: ClusterState) -> Refused | None:
    """Return a refusal if the closed ports, `found` between two observations, disconnect a member.

    A port also closes when its process exits. So a member counts only if the same process ran in both observations
    and is still unhealthy.
    """
    names = sorted(dict(_silent(before).items() & _silent(after).items()))
    if not names:
        return None
    one = len(names) == 1
    return unchanged(
        Refused(
            f"{', '.join(names)} {'is' if one else 'are'} running but disconnected from "
            f"{'its' if one else 'their'} peers, and a restart would not fix that",
            "open the ports between them, then run the task again",
            _by_node(found),
        )
    )


def _by_node(found: Iterable[Finding]) -> dict[str, str]:
    """Join the messages of each node."""
    seen: dict[str, str] = {}
    for finding in found:
        seen[finding.node] = "; ".join(filter(None, (seen.get(finding.node), finding.message)))
    return seen


def _silent(now: ClusterState) -> Mapping[str, int]:
    """Return the process id of each member that is running but unhealthy."""
    return {name: now.hosts[name].unit.pid for name in silent(now)}
