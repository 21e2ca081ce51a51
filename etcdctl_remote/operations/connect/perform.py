"""Run a task's operation, with all the duties that its description calls for."""

from __future__ import annotations

from dataclasses import replace

from ...plan.step import Plan
from ..attach.restore.record import refuse_unfinished
from ..auth import node_users
from ..backups.with_schedule import with_schedule
from ..carry_out import Operation, Sequel
from ..clients import patroni
from ..clients.with_clients import with_clients
from ..consent import Consent
from ..duties import Duties
from ..records import inventory_check, old_store
from ..rollout.checks.replaced_data import v2_dangers
from ..rollout.restore_state import refuse_task
from ..session import Session


def perform(session: Session, consent: Consent, duties: Duties, operation: Operation) -> Plan:
    """Return the plan that was carried out, or would be in a dry run."""
    if not session.cluster.managed:
        if not duties.during_restore:
            refuse_unfinished(session)
        return operation(session, consent)
    refuse_task(session, duties)
    reverts = inventory_check.reverted(duties, inventory_check.unseen(session))
    warnings = inventory_check.warnings(session, duties, reverts)
    if session.access.behind and duties.outdated:
        warnings = warnings.then(old_store.dangers(session))
    if duties.needs_users and not session.access.behind:
        # This small plan applies nothing of the inventory, and the task's own may still be declined.
        node_users.before_task(
            replace(session, guards=replace(session.guards, record_change=lambda: None)), consent
        )
    if duties.clients:
        operation = with_clients(operation, duties.clients)
    if duties.keeps_schedule:
        operation = with_schedule(operation)

    def warnings_for(own: Plan) -> Plan:
        lost = v2_dangers(session.cluster, session.contact.listening.values(), own)
        return warnings.with_notes(patroni.restart_notes(session, own)).with_dangers(lost)

    sequel = Sequel(consent, warnings_for)
    with inventory_check.explaining(session, reverts):
        own = operation(session, sequel.consent)
    if warnings.dangers and duties.sets_recipients and not consent.dry_run:
        sequel.confirmed(session, own).guards.record_change()  # a change of the recipients has no step
    return sequel.after(own)
