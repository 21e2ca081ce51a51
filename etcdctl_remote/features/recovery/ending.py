"""The parts that end a rebuild. Any task that ends a rebuild runs them all, so an interruption skips none of them.

A *rebuild* is a restore, a recovery or an undo. A *part* follows a task's plan; `tasks/runner/parts.py` has their order.
"""

from dataclasses import dataclass, replace

from ...engine.change import ChangeRun, Part
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import EndOfSwitch
from ...engine.rollout.restore_state import RestoreNote
from ...engine.rollout.stability import observe_stable
from ...engine.session.session import Session
from ...errors import Failed, Problem
from ...plan.step import Note, Plan, ignore_progress
from ...plan.steps.restore import replaces_data


def _rebuild_to_end(plan: Plan, unfinished: RestoreNote | None) -> RestoreNote | None:
    """Return the rebuild that this plan puts in place, or else an earlier one whose data already serves; None if neither."""
    switches = [stage.note for stage in plan.stages if isinstance(stage, EndOfSwitch)]
    if switches:
        return switches[-1]
    return unfinished if unfinished and unfinished.serving else None


@dataclass(eq=False)
class VerificationPart(Part):
    """Compare the members after an unfinished rebuild. A run that replaces the data compares them itself."""

    unfinished: RestoreNote

    def forecast(self, plan: Plan) -> Plan:
        note = _rebuild_to_end(plan, self.unfinished)
        # After an undo by renames, each member has what it had before, even if the members differed.
        if note is None or note.renaming_back or replaces_data(plan):
            return Plan("")
        return Plan("", notes=(Note.fact(f"the members are compared, and the rest of {note} is done"),))

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        if not self.forecast(plan).notes:  # the forecast has a note only if a comparison is due
            return Plan("")
        from .verify_members import verify_members  # noqa: PLC0415 (only after a rebuild)

        confirmed = change.confirm(self, plan)
        try:
            verify_members(confirmed, observe_stable(confirmed), backup=None, command=())
        except Failed as problem:  # auth and the clients must not wait for the repair of a member
            change.holds_rebuild_open = True
            hosts = (f"{name}: {message}" for name, message in problem.hosts.items())
            return Plan("", notes=(problem.what, *hosts, problem.hint), incomplete=True)
        return change.forecast(self, plan)


class ClusterIdPart(Part):
    """Write the new cluster's ID into an attached inventory: after a rebuild, or once the cluster has formed."""

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        from ..attach.installation.session import follow_cluster_id  # noqa: PLC0415 (only when attached)

        session = change.session
        if session.cluster.cluster_id is not None or session.observer.last_seen.has_quorum:
            follow_cluster_id(session)
        return Plan("")


@dataclass(eq=False)
class ClosingPart(Part):
    """Record the rebuild as finished, unless an earlier part has work left. Tell the hosts that were away at its end."""

    session: Session
    unfinished: RestoreNote | None
    """The run that was unfinished when this task began."""
    with_work_left: RestoreNote | None
    """The finished run whose remaining work this task does."""
    catch_up_advice: str
    """How to update the operator's outdated folder; empty unless the clients' part was left out for that reason."""

    forecasts_again = True

    def forecast(self, plan: Plan) -> Plan:
        note = _rebuild_to_end(plan, self.unfinished)
        if note is None:
            return Plan("")
        if self.catch_up_advice:
            advice = self.catch_up_advice
            why = f"auth and the clients' files may not fit the data, and {advice}. Only after that, run `start`"
            return Plan("", notes=(why,), left_out=("the clients",), incomplete=True)
        return self._close(note, work_left=False)

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        note = _rebuild_to_end(plan, self.unfinished)
        if note is None:
            self._update_last_run(plan)
            return Plan("")
        closing = change.forecast(self, plan)
        if closing.incomplete:
            return closing
        if change.holds_rebuild_open:
            return Plan("")
        closing = self._close(note, work_left=self._leaves_work(plan))
        change.confirm(self, plan).execute(closing)
        return closing.with_notes([f"{note} has finished, and its data is in use"] if plan.incomplete else [])

    def _leaves_work(self, plan: Plan) -> bool:
        return plan.incomplete or self.session.guards.cannot_share_store()

    def _close(self, note: RestoreNote, *, work_left: bool) -> Plan:
        stage = installation_of(self.session).close(replace(note, work_left=work_left))
        return Plan("", (stage,)).as_outline()

    def _update_last_run(self, plan: Plan) -> None:
        """Record that no work is left, and update the hosts that missed the end. That needs no plan: only records change."""
        steps = list(installation_of(self.session).steps_for_returned_hosts())
        if self.with_work_left and not self._leaves_work(plan):
            steps += self._close(self.with_work_left, work_left=False).steps
        try:
            for step in steps:
                step.run(self.session.fleet.hosts[step.host], ignore_progress)
        except Problem as problem:
            self.session.ui.warn(problem.what)
