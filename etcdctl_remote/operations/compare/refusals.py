"""Refuse to copy or discard data while the members disagree: the wrong data could become that of the majority."""

from __future__ import annotations

from ...codes import Coded
from ...errors import Refused, unchanged
from ...observed.state import ClusterState
from ...plan.step import Plan
from ..session import Session
from .compare import compare_hashes, compare_serving
from .comparison import Comparison, advise


def refuse_different(
    session: Session, now: ClusterState, leaving: str = "", *, dry_run: bool = False
) -> Comparison:
    """Refuse if the serving members differ, unless the change repairs that: the `leaving` member is an odd one."""
    found = compare_hashes(session, now) if dry_run else compare_serving(session, now)
    sound_leader = found.leader in found.majority or found.odd == (leaving,)
    if found.differs and not (leaving in found.odd and sound_leader):
        raise refusal(found)
    return found


def once_compared(
    session: Session, now: ClusterState, todo: Plan, leaving: str = "", *, dry_run: bool
) -> Plan:
    """Refuse a change of the members while they differ; otherwise return its plan with the result."""
    if not todo:
        return todo
    return with_comparison(
        todo, refuse_different(session, now, leaving, dry_run=dry_run), leaving, dry_run=dry_run
    )


def refusal(found: Comparison) -> Refused:
    """Say which members differ, and what helps."""
    shown = "`compare` shows the keys that differ"
    hint = (
        f"{advise(found)}; {shown}" if found.majority else f"{shown}, and how to decide which data is right"
    )
    return unchanged(Refused(found.summary, hint, found.seen))


def with_comparison(todo: Plan, found: Comparison, leaving: str = "", *, dry_run: bool) -> Plan:
    """Tell the result in the plan. A serving member that stays and could not be compared is a danger."""
    if found.differs:
        todo = todo.with_notes([found.summary])
    unknown = {name: why for name, why in found.skipped.items() if name in found.serving and name != leaving}
    if dry_run and unknown:
        return todo.with_notes(
            [f"a dry run cannot compare the data of {', '.join(unknown)}; the real run does"]
        )
    return todo.with_dangers(
        Coded("not-compared", f"the data of {name} could not be compared, and may be wrong: {why}")
        for name, why in unknown.items()
    )
