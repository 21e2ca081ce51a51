"""Rank the copies of the data for `status`, if the members may not have the best one."""

from __future__ import annotations

from ...desired.inventory.abilities import allows
from ...engine.session.session import Session
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import DataDoubt
from ...observed.state import ClusterState
from ...values.codes import Coded
from ..backups import newer_data
from ..backups.copy_survey import rank_if_in_doubt


def judge_data(session: Session, state: ClusterState, *, revision_fell: bool) -> DataDoubt:
    if not state.has_quorum:
        state, ranking = rank_if_in_doubt(session, state)
        return DataDoubt(state, None if _never_had_keys(session, ranking) else ranking)
    ahead = newer_data.members_ahead(session, state, state.hosts)
    if not (ahead or revision_fell):
        return DataDoubt(state)
    copies = newer_data.rank_against_serving(session, state, ahead)
    problem = newer_data.describe_ahead(ahead)
    advice = (Coded(problem.code, f"{problem}. {newer_data.advise(copies)}"),) if ahead else ()
    return DataDoubt(state, copies, tuple(ahead), advice)


def _never_had_keys(session: Session, ranking: CopyRanking | None) -> bool:
    """Whether these are only the files of a failed first start, of which none is better or worse."""
    never_formed = not allows(session.cluster, "deploy") and session.cluster.cluster_id is None
    return never_formed and not any((copy.revision or 0) > 1 for copy in (ranking.copies if ranking else ()))
