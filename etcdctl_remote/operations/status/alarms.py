"""Every active alarm, by member, with what to do. Only observes."""

from __future__ import annotations

from dataclasses import dataclass

from ...observed.member.alarms import Alarm, standing
from ...observed.rows import rows
from ..rollout.stability import SHORT_SETTLE, settled
from ..session.session import Session


@dataclass(frozen=True)
class Alarms:
    """The active alarms of a cluster."""

    cluster: str
    standing: tuple[Alarm, ...]
    known: bool
    """Whether any member answers: without one nothing is known."""


def alarms(session: Session) -> Alarms:
    """Ask all members. Each one knows the alarms of the whole cluster."""
    session.require_a_host()
    state = settled(session, within=SHORT_SETTLE)
    active = tuple(standing(state, rows(session.cluster, state, {})))
    return Alarms(session.cluster.name, active, bool(state.endpoints))
