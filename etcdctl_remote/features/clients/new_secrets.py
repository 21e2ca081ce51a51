"""Give a client new secrets, because a deleted host has the present ones. The same deploy revokes those afterwards."""

from ...engine.confirmation import confirm_and_execute
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...engine.session.task_policy import ClientUpdate
from ...plan.step import Plan
from . import deliver, planner


def plan(session: Session, names: tuple[str, ...]) -> tuple[Plan, set[str]]:
    """Return the plan, and the clients whose hosts will all get the new secrets."""
    desired, observed = deliver.survey(session, _update(names))
    behind = {place.client for place in planner.deliveries(desired, observed).left_out}
    return deliver.forecast(session, desired, observed), set(names) - behind


def replace_secrets(session: Session, consent: Consent, names: tuple[str, ...]) -> Plan:
    """Run the `plan`, which was confirmed as a part of the deploy. Return what it has left out."""

    def deliver_secrets(confirmed: ConfirmedSession) -> Plan:
        behind = deliver.deliver(confirmed.allowing(*deliver.STEPS), _update(names)).behind
        waiting = sorted({place.client for place in behind}.intersection(names))
        notes = tuple(
            f"the deleted hosts of {name} keep their access until all its other hosts have reloaded: "
            "then run `deploy` again"
            for name in waiting
        )
        return Plan("", notes=notes, incomplete=bool(waiting))

    seen = session.observer.last_seen
    executed = confirm_and_execute(session, consent, Plan(""), seen, deliver_secrets, canary=False)
    return executed.result if executed else Plan("")


def _update(names: tuple[str, ...]) -> ClientUpdate:
    return ClientUpdate(new_secrets=names, new_commands=True)
