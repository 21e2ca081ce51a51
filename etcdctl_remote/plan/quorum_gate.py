"""The gate: decide whether a member may be stopped, restarted or otherwise disturbed in the present state. Pure.

It counts every member in the member list: voters, learners, members that never started, dead members
and members that are not in the inventory. The remaining voters must be reliable (`MemberView.counts_for_quorum`) and
reach each other (`Wire.links`). `quorum_view` works out the state of each member.

There are three answers: yes; yes, if the operator accepts a stated risk; no. Nothing overrides a no.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import Enum, StrEnum

from ..observed.diagnosis.remedies import RESTORE, Remedy, Wording
from ..observed.health import LAG, MemberView
from ..observed.member.member_state import CORRUPT
from ..observed.state import ClusterState, quorum
from ..values.codes import Coded
from .quorum_view import JUST_BOOTED, QuorumView, quorum_view


class Act(StrEnum):
    """An action on a member that clients or other members may notice."""

    STOP = "stop"
    RESTART = "restart"
    REMOVE = "remove"
    PROMOTE = "promote"
    DEFRAGMENT = "defragment"
    MOVE_LEADER = "move-leader"


TEMPORARY = frozenset({Act.RESTART, Act.DEFRAGMENT})
"""After these acts the member comes back by itself."""
ABSENT = TEMPORARY | {Act.STOP}
"""During these acts the member is unavailable, but remains a voter."""


class Risk(Enum):
    """What an allowed act may cost. The operator has to accept each risk."""

    SPARE = Coded(
        "spare-in-use",
        "while one member is unavailable, the others must keep running: one more failure stops the cluster",
    )
    THIN = Coded("no-spare", "no spare member left: one more failure stops the cluster")
    OUTAGE = Coded(
        "outage", "the cluster will be unavailable, because this takes too many members out of service"
    )

    @property
    def severe(self) -> bool:
        """Whether the operator must confirm the risk with the cluster's name.

        `SPARE` is not severe, because it comes with every restart among three members.
        """
        return self is not Risk.SPARE


@dataclass(frozen=True)
class Intent:
    """One act on one member. The target is a node's name, or the hex id of a member not in the inventory."""

    act: Act
    target: str


@dataclass(frozen=True)
class Verdict:
    """The gate's answer."""

    refusals: tuple[Coded, ...] = ()
    risks: tuple[Risk, ...] = ()
    waits: float = 0.0
    """Seconds after which a refusal may end by itself, if nothing else changes."""

    @property
    def severe(self) -> tuple[Risk, ...]:
        return tuple(risk for risk in self.risks if risk.severe)


def may(intents: Collection[Intent], state: ClusterState) -> Verdict:
    """Judge acts by a fresh observation. Acts of the same kind count as simultaneous."""
    view = quorum_view(state)
    acts: dict[Act, list[str]] = {}
    for intent in intents:
        acts.setdefault(intent.act, []).append(intent.target)
    verdicts = [judge(act, targets, view) for act, targets in acts.items()]
    uptimes = [host.booted for host in state.hosts.values() if host.booted is not None]
    return Verdict(
        refusals=tuple(dict.fromkeys(line for verdict in verdicts for line in verdict.refusals)),
        risks=tuple(dict.fromkeys(risk for verdict in verdicts for risk in verdict.risks)),
        waits=max((0.0, *(JUST_BOOTED - age for age in uptimes))),
    )


def judge(act: Act, targets: Collection[str], view: QuorumView) -> Verdict:
    """Judge one act on one member, or on several at the same time."""
    if _affects_whole_cluster(act, targets, view):
        may_be_serving = view.undecidable or view.uncertain or any(voter.live for voter in view.voters)
        return Verdict(risks=(Risk.OUTAGE,) if may_be_serving else ())
    if view.undecidable:
        return Verdict((view.undecidable,))
    affected = tuple(member for target in targets if (member := view.find(target)))
    if not any(voter.live for voter in view.voters):
        return _judge_without_quorum(act, view)
    valid_targets = act is Act.STOP or len(affected) == len(targets)  # only a stop may concern a non-member
    if act in ABSENT and not _costs_a_vote(act, affected) and valid_targets:
        return Verdict()
    if refusals := [line for target in targets for line in _refusals(act, target, view)]:
        return Verdict(tuple(refusals))
    return _judge_against_quorum(act, affected, view)


def _affects_whole_cluster(act: Act, targets: Collection[str], view: QuorumView) -> bool:
    """Whether the act stops the whole cluster, or restarts all of it at once."""
    all_nodes = bool(view.nodes) and set(targets).issuperset(view.nodes)
    if act is Act.RESTART:
        other_voters = (voter for voter in view.voters if voter.name not in targets)
        return all_nodes and all(voter.known and not voter.live for voter in other_voters)
    return all_nodes and act is Act.STOP


def _judge_against_quorum(act: Act, affected: tuple[MemberView, ...], view: QuorumView) -> Verdict:
    """Compare the remaining voters with the quorum. Only reliable voters that reach each other count."""
    others = tuple(voter for voter in view.voters if voter not in affected)
    remaining, voter_count = _voters_afterwards(act, affected, others, view)
    needed = quorum(voter_count)
    available = len(largest_linked_group(remaining))
    if available > needed or (available == needed and not _costs_a_vote(act, affected)):
        return Verdict()
    if available == needed:
        only_spare_used = act in TEMPORARY and all(voter.counts_for_quorum for voter in others)
        return Verdict(risks=(Risk.SPARE if only_spare_used else Risk.THIN,))
    if act in TEMPORARY and len(view.voters) <= 2 and all(voter.counts_for_quorum for voter in others):
        return Verdict(risks=(Risk.OUTAGE,))
    shortage = f"only {available} of {voter_count} voters would be available, but a quorum needs {needed}"
    return Verdict((Coded("too-few-voters", _describe_shortage(affected, others, shortage)),))


def _costs_a_vote(act: Act, affected: Collection[MemberView]) -> bool:
    """Whether an act takes away a voter that responds, or one that may be voting without responding to us."""
    has_voter = any(member.voter and (member.live or member.votes) for member in affected)
    return act in (*ABSENT, Act.REMOVE) and has_voter


def _describe_shortage(
    affected: Collection[MemberView], others: Collection[MemberView], shortage: str
) -> str:
    """Write the refusal for too few voters. It says which other voters do not count, and why."""
    names = ", ".join(sorted(member.name for member in affected))
    reasons = [voter.why for voter in others if not voter.counts_for_quorum]
    reasons += [
        f"{voter.name} has no link to {', '.join(sorted(voter.cut))}" for voter in others if voter.cut
    ]
    return (
        f"without {names}, {shortage} ({'; '.join(reasons)})" if reasons else f"without {names}, {shortage}"
    )


def _judge_without_quorum(act: Act, view: QuorumView) -> Verdict:
    """Without a quorum, a stop or restart interrupts no client. All other acts are impossible."""
    if act not in (Act.RESTART, Act.STOP):
        reason = "the cluster has no quorum (no member answers a linearizable read)"
        return Verdict((Coded("no-quorum", f"{reason}: {view.wording.start()}, or see `status`"),))
    if not view.uncertain:
        return Verdict()
    reason = f"etcd is running on {', '.join(view.uncertain)} but does not report whether it has a quorum"
    return Verdict((Coded("quorum-unknown", f"{reason}: see `health` and `logs`"),))


def _refusals(act: Act, name: str, view: QuorumView) -> Iterator[Coded]:
    """Yield the reasons against an act that do not depend on the number of voters."""
    target = view.find(name)
    if target is None:
        if act is not Act.STOP:
            yield Coded("not-a-member", f"{name} is not a member of the cluster: see `members`")
        return
    others = [member for member in view.members if member is not target]
    if corrupt := [member.name for member in others if member.corrupt]:
        yield Coded("corrupt", f"{', '.join(corrupt)} raised the alarm {CORRUPT}: see `status` first")
    if target.corrupt and act not in (Act.REMOVE, Act.MOVE_LEADER):
        repair = view.wording.replace(name) if others else RESTORE
        advice = f"{repair}, and do nothing else to it"
        yield Coded("corrupt", f"{name} raised the alarm {CORRUPT}: {advice}")
    if act is Act.REMOVE and target.voter and len(view.voters) == 1:
        advice = view.wording.say(Remedy.DESTROY)
        yield Coded("only-voter", f"{name} is the only voter: to remove the whole cluster, use {advice}")
    if act is not Act.REMOVE and target.leaving:
        yield Coded("host-busy", f"{target.leaving}: wait until that has finished")
    if act in ABSENT:
        yield from _absent_voter_refusals(others)
    if act is Act.PROMOTE:
        yield from _promotion_refusals(target, view.wording)
    if act is Act.MOVE_LEADER and not any(other.voter and other.counts_for_quorum for other in others):
        yield Coded("no-other-leader", "no other voter is healthy enough to become the leader")


def _absent_voter_refusals(others: Collection[MemberView]) -> Iterator[Coded]:
    """Refuse because of voters that count for the quorum but cannot respond: a rollout would lose the quorum."""
    for member in others:
        name = member.name
        remove = f"run `remove-node --name {member.name}`"
        if member.voter and not member.started:
            yield Coded("never-started", f"{name} is a voter that never started: {remove}, or start it")
        elif member.voter and not member.known:
            reason = f"{name} is a voter but is not in the inventory"
            yield Coded("not-in-inventory", f"{reason}: add it there, or {remove}")


def _promotion_refusals(target: MemberView, wording: Wording) -> Iterator[Coded]:
    if target.voter:
        yield Coded("already-voter", f"{target.name} is already a voter")
    elif not target.started or not target.live:
        advice = f"{wording.say(Remedy.START_LEARNER)}, or see `logs --node {target.name}`"
        yield Coded("no-response", f"{target.name} does not respond: {advice}")
    elif target.lag > LAG:
        reason = f"{target.name} is {target.lag} entries behind the leader"
        yield Coded("behind", f"{reason}: wait until it has caught up")


def _voters_afterwards(
    act: Act, affected: Collection[MemberView], others: Collection[MemberView], view: QuorumView
) -> tuple[tuple[MemberView, ...], int]:
    """Return the reliable voters that remain, and the number of voters in the member list afterwards."""
    if act is Act.REMOVE:
        return _reliable_members(others), len(others)
    if act is Act.PROMOTE:
        return _reliable_members((*others, *affected)), len(others) + len(affected)
    return _reliable_members(others if act in ABSENT else view.voters), len(view.voters)


def _reliable_members(members: Collection[MemberView]) -> tuple[MemberView, ...]:
    return tuple(member for member in members if member.counts_for_quorum)


def largest_linked_group(members: Collection[MemberView]) -> tuple[MemberView, ...]:
    """Return the largest group that one member could lead: itself and the members it has links with."""
    groups = [
        tuple(member for member in members if member.name not in leader.cut and leader.name not in member.cut)
        for leader in members
    ]
    return max(groups, key=len, default=())
