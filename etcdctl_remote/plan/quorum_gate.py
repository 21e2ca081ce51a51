"""The gate: may this be done to that member, in the cluster's present state? Pure.

It counts every member in the member list: voters, learners, members that never started, dead members
and members that are not in the inventory. The remaining voters must be reliable (`MemberView.counts_for_quorum`) and
reach each other (`Wire.links`). `quorum_view` works out the state of each member.

There are three answers: yes; yes, if the operator accepts a stated risk; no. Nothing overrides a no.
"""

from __future__ import annotations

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
    OUTAGE = Coded("outage", "the cluster will be unavailable: too few members remain for a quorum")

    @property
    def severe(self) -> bool:
        """Whether it is one of a plan's dangers. Not `SPARE`: every restart of one member in three has it."""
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
        """The risks that the operator must confirm with the cluster's name."""
        return tuple(risk for risk in self.risks if risk.severe)


def may(intents: Collection[Intent], state: ClusterState) -> Verdict:
    """Judge acts by a fresh observation. Acts of the same kind count as simultaneous."""
    on = quorum_view(state)
    acts: dict[Act, list[str]] = {}
    for intent in intents:
        acts.setdefault(intent.act, []).append(intent.target)
    found = [judge(act, targets, on) for act, targets in acts.items()]
    ages = [host.booted for host in state.hosts.values() if host.booted is not None]
    return Verdict(
        tuple(dict.fromkeys(line for verdict in found for line in verdict.refusals)),
        tuple(dict.fromkeys(risk for verdict in found for risk in verdict.risks)),
        max((0.0, *(JUST_BOOTED - age for age in ages))),
    )


def judge(act: Act, targets: Collection[str], on: QuorumView) -> Verdict:
    """Judge one act on one member, or on several at the same time."""
    if _whole(act, targets, on):
        answers = on.undecidable or on.uncertain or any(voter.live for voter in on.voters)
        return Verdict(risks=(Risk.OUTAGE,) if answers else ())
    if on.undecidable:
        return Verdict((on.undecidable,))
    taken = tuple(found for target in targets if (found := on.find(target)))
    if not any(voter.live for voter in on.voters):
        return _without_quorum(act, on)
    if act in ABSENT and not _costs(act, taken) and (act is Act.STOP or len(taken) == len(targets)):
        return Verdict()
    if said := [line for target in targets for line in _unfit(act, target, on)]:
        return Verdict(tuple(said))
    return _against_quorum(act, taken, on)


def _whole(act: Act, targets: Collection[str], on: QuorumView) -> bool:
    """Whether the act stops the whole cluster, or restarts all of it at once."""
    everyone = bool(on.nodes) and set(targets).issuperset(on.nodes)
    if act is Act.RESTART:
        elsewhere = (voter for voter in on.voters if voter.name not in targets)
        return everyone and all(voter.known and not voter.live for voter in elsewhere)
    return everyone and act is Act.STOP


def _against_quorum(act: Act, taken: tuple[MemberView, ...], on: QuorumView) -> Verdict:
    """Compare the remaining voters with the quorum. Only reliable voters that reach each other count."""
    others = tuple(voter for voter in on.voters if voter not in taken)
    left, voters = _afterwards(act, taken, others, on)
    need = quorum(voters)
    count = len(together(left))
    if count > need or (count == need and not _costs(act, taken)):
        return Verdict()
    if count == need:
        whole = act in TEMPORARY and all(voter.counts_for_quorum for voter in others)
        return Verdict(risks=(Risk.SPARE if whole else Risk.THIN,))
    if act in TEMPORARY and len(on.voters) <= 2 and all(voter.counts_for_quorum for voter in others):
        return Verdict(risks=(Risk.OUTAGE,))
    said = f"only {count} of {voters} voters would be available, but a quorum needs {need}"
    return Verdict((Coded("too-few-voters", _short(taken, others, said)),))


def _costs(act: Act, taken: Collection[MemberView]) -> bool:
    """Whether an act takes away a voter that responds, or one that may be voting without responding to us."""
    return act in (*ABSENT, Act.REMOVE) and any(m.voter and (m.live or m.votes) for m in taken)


def _short(taken: Collection[MemberView], others: Collection[MemberView], said: str) -> str:
    """Word the refusal for too few voters: which of the others do not count, and why."""
    names = ", ".join(sorted(member.name for member in taken))
    why = [voter.why for voter in others if not voter.counts_for_quorum]
    why += [f"{voter.name} has no link to {', '.join(sorted(voter.cut))}" for voter in others if voter.cut]
    return f"without {names}, {said} ({'; '.join(why)})" if why else f"without {names}, {said}"


def _without_quorum(act: Act, on: QuorumView) -> Verdict:
    """Without a quorum, a stop or restart interrupts no client. All other acts are impossible."""
    if act not in (Act.RESTART, Act.STOP):
        said = "the cluster has no quorum (no member answers a linearizable read)"
        return Verdict((Coded("no-quorum", f"{said}: {on.wording.say(Remedy.START)}, or see `status`"),))
    if not on.uncertain:
        return Verdict()
    said = f"etcd is running on {', '.join(on.uncertain)} but does not report whether it has a quorum"
    return Verdict((Coded("quorum-unknown", f"{said}: see `health` and `logs`"),))


def _unfit(act: Act, name: str, on: QuorumView) -> Iterator[Coded]:
    """Yield the reasons against an act that do not depend on the number of voters."""
    target = on.find(name)
    if target is None:
        if act is not Act.STOP:
            yield Coded("not-a-member", f"{name} is not a member of the cluster: see `members`")
        return
    others = [member for member in on.members if member is not target]
    if corrupt := [member.name for member in others if member.corrupt]:
        yield Coded("corrupt", f"{', '.join(corrupt)} raised the alarm {CORRUPT}: see `status` first")
    if target.corrupt and act not in (Act.REMOVE, Act.MOVE_LEADER):
        repair = on.wording.say(Remedy.REPLACE, name) if others else RESTORE
        way = f"run {repair}, and do nothing else to it"
        yield Coded("corrupt", f"{name} raised the alarm {CORRUPT}: {way}")
    if act is Act.REMOVE and target.voter and len(on.voters) == 1:
        way = on.wording.say(Remedy.DESTROY)
        yield Coded("only-voter", f"{name} is the only voter: to remove the whole cluster, use {way}")
    if act is not Act.REMOVE and target.leaving:
        yield Coded("host-busy", f"{target.leaving}: wait until that has finished")
    if act in ABSENT:
        yield from _absent_voters(others)
    if act is Act.PROMOTE:
        yield from _unpromotable(target, on.wording)
    if act is Act.MOVE_LEADER and not any(other.voter and other.counts_for_quorum for other in others):
        yield Coded("no-other-leader", "no other voter is healthy enough to become the leader")


def _absent_voters(others: Collection[MemberView]) -> Iterator[Coded]:
    """Refuse because of voters that count for the quorum but cannot respond: a rollout would lose the quorum."""
    for member in others:
        name = member.name
        remove = f"run `remove-node --name {member.name}`"
        if member.voter and not member.started:
            yield Coded("never-started", f"{name} is a voter that never started: {remove}, or start it")
        elif member.voter and not member.known:
            said = f"{name} is a voter but is not in the inventory"
            yield Coded("not-in-inventory", f"{said}: add it there, or {remove}")


def _unpromotable(target: MemberView, wording: Wording) -> Iterator[Coded]:
    if target.voter:
        yield Coded("already-voter", f"{target.name} is already a voter")
    elif not target.started or not target.live:
        way = f"{wording.say(Remedy.START_LEARNER)}, or see `logs --node {target.name}`"
        yield Coded("no-response", f"{target.name} does not respond: {way}")
    elif target.lag > LAG:
        said = f"{target.name} is {target.lag} entries behind the leader"
        yield Coded("behind", f"{said}: wait until it has caught up")


def _afterwards(
    act: Act, taken: Collection[MemberView], others: Collection[MemberView], on: QuorumView
) -> tuple[tuple[MemberView, ...], int]:
    """Return the reliable voters that remain, and the number of voters in the member list afterwards."""
    if act is Act.REMOVE:
        return _counted(others), len(others)
    if act is Act.PROMOTE:
        return _counted((*others, *taken)), len(others) + len(taken)
    return _counted(others if act in ABSENT else on.voters), len(on.voters)


def _counted(members: Collection[MemberView]) -> tuple[MemberView, ...]:
    return tuple(member for member in members if member.counts_for_quorum)


def together(members: Collection[MemberView]) -> tuple[MemberView, ...]:
    """Return the largest group that one member could lead: itself and the members it has links with."""
    groups = [
        tuple(each for each in members if each.name not in lead.cut and lead.name not in each.cut)
        for lead in members
    ]
    return max(groups, key=len, default=())
