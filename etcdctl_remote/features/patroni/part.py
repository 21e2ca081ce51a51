"""Patroni's part of every change: pause it before an outage (`outage_pause.py`), and resume it at the end (`resume.py`)."""

from ...engine.change import ChangeRun, Part
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Problem
from ...plan.step import Plan, Stage
from ...plan.steps.restore import replaces_data
from ...plan.traits import GivesUpHost
from ..auth.steps import ChangeAuth
from .outage_pause import PlannedOutage
from .resume import MAY_BE_PAUSED, resume, resume_led, with_resume_notes
from .steps import EditSnapshot


class PatroniPart(Part):
    """Keeps Patroni paused during an outage in the task's plan.

    If the task `revives` the cluster (brings it back) or has set a pause, it fails while any task's pause remains.
    Other tasks never fail for that. They end the pauses where the primary leads, as a killed run may have left one.
    """

    forecasts_again = True

    def __init__(self, session: Session, *, revives: bool) -> None:
        self._session = session
        self._revives = revives
        self._outage = PlannedOutage(session)
        self._deletes_our_user = False
        self._resumed_early: Plan | None = None

    def forecast(self, plan: Plan) -> Plan:
        self._deletes_our_user = _deletes_our_user(plan)
        pause = self._outage.forecast(plan)
        return with_resume_notes(self._session, pause) if self._revives and not replaces_data(plan) else pause

    def before_stage(self, session: ConfirmedSession, stage: Stage) -> None:
        self._outage.before_stage(stage)
        ends_access = self._deletes_our_user and any(isinstance(step, ChangeAuth) for step in stage.steps)
        if ends_access and self._resumed_early is None:
            self._resumed_early = _resume(self._session, expected=self._outage.may_have_paused)
            self._outage.may_have_paused = self._resumed_early.incomplete

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        pause_notes = Plan("", notes=self._outage.notes)
        if self._resumed_early is not None:
            return pause_notes.then(self._resumed_early)
        edits_snapshot = any(isinstance(step, EditSnapshot) for step in plan.steps)  # how a rebuild pauses
        expects_pause = self._outage.may_have_paused or edits_snapshot
        if self._revives and not change.asked:  # no host had to change, so no plan was shown
            for note in with_resume_notes(self._session, Plan("")).note_texts:
                self._session.ui.tell(note)
        if expects_pause or self._revives:
            resumed = _resume(self._session, expected=expects_pause)
            change.holds_rebuild_open |= resumed.incomplete and not _lacks_client_host(self._session)
            return pause_notes.then(resumed)
        resume_led(self._session)  # only where the primary leads
        return pause_notes

    def after_failure(self, error: BaseException) -> None:
        """Try to end the pause anyway: a majority may serve, and PostgreSQL must not wait for one member or client."""
        paused = self._outage.may_have_paused
        if isinstance(error, KeyboardInterrupt) and paused:
            self._session.ui.warn(MAY_BE_PAUSED)
        if (isinstance(error, Problem) and paused) or (isinstance(error, Failed) and self._revives):
            for warning in _resume(self._session, expected=paused).note_texts:
                self._session.ui.warn(warning)


def _deletes_our_user(plan: Plan) -> bool:
    """Whether a plan undoes an adoption with auth. Its restarts come first, and a pause must end before our user goes."""
    gives_up_hosts = any(isinstance(step, GivesUpHost) for step in plan.steps)
    return gives_up_hosts and any(isinstance(step, ChangeAuth) for step in plan.steps)


def _lacks_client_host(session: Session) -> bool:
    """Whether a client's host is unreachable. A rebuild then counts as finished despite the pause, which etcd records."""
    _, unreachable = session.client_hosts()
    return bool(unreachable)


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
