"""Refuse to copy or discard data while the members disagree: the wrong data could become that of the majority."""

from ...engine.session.session import Session
from ...errors import Refused
from ...observed.state import ClusterState
from .compare import compare_hashes, compare_serving
from .comparison import Comparison, advise


def refuse_different(
    session: Session, state: ClusterState, leaving: str = "", *, dry_run: bool = False
) -> Comparison:
    """Refuse unless the serving members are seen to agree, or the `leaving` member differs from the majority."""
    comparison = compare_hashes(session, state) if dry_run else compare_serving(session, state)
    # A new member copies the leader's data. So the leader must agree with the majority, unless only `leaving` differs.
    leader_is_safe = comparison.leader in comparison.majority or comparison.minority == (leaving,)
    removes_wrong_data = leaving in comparison.minority and leader_is_safe
    if comparison.has_mismatch and not removes_wrong_data:
        raise refusal(comparison)
    not_compared = {
        name: why
        for name, why in comparison.skipped.items()
        if name in comparison.serving and name != leaving
    }
    if not_compared and dry_run:
        session.ui.skips(f"whether the data of {', '.join(not_compared)} agrees with the others'")
    elif not_compared:
        fix = "fix that, then run the task again. If this computer lacks space, set XDG_CACHE_HOME to another folder"
        raise Refused.unchanged("the members' data could not be compared", fix, not_compared, rerun=True)
    return comparison


def refusal(comparison: Comparison) -> Refused:
    see_compare = "`compare` shows the keys that differ"
    hint = f"{see_compare}, and how to decide which data is right"
    if comparison.majority:
        hint = f"{advise(comparison)}; {see_compare}"
    return Refused.unchanged(comparison.summary, hint, comparison.evidence)
