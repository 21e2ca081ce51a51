"""Keep `start`, `restart` and `deploy` from starting members that would overwrite newer data, or serve different data.

A member with newer data than a majority that already serves is refused elsewhere, in `recovery/newer_data_part.py`.
"""

from ...engine.session.session import Session
from ...engine.session.stray_records import read_strays
from ...errors import Refused, mark_unchanged
from ...observed.data.copies import CopyKind
from ...observed.diagnosis.best_copy import is_down
from ...observed.diagnosis.data_loss import quorum_has_data
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...plan.unsafe_starts import hosts_to_start
from ...values.codes import Coded
from ..backups.newer_data import outvoted_members
from ..backups.surviving_logs import forced_apart, read_logs
from .empty_members import describe_empty, find_empty_beside_restored


def refuse_diverging_start(session: Session, state: ClusterState, plan: Plan) -> None:
    if to_start := hosts_to_start(plan.steps):
        refuse_outvoting(session, state)
        refuse_empty(session, state, find_empty_beside_restored(session, state, to_start))


def refuse_empty(session: Session, state: ClusterState, empty: list[str]) -> None:
    if empty:
        raise mark_unchanged(Refused.of(describe_empty(session.cluster, state, empty[0]).of(empty[0])))


def refuse_outvoting(session: Session, state: ClusterState) -> None:
    """Refuse to start a cluster in which a majority with older data could elect a leader, and lose newer writes."""
    if not (is_down(session.cluster, state) and quorum_has_data(session.cluster, state)):
        return
    logs = read_logs(session, state, tell=False)
    outvoted = outvoted_members(session.cluster, state, logs) or forced_apart(logs)
    if not (outvoted or read_strays(session.cluster)):
        return
    from ..backups.copy_survey import rank_if_in_doubt  # noqa: PLC0415 (loads salvage and all backup stores)

    ranked_state, ranking = rank_if_in_doubt(session, state)  # adds advice on which copy to rebuild from
    bests = (history.best for history in ranking.candidates) if ranking else ()
    newer = outvoted or [copy.name for copy in bests if copy and copy.kind is CopyKind.STRAY]
    if newer and (advice := ranked_state.rebuild_advice):
        message = f"the data of {' and '.join(newer)} has writes that a majority lacks, and a start could overwrite them"
        raise Refused.unchanged(Coded("newer-data", message), advice)
