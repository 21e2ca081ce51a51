"""Which steps disturb a member, and the gate that permits them.

The executor runs such a step only if the gate of its stage is a `Permit` for it. Nothing else
stops, restarts, removes, promotes or defragments a member, or moves the leader.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

from ..errors import Refused
from ..observed.health import MemberView
from ..observed.state import ClusterState
from ..values.codes import Coded, quoting
from .quorum_gate import ABSENT, Act, Intent, Risk, judge, may
from .quorum_view import QuorumView, quorum_view
from .step import Gate, Plan, Step, Transient
from .steps.adoption import GiveBack, TakeOver
from .steps.leadership import MoveLeader
from .steps.membership import MoveMember, PromoteMember, RemoveMember
from .steps.node import RestartEtcd, StopEtcd
from .steps.reboot import Reboot, StopForReboot
from .steps.upkeep import Defragment


def disturbance(step: Step) -> Intent | None:
    """Return how a step disturbs which member; None if it disturbs none."""
    match step:
        case RestartEtcd() | TakeOver() | GiveBack() | StopForReboot() | Reboot():
            return Intent(Act.RESTART, step.host)
        case StopEtcd():
            return Intent(Act.STOP, step.host)
        case Defragment():
            return Intent(Act.DEFRAGMENT, step.host)
        case MoveLeader():
            return Intent(Act.MOVE_LEADER, step.host)
        case RemoveMember(target=target):
            return Intent(Act.REMOVE, target)
        case PromoteMember(target=target):
            return Intent(Act.PROMOTE, target)
        case MoveMember(target=target):  # the others cannot reach it until it restarts
            return Intent(Act.RESTART, target)
        case _:
            return None


def stops(step: Step) -> bool:
    """Whether a step makes the etcd on its own host unavailable, briefly or permanently."""
    found = disturbance(step)
    return found is not None and found.act in ABSENT and found.target == step.host


@dataclass(frozen=True)
class Permit:
    """The gate of a stage that disturbs members. It is open while `may` allows all its intents."""

    intents: tuple[Intent, ...]
    accepted: frozenset[Risk] = frozenset()
    """The risks that the operator saw in the plan and accepted."""
    also: Gate | None = None
    lasting_refusals: tuple[str, ...] = ()
    """Refusals seen during planning that will not end by themselves, so the gate would stay closed."""

    def __call__(self, state: ClusterState) -> str | None:
        """Say why it must not be done now; None if it may."""
        if self.also and (reason := self.also(state)):
            return reason
        verdict = may(self.intents, state)
        new = [risk.value for risk in verdict.risks if risk not in self.accepted]
        if not (verdict.refusals or new):
            return None
        said = "; ".join(verdict.refusals) or f"{'; '.join(new)} (this risk was not in the confirmed plan)"
        said = quoting((verdict.refusals or new)[0], said)
        return Transient(said, verdict.waits) if verdict.waits else said

    def covers(self, intent: Intent) -> bool:
        """Whether this gate was asked about such a step."""
        return intent in self.intents


def permit(*intents: Intent, accepted: Collection[Risk] = (), also: Gate | None = None) -> Permit:
    """Make the gate for these acts."""
    return Permit(intents, frozenset(accepted), also)


def over(steps: Iterable[Step], *, accepted: Collection[Risk] = (), also: Gate | None = None) -> Permit:
    """Make the gate for what these steps disturb."""
    return permit(*filter(None, map(disturbance, steps)), accepted=accepted, also=also)


def stopping(state: ClusterState) -> Permit:
    """Make the gate for stopping etcd on all hosts. The caller must have it confirmed with the cluster's name."""
    return permit(*(Intent(Act.STOP, name) for name in state.hosts), accepted=(Risk.OUTAGE,))


def planned(
    *intents: Intent, state: ClusterState, repaired: Collection[str] = (), also: Gate | None = None
) -> Permit:
    """Make a gate that accepts the risks visible during planning; the plan shows them.

    `repaired` are the nodes that earlier stages will have made healthy. A host that has just booted
    counts as reliable, because it will be by then.
    """
    seen = quorum_view(without_recent_boots(state))
    assumed = replace(seen, members=_repaired(seen, repaired))
    verdicts = [judge(intent.act, (intent.target,), assumed) for intent in intents]
    lasting = replace(assumed, members=tuple(map(_settled, assumed.members)))
    lasting_refusals = [
        line
        for intent in intents
        if intent.act in (Act.RESTART, Act.REMOVE, Act.DEFRAGMENT)
        for line in judge(intent.act, (intent.target,), lasting).refusals
    ]
    return Permit(
        intents, frozenset(risk for each in verdicts for risk in each.risks), also, tuple(lasting_refusals)
    )


def _settled(member: MemberView) -> MemberView:
    """Return a live member without its temporary problems, such as lag or a missing link."""
    return replace(member, lag=0, cut=frozenset(), host_trouble="", leaving="") if member.live else member


def refuse_closed_gates(plan: Plan) -> None:
    """Refuse a plan before its first step if one of its gates is certain to stay closed."""
    for stage in plan.stages:
        if isinstance(stage.gate, Permit) and (found := stage.gate.lasting_refusals):
            raise Refused(
                quoting(found[0], f"{stage.title}: {'; '.join(found)}; nothing was changed"),
                "fix that first, then run the task again",
            )


def without_recent_boots(state: ClusterState) -> ClusterState:
    """Pretend that no host has just booted: the gate waits until that no longer matters."""
    return replace(state, hosts={name: replace(host, booted=None) for name, host in state.hosts.items()})


def _repaired(on: QuorumView, nodes: Collection[str]) -> tuple[MemberView, ...]:
    return tuple(
        replace(member, live=True, started=True, lag=0, host_trouble="") if member.name in nodes else member
        for member in on.members
    )


def risks(plan: Plan) -> tuple[Risk, ...]:
    """List what a plan may cost, the worst last."""
    found = {risk for stage in plan.stages if isinstance(stage.gate, Permit) for risk in stage.gate.accepted}
    return tuple(risk for risk in Risk if risk in found)


def dangers(plan: Plan) -> tuple[Coded, ...]:
    """Say why a plan needs the cluster's name, with its severe risks; empty if a yes is enough."""
    return (*plan.dangers, *(risk.value for risk in risks(plan) if risk.severe))


ROUTINE = tuple(risk for risk in Risk if not risk.severe)
"""The risks that `--yes` alone accepts."""


def within(plan: Plan, agreed: Collection[Risk]) -> Plan:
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
            intent = disturbance(step)
            if intent and not (isinstance(stage.gate, Permit) and stage.gate.covers(intent)):
                raise Refused(
                    f"{stage.title}: the plan has no safety check for '{intent.act} {intent.target}'; nothing was changed",
                    "this is a bug in etcdctl-remote: please report it with this message",
                )
