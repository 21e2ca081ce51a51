"""Every active alarm, by member, with what to do. Only observes."""

from dataclasses import dataclass

from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.session import Session
from ...observed.member.alarms import Alarm, active_alarms
from ...observed.rows import rows


@dataclass(frozen=True)
class Alarms:
    cluster: str
    active: tuple[Alarm, ...]
    known: bool
    """Whether any member answers. If none does, an empty `active` does not mean that there is no alarm."""


def alarms(session: Session) -> Alarms:
    """Ask all members. Each one knows the alarms of the whole cluster."""
    session.require_a_host()
    state = observe_stable(session, within=SHORT_SETTLE)
    active = tuple(active_alarms(state, rows(session.cluster, state, cert_days={})))
    return Alarms(session.cluster.name, active, known=bool(state.endpoints))
