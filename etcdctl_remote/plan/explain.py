"""Turn a wait that ended badly into an error that says, node by node, why and what helps. Pure."""

from ..desired.host.unit_template import with_edit_as_suspect
from ..desired.inventory.abilities import is_managed
from ..desired.inventory.model import ClusterSpec
from ..errors import Failed, Problem, TimedOut
from ..observed.diagnosis.member_cause import find_cause
from ..observed.state import ClusterState
from .conditions import why_unhealthy

FIX = "fix the error in etcd's log (`logs` shows all of it; settings are in the inventory), then run the task again"


def explain(cluster: ClusterSpec, state: ClusterState, reason: str) -> Problem:
    """Return an error that says why each member is unhealthy. `state` must come from `Observer.examine`.

    The hint lists the fixes of the diagnosed causes. Without any, it lists those of the errors in etcd's logs, or is `FIX`.
    """
    reasons = dict(state.unreachable)
    fixes = []
    fixes_from_logs = []
    for name, host in state.hosts.items():
        if host.health.serves_reads:
            continue
        if cause := find_cause(cluster, state, name):
            reasons[name] = cause.description
            fixes.append(cause.fix)
        elif host.failure:  # an error in etcd's log
            reasons[name] = host.failure.finding.description
            fixes_from_logs.append(host.failure.fix)
        else:
            reasons[name] = why_unhealthy(state, name) or "it is healthy"
    failed = any(host.unit.active == "failed" for host in state.hosts.values())
    hint = (
        "; ".join(str(fix) for fix in dict.fromkeys(fixes if any(fixes) else fixes_from_logs) if fix) or FIX
    )
    if is_managed(cluster):
        hint = str(with_edit_as_suspect(hint))
    error_class = Failed if failed else TimedOut
    return error_class(reason, hint, dict(sorted(reasons.items())))
