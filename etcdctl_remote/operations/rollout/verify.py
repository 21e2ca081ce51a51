"""Observe again after a change: a plan is done when nothing is left to do."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from ...desired.host import schedule
from ...desired.host.hostspec import LISTS
from ...desired.layout import Layout
from ...errors import Failed, Refused
from ...observed.diagnosis.member import describe_unhealthy
from ...observed.state import ClusterState, HostState
from ...plan.permit import ROUTINE, within
from ...plan.quorum_gate import Risk
from ...plan.step import Plan
from ..session import Session
from .desired_state import DesiredState
from .planner import plan
from .stability import settled
from .switch_certificates import bundle_paths, list_path

ROUNDS = 2
"""How many extra rounds may apply what is left after a run, before that is an error."""


def paths(want: DesiredState) -> dict[str, tuple[str, ...]]:
    """Name the paths whose state decides anything, by node; also the notes that interrupted tasks leave."""
    specs = [want.spec(node, HostState(node.name), formed=True) for node in want.cluster.nodes]
    return {
        spec.node: (
            *(item.path for group in (spec.dirs, spec.files, spec.links) for item in group),
            *(f"{path}/." for path in want.cluster.paths.directories),
            *(list_path(want, name) for name in LISTS.values()),
            *bundle_paths(want),
            *schedule.UNITS,
            want.cluster.paths.restore_note,
            Layout.PENDING_CHANGE,
        )
        for spec in specs
    }


def converge(want: DesiredState, session: Session, agreed: Collection[Risk] = ()) -> ClusterState:
    """Observe again and return the observation. Success is reported only when nothing is left to do.

    Events during the run may leave work behind, for example if systemd restarted a crashed member just before its
    new unit was loaded. That work is done too, behind the same gates. A risk that needs the cluster's name typed is
    taken only if it was `agreed` to.
    """
    taken = (*agreed, *ROUTINE)
    want = replace(want, generation=session.prepare())
    for _ in range(ROUNDS):
        now, left = _left(want, session)
        if not left:
            return now
        session.ui.tell(f"the hosts changed during the run: {left.changes} more steps")
        session.execute(within(left, taken))
    now, left = _left(want, session)
    if left:
        raise Failed(
            "the deploy ran, but some hosts still differ from the inventory",
            "run the task again to continue",
            left.by_host,
            rerun=True,
        )
    return now


def refuse_stalled(session: Session, now: ClusterState) -> None:
    """Fail if a member is running but unhealthy."""
    now = session.examined(now)
    if found := {name: describe_unhealthy(session.cluster, now, name) for name in now.stalled}:
        raise Failed(
            "the deploy ran, but not every member is healthy", "follow the advice for each host", found
        )


def _left(want: DesiredState, session: Session) -> tuple[ClusterState, Plan]:
    """Observe, and plan what is left; a refusal says that the deploy ran."""
    now = settled(session, paths(want))
    try:
        return now, plan(want, now)
    except Refused as refusal:
        raise Refused(
            "the deploy finished its plan, but the remaining changes would be unsafe",
            refusal.hint,
            refusal.hosts,
        ) from refusal
