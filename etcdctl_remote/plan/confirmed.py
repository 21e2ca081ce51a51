"""What the operator has confirmed. A step outside it never runs.

Long tasks plan each part again, with signed certificates, new sizes or another leader. So steps are compared by their
kind and their node, and those that disturb a member are also counted.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace

from ..errors import Refused
from ..values.codes import Coded
from .permit import ROUTINE, Permit, disturbance, risks
from .step import Plan, Stage, Step
from .steps.auth import ChangeAuth
from .steps.leadership import MoveLeader
from .steps.recover import SnapshotFromData
from .steps.release import AddEntries, CancelDowngrade, EnableDowngrade, RewriteMembers
from .steps.upkeep import DisarmAlarms, ProveWrites

_ON_ANY_MEMBER = (
    AddEntries,
    CancelDowngrade,
    ChangeAuth,
    DisarmAlarms,
    EnableDowngrade,
    ProveWrites,
    RewriteMembers,
    SnapshotFromData,
)
"""Steps that concern the whole cluster. Their host is whichever member can do them by then."""

Action = tuple[type[Step], str]
"""A kind of step, and the node that it concerns."""


@dataclass(frozen=True)
class ConfirmedPlan:
    """A confirmed plan, and how much of it has been run."""

    plan: Plan
    announced: tuple[type[Step], ...] = ()
    """Further kinds of steps, which could not be listed beforehand."""
    used: Counter[Action] = field(default_factory=Counter)

    def admit(self, part: Plan) -> Plan:
        """Return a part that is about to run, within the accepted risks. Refused if a step of it was not confirmed."""
        listed = Counter(map(_action, self.plan.steps))
        unconfirmed = {}
        for step in part.steps:
            if isinstance(step, self.announced) or self._hands_over(step):
                continue
            action = _action(step)
            if self.used[action] >= listed[action]:
                unconfirmed[step.host] = f"{step} (once more)" if listed[action] else str(step)
            elif disturbance(step):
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
        return replace(part, stages=tuple(map(self._with_risks, part.stages)))

    def _with_risks(self, stage: Stage) -> Stage:
        """Drop the severe risks that were not shown, and add the routine ones that were.

        A gate that was planned while a member was slow saw only a refusal. It must open once that member is back.
        """
        if not isinstance(stage.gate, Permit):
            return stage
        shown = set(risks(self.plan))
        routine = set(ROUTINE)
        kept = stage.gate.accepted & (shown | routine)
        return replace(stage, gate=replace(stage.gate, accepted=kept | (shown & routine)))

    def _hands_over(self, step: Step) -> bool:
        """Whether a step takes the leadership from a member that the plan disturbs. Any member may lead by its turn."""
        disturbed = filter(None, map(disturbance, self.plan.steps))
        return isinstance(step, MoveLeader) and any(intent.target == step.host for intent in disturbed)


def _action(step: Step) -> Action:
    if intent := disturbance(step):
        return type(step), intent.target
    return type(step), "" if isinstance(step, _ON_ANY_MEMBER) else step.host
