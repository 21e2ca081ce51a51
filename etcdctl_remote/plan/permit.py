"""Which steps disturb a member, and the gate that permits them.

The executor runs such a step only if the gate of its stage is a `Permit` for it. Nothing else
stops, restarts, removes, promotes or defragments a member, or moves the leader.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from ..errors import Refused
from ..observed.health import MemberView
from ..observed.state import ClusterState
from ..values.codes import Coded, with_code_of
from .quorum_gate import ABSENT, Act, Intent, Risk, judge, may
from .quorum_view import QuorumView, quorum_view
from .step import Gate, Plan, Step, Transient


def intents_of(steps: Iterable[Step]) -> tuple[Intent, ...]:
    """List what these steps do to members: stop, restart, …"""
    return tuple(step.disturbs for step in steps if step.disturbs)


def stops(step: Step) -> bool:
    """Whether a step makes the etcd on its own host unavailable, briefly or permanently."""
    intent = step.disturbs
    return intent is not None and intent.act in ABSENT and intent.target == step.host


@dataclass(frozen=True)
class Permit:
    """The gate of a stage that disturbs members. It is open while `may` allows all its intents."""

    intents: tuple[Intent, ...]
    accepted: frozenset[Risk] = frozenset()
    """The risks that the operator saw in the plan and accepted."""
    also: Gate | None = None
    lasting_refusals: tuple[str, ...] = ()
    """Refusals seen during planning that will not end by themselves, so the gate would stay closed."""

    def __call__(self, state: ClusterState) -> str | Transient | None:
        """Say why the gate is closed; None if it is open."""
        if self.also and (reason := self.also(state)):
            return reason
        verdict = may(self.intents, state)
        new_risks = [risk.value for risk in verdict.risks if risk not in self.accepted]
        if verdict.refusals:
            reason = with_code_of(verdict.refusals[0], "; ".join(verdict.refusals))
        elif new_risks:
            reason = with_code_of(
                new_risks[0], f"{'; '.join(new_risks)} (this risk was not in the confirmed plan)"
            )
        else:
            return None
        return Transient(reason, verdict.waits) if verdict.waits else reason

    def covers(self, intent: Intent) -> bool:
        return intent in self.intents


def permit(*intents: Intent, accepted: Collection[Risk] = (), also: Gate | None = None) -> Permit:
    return Permit(intents, frozenset(accepted), also)


def permit_for_steps(
    steps: Iterable[Step], *, accepted: Collection[Risk] = (), also: Gate | None = None
) -> Permit:
    return permit(*intents_of(steps), accepted=accepted, also=also)


def permit_to_stop_all(state: ClusterState) -> Permit:
    """Make the gate for stopping etcd on all hosts. The caller must have it confirmed with the cluster's name."""
    return permit(*(Intent(Act.STOP, name) for name in state.hosts), accepted=(Risk.OUTAGE,))


def planned_permit(
    *intents: Intent, state: ClusterState, repaired: Collection[str] = (), also: Gate | None = None
) -> Permit:
    """Make a gate that accepts the risks visible during planning; the plan shows them.

    `repaired` are the nodes that earlier stages will have made healthy. A host that has just booted
    counts as reliable, because it will be by then.
    """
    view = quorum_view(without_recent_boots(state))
    expected = replace(view, members=_as_repaired(view, repaired))
    verdicts = [judge(intent.act, (intent.target,), expected) for intent in intents]
    settled = replace(expected, members=tuple(map(_without_temporary_problems, expected.members)))
    lasting_refusals = [
        line
        for intent in intents
        if intent.act in (Act.RESTART, Act.REMOVE, Act.DEFRAGMENT)
        for line in judge(intent.act, (intent.target,), settled).refusals
    ]
    accepted = frozenset(risk for verdict in verdicts for risk in verdict.risks)
    return Permit(intents, accepted, also, tuple(lasting_refusals))


def _without_temporary_problems(member: MemberView) -> MemberView:
    """Return a live member without its temporary problems, such as lag or a missing link."""
    return replace(member, lag=0, cut=frozenset(), host_trouble="", leaving="") if member.live else member


def refuse_closed_gates(plan: Plan) -> None:
    """Refuse a plan before its first step if one of its gates is certain to stay closed."""
    for stage in plan.stages:
        if isinstance(stage.gate, Permit) and (refusals := stage.gate.lasting_refusals):
            message = with_code_of(refusals[0], f"{stage.title}: {'; '.join(refusals)}")
            raise Refused.unchanged(message, "fix that first, then run the task again")


def without_recent_boots(state: ClusterState) -> ClusterState:
    """Pretend that no host has just booted: the gate waits until that no longer matters."""
    return replace(state, hosts={name: replace(host, booted=None) for name, host in state.hosts.items()})


def _as_repaired(view: QuorumView, nodes: Collection[str]) -> tuple[MemberView, ...]:
    return tuple(
        replace(member, live=True, started=True, lag=0, host_trouble="") if member.name in nodes else member
        for member in view.members
    )


def risks(plan: Plan) -> tuple[Risk, ...]:
    """List the risks that a plan's gates accept, the worst last."""
    accepted = {
        risk for stage in plan.stages if isinstance(stage.gate, Permit) for risk in stage.gate.accepted
    }
    return tuple(risk for risk in Risk if risk in accepted)


def dangers(plan: Plan) -> tuple[Coded, ...]:
    """List the dangers and severe risks for which the operator must type the cluster's name; empty if a yes is enough."""
    return (*plan.dangers, *(risk.value for risk in risks(plan) if risk.severe))


ROUTINE = tuple(risk for risk in Risk if not risk.severe)
"""The risks that `--yes` alone accepts."""


def limit_risks(plan: Plan, agreed: Collection[Risk]) -> Plan:
    """Return the plan with gates that accept only the risks that the operator agreed to."""
    stages = tuple(
        replace(stage, gate=replace(stage.gate, accepted=stage.gate.accepted & frozenset(agreed)))
        if isinstance(stage.gate, Permit)
        else stage
        for stage in plan.stages
    )
    return replace(plan, stages=stages)


def refuse_unpermitted(plan: Plan) -> None:
    """Refuse a plan in which a step disturbs a member without a `Permit` for it."""
    for stage in plan.stages:
        for step in stage.steps:
            intent = step.disturbs
            if intent and not (isinstance(stage.gate, Permit) and stage.gate.covers(intent)):
                raise Refused.unchanged(
                    f"{stage.title}: the plan has no safety check for '{intent.act} {intent.target}'",
                    "this is a bug in etcdctl-remote: please report it with this message",
                )
