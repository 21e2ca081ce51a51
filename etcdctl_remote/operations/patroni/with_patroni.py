"""Patroni's part of every change: pause it before an outage (`outage_pause.py`), and resume it at the end (`resume.py`)."""

from __future__ import annotations

from dataclasses import replace

from ...engine.carry_out import Operation, before_each_stage
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Failed, Problem
from ...plan.step import Plan
from ...plan.steps.edit_snapshot import EditSnapshot
from ...plan.steps.restore import PutBack, SwapData
from .outage_pause import PlannedOutage
from .resume import MAY_BE_PAUSED, resume, resume_led, with_resume_notes


def with_patroni(operation: Operation, *, revives: bool) -> Operation:
    """Return the operation, with Patroni paused during an outage in its plan.

    A task that `revives` the cluster, or that has set a pause, fails unless all pauses that tasks have set end. Any other
    task may be the rerun of a killed one, so it ends the pause of each scope whose primary leads.
    """

    def run(session: Session, consent: Consent) -> Plan:
        outage = PlannedOutage(session)
        announced = False

        def forecast(plan: Plan) -> Plan:
            nonlocal announced
            announced = True
            plan = outage.forecast(plan)
            replaces_keys = any(isinstance(step, SwapData | PutBack) for step in plan.steps)
            return with_resume_notes(session, plan) if revives and not replaces_keys else plan

        if consent.dry_run:
            return forecast(operation(session, consent))
        announcing = replace(consent, extend=lambda plan: consent.extend(forecast(plan)))
        pausing = before_each_stage(session, outage.before_stage)
        try:
            result = operation(pausing, announcing).with_notes(outage.notes)
        except Problem as problem:
            # A majority may serve, and PostgreSQL must not wait for the repair of one member or client.
            if outage.may_have_paused or (revives and isinstance(problem, Failed)):
                for warning in _resume(session, expected=outage.may_have_paused).notes:
                    session.ui.warn(warning)
            raise
        except KeyboardInterrupt:
            if outage.may_have_paused:
                session.ui.warn(MAY_BE_PAUSED)
            raise
        pause_expected = outage.may_have_paused or any(
            isinstance(step, EditSnapshot) for step in result.steps
        )
        if revives and not announced:  # no host had to change, so no plan was shown
            for note in with_resume_notes(session, Plan("")).notes:
                session.ui.tell(note)
        if pause_expected or revives:
            return result.then(_resume(session, expected=pause_expected))
        resume_led(session)
        return result

    return run


def _resume(session: Session, *, expected: bool) -> Plan:
    """End our pauses. Keys that cannot be read fail the task only if a pause is `expected`."""
    try:
        return resume(session)
    except Failed as problem:
        if problem.hosts:
            session.ui.tell(problem.what)
        if expected:
            return Plan("", notes=(MAY_BE_PAUSED,), left_out=("Patroni",), incomplete=True)
        return Plan("")
