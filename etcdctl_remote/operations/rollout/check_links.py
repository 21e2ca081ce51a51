"""Members that a restart would not bring back: their peers are not reached by new connections.

One that does not serve for that costs no quorum, so no gate stands in its way; but the run would wait for it in
vain. One that serves does so by connections from before the port was closed, or a certificate ran out: it would be
the restart that cuts it off.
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

RENEW = " (`rotate-certs` where certificates have run out)"


def refuse_partitioned(session: Session, generation: Generation, now: ClusterState) -> None:
    """Refuse while a silent member and its peers do not reach each other; asks the hosts only if one is.

    `now` has settled: a member that was restarted just now serves by then.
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
    """Refuse to restart `nodes` that serve, where they or their peers would not be let in again. Takes some 0.3 s.

    `leaves`: whether the certificates stay as they are; else those of today are no reason.
    """
    serving = [name for name, host in now.hosts.items() if host.serving]
    restarting = [name for name in nodes if name in serving]
    if not restarting or len(serving) == 1:
        return
    found = checks.cut_off(session.cluster, generation, session.fleet, restarting, serving, leaves=leaves)
    if found:
        raise unchanged(
            Refused(
                f"members of {session.cluster.name} speak by connections that they could not make anew: a restart would "
                "cut them off",
                f"mend what each line names{RENEW if any(each.tls for each in found) else ''}, then run the "
                "task again",
                _told(found),
            )
        )


def judge(before: ClusterState, found: Iterable[Finding], after: ClusterState) -> Refused | None:
    """Tell who is cut off by the closed ports `found` between two observations, if anybody.

    A process that ends closes its port as a firewall does: only one that ran all along, and
    does not serve even now, is cut off.
    """
    names = sorted(dict(_silent(before).items() & _silent(after).items()))
    if not names:
        return None
    one = len(names) == 1
    return unchanged(
        Refused(
            f"{', '.join(names)} {'runs and does' if one else 'run and do'} not serve: cut off from "
            f"{'its' if one else 'their'} peers, and a restart would not mend that",
            "open the ports between them, then run the task again",
            _told(found),
        )
    )


def _told(found: Iterable[Finding]) -> dict[str, str]:
    """Join what is to be said of each node."""
    seen: dict[str, str] = {}
    for finding in found:
        seen[finding.node] = "; ".join(filter(None, (seen.get(finding.node), finding.message)))
    return seen


def _silent(now: ClusterState) -> Mapping[str, int]:
    """Return the processes of members that run, are not being stopped, and do not serve."""
    return {name: now.hosts[name].unit.pid for name in silent(now)}
