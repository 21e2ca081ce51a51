"""Keep a task that leaves the clients alone from pausing the only member that some client can still reach.

That state is left by a change of ports or addresses that did not end. Otherwise no client's host is asked.
"""

from dataclasses import dataclass

from ...engine.change import Part
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.clients.old_port import last_on_old_port
from ...plan.permit import intents_of
from ...plan.quorum_gate import Act
from ...plan.step import Plan
from ...values.codes import Coded
from .endpoint_change import depending_on

FIX = "first finish the change of the endpoints: `status` names the command"


@dataclass(eq=False)
class LastEndpoint(Part):
    session: Session

    def forecast(self, plan: Plan) -> Plan:
        paused = {
            intent.target for intent in intents_of(plan.steps) if intent.act in (Act.RESTART, Act.DEFRAGMENT)
        }
        if reasons := last_endpoints(self.session, paused):
            message = Coded("last-endpoint", "this would stop the clients' last endpoint")
            raise Refused.unchanged(message, FIX, reasons)
        return Plan("")


def last_endpoints(session: Session, names: set[str]) -> dict[str, str]:
    """Say for which of these members some client has no other endpoint."""
    if not names:
        return {}
    state = session.observer.last_seen
    reasons = last_on_old_port(session.cluster, state, session.records.last)
    if any(work.ending.task == "readdress" for work in session.records.unfinished):
        for name in names & state.serving.keys() if len(state.serving) > 1 else ():
            if places := depending_on(session, state, name):
                reasons[name] = f"{name} may be the only endpoint of {', '.join(map(str, places))}"
    return {name: reason for name, reason in reasons.items() if name in names}
