"""The clients' part of a change. It is shown and confirmed with the task's plan, and is done after it.

A *place* is one client on one host; it is *behind* while it lacks its files. A rebuild, such as a restore, stays recorded
as unfinished (`holds_rebuild_open`) while a place is behind, unless its host is only unreachable (*absent*).
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from ...desired.inventory.client_limits import unenforced_limits
from ...engine import tokens
from ...engine.change import ChangeRun, Part
from ...engine.rollout.stability import observe_stable
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, ask_first_member
from ...engine.session.task_policy import ClientUpdate
from ...errors import Failed, Problem, Refused, Unreachable, mark_unchanged
from ...observed.clients.accounts import auth_is_on
from ...plan.step import Note, Plan
from ..auth.steps import ChangeAuth
from ..patroni import patroni

if TYPE_CHECKING:
    from .planner import Deliveries
    from .state import Place

AFTERWARDS = Note.fact("at the end, any client whose files or user are out of date is updated and reloaded")


class ClientsPart(Part):
    """Does a task's `ClientUpdate`: the clients' files, users and reloads, and etcd's auth."""

    def __init__(self, session: Session, update: ClientUpdate) -> None:
        self._session = session
        self._update = update

    def forecast(self, plan: Plan) -> Plan:
        """Plan the clients' steps that follow the task's own plan.

        A problem with the clients must not hold up a repair. It is raised only by `deploy` and a change of passwords.
        """
        session = self._session
        if self._update.admits:
            _refuse_unenforced_limits(session)
        clients_plan = Plan("")
        try:
            if _has_clients_or_auth(session):
                from .deliver import forecast, survey

                clients_plan = forecast(session, *survey(session, self._update, ahead=bool(plan)))
            changes_users = any(isinstance(step, ChangeAuth) for step in (*plan.steps, *clients_plan.steps))
            if changes_users and tokens.auth_seen_enabled(session) and not tokens.uses_simple_tokens(session):
                clients_plan = clients_plan.then(_stale_tokens(session))
        except Problem as problem:
            if self._update.admits or self._update.new_passwords:
                raise
            why = f"the clients' part cannot be planned now: {problem.what}"
            clients_plan = Plan("", notes=(why,), incomplete=True)
        if plan and session.cluster.clients:
            clients_plan = clients_plan.with_notes([AFTERWARDS])
        return clients_plan

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        shown = change.forecast(self, plan)
        has_work = _has_clients_or_auth(self._session) if change.asked else bool(shown)
        if not has_work:
            change.holds_rebuild_open |= shown.incomplete and not self._lacks_only_absent_hosts(shown)
            advice = [f"when that is fixed, {_advise_finishing(self._update)}"] if shown.left_out else []
            return shown.with_notes(advice)
        from .deliver import STEPS

        # If the operator was `asked` about the task's own plan, that covers any step that the clients need afterwards.
        announced_steps = STEPS if change.asked else ()
        due = _finish(change.confirm(self, plan).allowing(*announced_steps), self._update)
        change.holds_rebuild_open |= any(why.code != Unreachable.code for why in due.behind.values())
        return _with_result(_drop_updated_places(shown, due.behind), due, self._update)

    def _lacks_only_absent_hosts(self, shown: Plan) -> bool:
        if not shown.left_out:
            return False
        from .state import observe_directories

        _, problems = observe_directories(self._session)
        return {why.code for why in problems.values()} == {Unreachable.code}


def change_passwords(session: Session, consent: Consent) -> Plan:
    """The operation of `rotate-certs --passwords`: all its work is the clients' part."""
    from .deliver import survey

    desired, observed = survey(session, ClientUpdate())
    if observed.denied:
        raise observed.denied
    if not (desired.cluster.auth and observed.accounts.enabled):
        raise Refused.unchanged(
            f"the clients of {desired.cluster.name} have no passwords in use",
            "set `auth: true` in the inventory and run `deploy`; if that is done, see `health`",
        )
    if names := ", ".join(sorted(desired.unable_to_change_password(observed.accounts))):
        raise Refused.unchanged(
            f"not every host of {names} could get a new password: this folder differs from what is deployed",
            "get the newer inventory, or apply this one with `deploy`; then run the task again",
        )
    note = "each client gets a new user with its new password; the old user is deleted once all its hosts are reloaded"
    return Plan(
        f"change the passwords of the clients of {desired.cluster.name}",
        notes=(note,) if desired.logins else (),
    )


def _refuse_unenforced_limits(session: Session) -> None:
    """Refuse `prefix` and `access` on a new cluster, or if auth is off. Without a quorum, a repair goes first."""
    if limits := unenforced_limits(session.cluster):
        state = observe_stable(session)
        if not state.formed or (state.has_quorum and ask_first_member(session, auth_is_on) is False):
            raise mark_unchanged(Refused.of(limits))


def _stale_tokens(session: Session) -> Plan:
    """Warn of an old Patroni. Without a quorum, a change of users is only a guess, which must not stop a repair."""
    warnings = patroni.stale_token_warnings(session)
    if not session.observer.last_seen.has_quorum:
        return Plan("", notes=tuple(map(Note.loss, warnings.dangers)))
    return warnings


def _has_clients_or_auth(session: Session) -> bool:
    return (
        bool(session.cluster.clients) or session.cluster.auth is not None or tokens.auth_seen_enabled(session)
    )


def _finish(session: ConfirmedSession, update: ClientUpdate) -> Deliveries:
    """Carry out the clients' part; return the deliveries that are still due.

    After a failure, the advice must not be to repeat the task: a second restore would make the first impossible to undo.
    """
    from .deliver import deliver

    try:
        return deliver(session, update)
    except Problem as problem:
        raise Failed(
            problem.what,
            "; then ".join(filter(None, (problem.hint, _advise_finishing(update)))),
            problem.hosts,
            rerun=True,
        ) from problem


def _advise_finishing(update: ClientUpdate, *, needs_deploy: bool = False) -> str:
    needs_deploy |= update.sets_auth or update.new_passwords
    return f"run `{'deploy' if needs_deploy else 'rotate-certs'}`, which finishes the clients' part"


def _drop_updated_places(shown: Plan, behind: Iterable[Place]) -> Plan:
    """Correct the `shown` plan: a place that it left out, but that is not `behind`, has got its files after all."""
    still_behind = {str(place) for place in behind}
    notes = [
        Note.fact(f"{place} has got its files after all")
        for place in shown.left_out
        if place not in still_behind
    ]
    left_out = tuple(place for place in shown.left_out if place in still_behind)
    return replace(shown.with_notes(notes), left_out=left_out, incomplete=False)


def _with_result(shown: Plan, due: Deliveries, update: ClientUpdate) -> Plan:
    """Add the places that did not get their files to the `shown` plan. The task then exits with 1."""
    behind = due.behind
    newly_behind = {str(place): why for place, why in behind.items() if str(place) not in shown.left_out}
    notes = [f"{place} is left out: {why}" for place, why in newly_behind.items()]
    if behind:
        notes.append(f"when that is fixed, {_advise_finishing(update, needs_deploy=due.needs_deploy)}")
    return shown.then(Plan("", notes=tuple(notes), left_out=tuple(newly_behind), incomplete=bool(behind)))
