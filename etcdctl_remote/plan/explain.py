"""Turn a wait that ended badly into an error that says, node by node, why and what helps. Pure."""

from __future__ import annotations

from ..desired.inventory.model import ClusterSpec
from ..errors import Failed, Problem, TimedOut
from ..observed.diagnosis.member import find_cause
from ..observed.state import ClusterState
from .conditions import why_unhealthy

FIX = "fix the error in etcd's log (`logs` shows all of it; settings are in the inventory), then run the task again"


def explain(cluster: ClusterSpec, state: ClusterState, reason: str) -> Problem:
    """Explain an examined observation. Members that only wait for the others give a fix if nobody else does."""
    hosts = dict(state.unreachable)
    fixes = []
    effects = []
    for name, host in state.hosts.items():
        if host.health.serves_reads:
            continue
        if found := find_cause(cluster, state, name):
            hosts[name] = found.seen
            fixes.append(found.fix)
        else:
            hosts[name] = host.failure.seen if host.failure else why_unhealthy(state, name) or "it is healthy"
            effects += [host.failure.fix] if host.failure and host.failure.fix else []
    failed = any(host.unit.active == "failed" for host in state.hosts.values())
    hint = "; ".join(dict.fromkeys(fixes or effects)) or FIX
    return (Failed if failed else TimedOut)(reason, hint, dict(sorted(hosts.items())))
