"""Observe again after a change: a plan is done when nothing is left to do."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from ...desired.host import schedule
from ...desired.host.hostspec import LISTS
from ...errors import Failed, Refused
from ...observed.data_loss import silence, silent
from ...observed.state import ClusterState, HostState
from ...plan.may import Risk
from ...plan.permit import UNNAMED, within
from ...plan.step import Plan
from ..ownership import restore_note_path
from ..session import Session
from . import pending_change
from .desired_state import DesiredState
from .planner import plan
from .stability import settled
from .switch_certificates import bundle_paths, list_path

ROUNDS = 2
"""How often what is left after a run is done as well, before it is an error."""


def paths(want: DesiredState) -> dict[str, tuple[str, ...]]:
    """Name the paths whose state decides anything, by node; also the notes that interrupted tasks leave."""
    specs = [want.spec(node, HostState(node.name), formed=True) for node in want.cluster.nodes]
    return {
        spec.node: (
            *(item.path for group in (spec.dirs, spec.files, spec.links) for item in group),
            *(list_path(want, name) for name in LISTS.values()),
            *bundle_paths(want),
            *schedule.installed(want.cluster),
            restore_note_path(want.cluster),
            pending_change.PATH,
        )
        for spec in specs
    }


def converge(want: DesiredState, session: Session, agreed: Collection[Risk] = ()) -> ClusterState:
    """Observe again and return what was seen: success is said only when nothing is left to do.

    What happened meanwhile may have left something: systemd tried a crashed member again just
    before its new unit was loaded, say. That is done as well, behind the same gates; of what takes the
    cluster's name only what was `agreed` to.
    """
    taken = (*agreed, *UNNAMED)
    want = replace(want, generation=session.prepare())
    for _ in range(ROUNDS):
        now, left = _left(want, session)
        if not left:
            return now
        session.ui.tell(f"hosts changed meanwhile: {left.changes} more steps")
        session.execute(within(left, taken))
    now, left = _left(want, session)
    if left:
        steps = {step.host: str(step) for stage in left.stages for step in stage.steps}
        raise Failed(
            "the deploy ran, but not everything is as wanted",
            "run it again; it goes on from here",
            steps,
            rerun=True,
        )
    return now


def refuse_silent(now: ClusterState) -> None:
    """Say of no member that it serves unless it was seen to."""
    if found := {name: silence(now, name) for name in silent(now)}:
        raise Failed("the deploy ran, but not every member serves", "each line names what to do", found)


def _left(want: DesiredState, session: Session) -> tuple[ClusterState, Plan]:
    """Observe, and plan what is left; a refusal says that the deploy ran."""
    now = settled(lambda: session.observe(paths(want)), len(want.cluster.nodes))
    try:
        return now, plan(want, now)
    except Refused as refusal:
        raise Refused(
            "the deploy did what it had planned; what is left would be unsafe", refusal.hint, refusal.hosts
        ) from refusal
