"""What the operator has confirmed. A step outside it never runs.

A long task plans each part again just before it runs, and certificates, sizes or the leader may differ by then. So
steps are compared only by their kind and their node. A step that disturbs a member may run only as often as confirmed.
"""

from collections import Counter
from dataclasses import dataclass, field, replace

from ..errors import Refused
from ..values.codes import Coded
from .permit import ROUTINE, Permit, intents_of, risks
from .step import Plan, Stage, Step
from .steps.leadership import MoveLeader
from .traits import OnAnyMember

Action = tuple[type[Step], str]
"""A kind of step, and the node that it concerns."""


@dataclass(frozen=True)
class ConfirmedPlan:
    """A confirmed plan, and how much of it has been run."""

    plan: Plan
    announced: tuple[type[Step], ...] = ()
    """Kinds of steps that are admitted although `plan` lacks them, because they could not be listed beforehand."""
    used: Counter[Action] = field(default_factory=Counter)  # the disturbing steps admitted so far

    def admit(self, part: Plan) -> Plan:
        """Return `part` with gates that accept only the confirmed risks, and count its disturbing steps as used.

        Raises Refused if `part` has a step that was not confirmed.
        """
        confirmed_counts = Counter(map(_action, self.plan.steps))
        unconfirmed = {}
        for step in part.steps:
            if isinstance(step, self.announced) or self._hands_over(step):
                continue
            action = _action(step)
            if self.used[action] >= confirmed_counts[action]:
                unconfirmed[step.host] = f"{step} (once more)" if confirmed_counts[action] else str(step)
            elif step.disturbs:
                self.used[action] += 1
        if unconfirmed:
            raise Refused(
                Coded(
                    "not-in-plan",
                    "the hosts changed during the run, and need steps that were not in the confirmed plan",
                ),
                "these steps were not run. See `status`, then run the task again to get a new plan",
                unconfirmed,
                rerun=True,
            )
        return replace(part, stages=tuple(map(self._with_confirmed_risks, part.stages)))

    def _with_confirmed_risks(self, stage: Stage) -> Stage:
        """Adjust the risks that a stage's gate (`Permit`) accepts. A risk is *routine* if a plain yes accepts it.

        Any other risk is dropped unless the confirmed plan showed it. The routine risks that it showed are added: a stage
        that was planned while a member was slow accepts no risk, so its gate would stay closed after the member is back.
        """
        if not isinstance(stage.gate, Permit):
            return stage
        shown_risks = set(risks(self.plan))
        routine_risks = set(ROUTINE)
        still_accepted = stage.gate.accepted & (shown_risks | routine_risks)
        accepted = still_accepted | (shown_risks & routine_risks)
        return replace(stage, gate=replace(stage.gate, accepted=accepted))

    def _hands_over(self, step: Step) -> bool:
        """Whether a step takes the leadership from a member that the plan disturbs.

        Such a step needs no confirmation, because any member may have become the leader when its turn comes.
        """
        disturbed = intents_of(self.plan.steps)
        return isinstance(step, MoveLeader) and any(intent.target == step.host for intent in disturbed)


def is_within(part: Plan, whole: Plan) -> bool:
    """Whether a part that was planned later has no danger, severe risk or disturbance of a member that the whole lacks."""
    has_known_dangers = {danger.code for danger in part.dangers} <= {danger.code for danger in whole.dangers}
    has_known_risks = set(risks(part)) <= {*risks(whole), *ROUTINE}
    return has_known_dangers and has_known_risks and _disturbances(part) <= _disturbances(whole)


def _disturbances(plan: Plan) -> Counter[Action]:
    return Counter(_action(step) for step in plan.steps if step.disturbs and not isinstance(step, MoveLeader))


def _action(step: Step) -> Action:
    if intent := step.disturbs:
        return type(step), intent.target
    node = "" if isinstance(step, OnAnyMember) else step.host
    return type(step), node
