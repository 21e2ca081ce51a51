"""Run a task's operation, with all the duties that its description calls for."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from ...engine.carry_out import Operation, Sequel
from ...engine.installation.attached.record import read_restores
from ...engine.rollout.restore_state import note_at_login, refuse_task
from ...engine.session.consent import Consent
from ...engine.session.duties import Duties
from ...engine.session.session import Session
from ...plan.step import Plan
from ..auth import node_users
from ..backups.with_schedule import with_schedule
from ..clients.with_clients import with_clients
from ..patroni import patroni
from ..patroni.with_patroni import with_patroni
from ..team import inventory_check, old_store


def perform(session: Session, consent: Consent, duties: Duties, operation: Operation) -> Plan:
    """Run an operation with its duties. Return the plan that was carried out, or would be in a dry run."""
    managed = session.cluster.managed
    note = note_at_login(session) if managed else read_restores(session).note(session.fleet.hosts)
    refuse_task(session.cluster, note, duties)
    if managed:
        operation = partial(_with_our_duties, duties, operation)
    new_data_serves = duties.rebuilds or bool(note and not note.done)
    if new_data_serves and not managed:
        operation = partial(_with_new_cluster_id, operation)
    operation = with_patroni(operation, revives=new_data_serves or duties.task == "start")
    return operation(session, consent)


def _with_new_cluster_id(operation: Operation, session: Session, consent: Consent) -> Plan:
    from ...engine.installation.attached.session import follow_cluster_id  # noqa: PLC0415 (only for attached clusters)

    plan = operation(session, consent)
    if not consent.dry_run:
        follow_cluster_id(session)
    return plan


def _with_our_duties(duties: Duties, operation: Operation, session: Session, consent: Consent) -> Plan:
    """Add what follows from the inventory: the nodes' users, the clients' part, the backup schedule."""
    reverts = inventory_check.reverted_by_task(duties, inventory_check.unseen_changes(session))
    warnings = inventory_check.warn_or_refuse(session, duties, reverts)
    if session.access.behind and duties.outdated:
        warnings = warnings.then(old_store.dangers(session))
    if duties.needs_users and not session.access.behind:
        # Creating the users is not recorded as a change: it applies nothing of the inventory, and the operator may still
        # decline the task's own plan.
        node_users.create_before_task(
            replace(session, guards=replace(session.guards, record_change=lambda: None)), consent
        )
    if duties.clients:
        operation = with_clients(operation, duties.clients)
    if duties.keeps_schedule:
        operation = with_schedule(operation)

    def warnings_for(task_plan: Plan) -> Plan:
        return warnings.with_notes(patroni.restart_notes(session, task_plan))

    sequel = Sequel(consent, warnings_for)
    with inventory_check.correct_advice(session, reverts):
        task_plan = operation(session, sequel.consent)
    if warnings.dangers and duties.sets_recipients and not consent.dry_run:
        sequel.confirm(session, task_plan).guards.record_change()  # a change of the recipients has no step
    return sequel.after(task_plan)
