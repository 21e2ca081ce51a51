"""Run a task's own operation and then its parts, such as updating the clients, after a single question to the operator.

Each part gives a forecast: the plan of what it will do. The forecasts are appended to the first plan that is shown.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from ..plan.confirmed import ConfirmedPlan
from ..plan.step import Plan, Stage
from .confirmation import Operation
from .session.consent import Consent
from .session.session import ConfirmedSession, Session


class Part:
    """Work that follows a task's own plan, such as updating the clients. `tasks/runner/parts.py` lists the parts."""

    forecasts_again = False
    """Whether `forecast` is called for each plan that is shown, instead of once."""

    def forecast(self, plan: Plan) -> Plan:
        """Return what this part will do after `plan`, for the question or a dry run."""
        return Plan("")

    def before_stage(self, session: ConfirmedSession, stage: Stage) -> None:
        """Prepare for a stage of the task or of an earlier part. What `session` runs does not call this hook again."""

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        """Do this part's work after `plan` has run, and return what it adds to the result: by default, its forecast."""
        return change.forecast(self, plan)

    def after_failure(self, error: BaseException) -> None:
        """React to an error of the task or of an earlier part. `finish` is then not called."""


@dataclass
class ChangeRun:
    """One run of an operation with its parts."""

    session: Session
    consent: Consent
    parts: Sequence[Part]
    asked: bool = False
    """Whether a plan was shown for confirmation. That plan included the forecasts of all remaining parts."""
    holds_rebuild_open: bool = False
    """Whether the hosts must keep recording a rebuild (a restore, say) as unfinished, because work is left: comparing the
    members, or updating the clients or Patroni. Work that is left only because a host is unreachable does not count."""
    _forecasts: dict[Part, Plan] = field(default_factory=dict)

    def run_in_order(self, operation: Operation) -> Plan:
        """Run the operation and then each part. Return the whole plan; in a dry run, the one that would run."""
        waiting = list(self.parts)
        try:
            plan = operation(self._session_with_hooks(self.parts), self._consent_with_forecasts(self.parts))
            while waiting:
                part = waiting.pop(0)
                addition = self.forecast(part, plan) if self.consent.dry_run else part.finish(self, plan)
                plan = plan.then(addition)
        except BaseException as error:
            for part in waiting:
                part.after_failure(error)
            raise
        return plan

    def forecast(self, part: Part, plan: Plan) -> Plan:
        """Return the forecast of a part, as the operator has seen it or will see it."""
        if part.forecasts_again or part not in self._forecasts:
            self._forecasts[part] = part.forecast(plan)
        return self._forecasts[part]

    def confirm(self, part: Part, plan: Plan) -> ConfirmedSession:
        """Return a session that may run the steps that a part has forecast. Ask the operator, unless that was done.

        The session calls `before_stage` only for later parts, so that the stages of a part never call that part's own hook.
        """
        place = self.parts.index(part)
        if not self.asked:
            self._consent_with_forecasts(self.parts[place:]).obtain(plan)
        session = self._session_with_hooks(self.parts[place + 1 :])
        return _confirm_without_canary(session, self.forecast(part, plan))

    def _consent_with_forecasts(self, parts: Sequence[Part]) -> Consent:
        def extend(plan: Plan) -> Plan:
            self.asked = True
            for part in parts:
                plan = plan.then(self.forecast(part, plan))
            return plan

        return replace(self.consent, extend=extend)

    def _session_with_hooks(self, parts: Sequence[Part]) -> Session:
        def before_stage(stage: Stage) -> None:
            self.session.guards.before_stage(stage)
            for part in parts:
                part.before_stage(_confirm_without_canary(self.session, Plan("")), stage)

        return replace(self.session, guards=replace(self.session.guards, before_stage=before_stage))


def _confirm_without_canary(session: Session, plan: Plan) -> ConfirmedSession:
    """A part disturbs no member, so it needs no canary: the client that writes test keys while a plan runs."""
    return session.with_confirmed_plan(ConfirmedPlan(plan), begin=lambda: None)
