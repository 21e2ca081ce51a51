"""Let a task look after the clients too: their part is shown with its plan, confirmed with it, and done after it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from ...errors import Failed, Problem, Refused
from ...plan.step import Fact, Plan
from ...plan.steps.auth import ChangeAuth
from ..auth import tokens
from ..carry_out import Operation, Sequel, announced, before_each_stage
from ..patroni import patroni
from ..session.consent import Consent
from ..session.duties import Job
from ..session.session import Session
from .deliver import STEPS, deliver, departed, forecast, survey
from .moving import EndpointChange
from .state import Place

AFTERWARDS = Fact("at the end, any client whose files or user are out of date is updated and reloaded")


def with_clients(operation: Operation, job: Job) -> Operation:
    """Return the operation, followed by the `job`."""

    def run(session: Session, consent: Consent) -> Plan:
        move = EndpointChange(session)
        sequel = Sequel(consent, lambda own: move.forecast(own).then(_forecast(session, job, own)))
        own = operation(before_each_stage(session, move.before_stage), sequel.consent)
        planned = sequel.part(own)
        unlisted = STEPS if sequel.asked else ()
        if consent.dry_run or not (_concerned(session) if sequel.asked else planned):
            return sequel.after(own)
        behind = _finish(announced(sequel.confirmed(session, own), *unlisted), job)
        planned = _without_served(planned, behind)
        return _with_result(own.then(planned), planned, behind, job)

    return run


def new_passwords(session: Session, consent: Consent) -> Plan:
    """The operation of `rotate-certs --passwords`: all its work is the clients' part."""
    desired, seen = survey(session, Job(sets_auth=True))
    if not (desired.auth and seen.accounts.enabled):
        raise Refused(
            f"the clients of {desired.cluster.name} have no passwords in use; nothing was changed",
            "set `auth: true` in the inventory and run `deploy`; if that is done, see `health`",
        )
    note = "each client gets a new user with its new password; the old user is deleted once all its hosts are reloaded"
    return Plan(
        f"change the passwords of the clients of {desired.cluster.name}",
        notes=(note,) if desired.logins else (),
    )


def _concerned(session: Session) -> bool:
    return bool(session.cluster.clients) or session.cluster.auth is not None or tokens.seen_on(session)


def _forecast(session: Session, job: Job, own: Plan) -> Plan:
    """Only a task that is about auth is refused for the clients' sake: nothing here may hold up a repair."""
    todo = Plan("")
    try:
        if _concerned(session):
            todo = forecast(session, *survey(session, job, ahead=bool(own)))
        changes_users = any(isinstance(step, ChangeAuth) for step in (*own.steps, *todo.steps))
        if changes_users and tokens.seen_on(session) and not tokens.simple(session):
            todo = todo.then(patroni.stale_tokens(session))
    except Problem as problem:
        if job.sets_auth and not job.rebuilds:
            raise
        todo = Plan("", notes=(f"the clients' part cannot be planned now: {problem.what}",), incomplete=True)
    if own and session.cluster.clients:
        todo = todo.with_notes([AFTERWARDS])
    return todo.with_notes(departed(session))


def _finish(session: Session, job: Job) -> Mapping[Place, str]:
    """A failure here must not advise the task itself again: a second restore would cost the undo."""
    try:
        return deliver(session, job)
    except Problem as problem:
        raise Failed(
            problem.what, "; then ".join(filter(None, (problem.hint, _again(job)))), problem.hosts, rerun=True
        ) from problem


def _again(job: Job) -> str:
    return f"run `{'deploy' if job.sets_auth else 'rotate-certs'}`, which finishes the clients' part"


def _without_served(shown: Plan, behind: Mapping[Place, str]) -> Plan:
    """Correct the forecast for the places that have got their files after all."""
    still = {str(place) for place in behind}
    notes = [Fact(f"{place} has got its files after all") for place in shown.left_out if place not in still]
    left_out = tuple(place for place in shown.left_out if place in still)
    return replace(shown.with_notes(notes), left_out=left_out, incomplete=False)


def _with_result(todo: Plan, shown: Plan, behind: Mapping[Place, str], job: Job) -> Plan:
    """Add the places that turned out to stay behind. The task then exits with 1."""
    more = {str(place): why for place, why in behind.items() if str(place) not in shown.left_out}
    notes = [f"{place} is left out: {why}" for place, why in more.items()]
    again = [f"when that is fixed, {_again(job)}"] if behind else []
    return todo.then(Plan("", notes=(*notes, *again), left_out=tuple(more), incomplete=bool(behind)))
