"""Refuse to copy or discard data while the members disagree: the wrong data could become that of the majority."""

from __future__ import annotations

from ...errors import Refused, unchanged
from ...observed.state import ClusterState
from ..session.session import Session
from .compare import compare_hashes, compare_serving
from .comparison import Comparison, advise


def refuse_different(
    session: Session, state: ClusterState, leaving: str = "", *, dry_run: bool = False
) -> Comparison:
    """Refuse unless the serving members are seen to agree, or the `leaving` member is an odd one."""
    found = compare_hashes(session, state) if dry_run else compare_serving(session, state)
    sound_leader = found.leader in found.majority or found.odd == (leaving,)
    if found.differs and not (leaving in found.odd and sound_leader):
        raise refusal(found)
    unknown = {name: why for name, why in found.skipped.items() if name in found.serving and name != leaving}
    if unknown and dry_run:
        session.ui.tell(f"a dry run cannot compare the data of {', '.join(unknown)}; the real run does")
    elif unknown:
        fix = "fix that, then run the task again. If this computer lacks space, set XDG_CACHE_HOME to another folder"
        raise unchanged(Refused("the members' data could not be compared", fix, unknown, rerun=True))
    return found


def refusal(found: Comparison) -> Refused:
    """Say which members differ, and what helps."""
    shown = "`compare` shows the keys that differ"
    hint = (
        f"{advise(found)}; {shown}" if found.majority else f"{shown}, and how to decide which data is right"
    )
    return unchanged(Refused(found.summary, hint, found.seen))
