"""Bring every host to what the inventory says."""

from __future__ import annotations

from ...observed.state import ClusterState
from ...plan.step import Plan
from ...preflight.packages import warned
from ..consent import Consent
from ..rollout.apply import carried_out
from ..rollout.desired_state import Wish
from ..rollout.planner import plan
from ..session import Session, resolved


def deploy(session: Session, consent: Consent) -> Plan:
    """Deploy, and return the plan that was carried out (or would be, in a dry run)."""

    def telling(want: Wish, now: ClusterState) -> Plan:
        return warned(plan(want, now), want.cluster, session.fleet)

    want = Wish(resolved(session.cluster), session.prepare(), {}, patient=True)
    return carried_out(session, consent, want, telling)
