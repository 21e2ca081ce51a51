"""The one gate: may this be done to that member, as the cluster is now? Pure.

It counts every *listed* member: voters, learners, those that never started, those that are dead,
those of which no inventory knows. A voter counts for what is left only if it is *steady*: it answers
a linearizable read itself, has applied what the others have, its host is not about to go down, is
not at the hands of a package manager, and did not just come up. Of the steady ones those count that
still reach each other: see `Wire.links`. How a member stands is in `quorum_view`.

Three answers: yes; yes, if somebody takes a risk that is named; no. Nothing overrides a no.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import Enum, StrEnum

from ..observed.state import CORRUPT, ClusterState, quorum
from .quorum_view import JUST_BOOTED, LAG, MemberView, QuorumView, quorum_view


class Act(StrEnum):
    """What can be done to a member that others may notice."""

    STOP = "stop"
    RESTART = "restart"
    REMOVE = "remove"
    PROMOTE = "promote"
    DEFRAGMENT = "defragment"
    MOVE_LEADER = "move-leader"


PASSING = frozenset({Act.RESTART, Act.DEFRAGMENT})
"""After these the member is back by itself."""
ABSENT = PASSING | {Act.STOP}
"""During these it does not answer, and stays a voter."""


class Risk(Enum):
    """What an allowed act may cost; each has to be taken by somebody."""

    SPARE = (
        "while it is away the others are just a quorum: if one more fails then, the cluster stops answering"
    )
    THIN = "what is left is just a quorum, for good or while another member is not well: one more failure stops the cluster"
    OUTAGE = "the cluster stops answering: there is no member to spare"

    @property
    def named(self) -> bool:
        """Whether it takes the cluster's name: the first is what every restart of three members is like."""
        return self is not Risk.SPARE


@dataclass(frozen=True)
class Intent:
    """One act on one member: a node's name, or the hex id of a member that no inventory names."""

    act: Act
    target: str


@dataclass(frozen=True)
class Verdict:
    """The gate's answer."""

    refusals: tuple[str, ...] = ()
    risks: tuple[Risk, ...] = ()
    waits: float = 0.0
    """Seconds after which a refusal passes by itself, if nothing else changes."""

    @property
    def named(self) -> tuple[Risk, ...]:
        """The risks that take the cluster's name."""
        return tuple(risk for risk in self.risks if risk.named)


def may(intents: Collection[Intent], now: ClusterState) -> Verdict:
    """Judge acts by a fresh observation; those of one kind are done at one time."""
    on = quorum_view(now)
    acts: dict[Act, list[str]] = {}
    for intent in intents:
        acts.setdefault(intent.act, []).append(intent.target)
    found = [judge(act, targets, on) for act, targets in acts.items()]
    ages = [host.booted for host in now.hosts.values() if host.booted is not None]
    return Verdict(
        tuple(dict.fromkeys(line for verdict in found for line in verdict.refusals)),
        tuple(dict.fromkeys(risk for verdict in found for risk in verdict.risks)),
        max((0.0, *(JUST_BOOTED - age for age in ages))),
    )


def judge(act: Act, targets: Collection[str], on: QuorumView) -> Verdict:
    """Judge one act on one member, or on several at one time."""
    if _whole(act, targets, on):
        answers = on.untold or on.uncertain or any(voter.live for voter in on.voters)
        return Verdict(risks=(Risk.OUTAGE,) if answers else ())
    if on.untold:
        return Verdict((on.untold,))
    taken = tuple(found for target in targets if (found := on.find(target)))
    if not any(voter.live for voter in on.voters):
        return _without_quorum(act, on)
    if act in ABSENT and not _costs(act, taken) and (act is Act.STOP or len(taken) == len(targets)):
        return Verdict()
    if said := [line for target in targets for line in _unfit(act, target, on)]:
        return Verdict(tuple(said))
    return _weighed(act, taken, on)


def _whole(act: Act, targets: Collection[str], on: QuorumView) -> bool:
    """Whether the whole cluster is stopped, or restarted at one time: nobody is left who could tell."""
    everybody = bool(on.nodes) and set(targets).issuperset(on.nodes)
    if act is Act.RESTART:
        elsewhere = (voter for voter in on.voters if voter.name not in targets)
        return everybody and all(voter.known and not voter.live for voter in elsewhere)
    return everybody and act is Act.STOP


def _weighed(act: Act, taken: tuple[MemberView, ...], on: QuorumView) -> Verdict:
    """Weigh what is left of the voters: of those that are steady, as many as reach each other."""
    others = tuple(voter for voter in on.voters if voter not in taken)
    left, voters = _afterwards(act, taken, others, on)
    need, count = quorum(voters), len(together(left))
    if count > need or (count == need and not _costs(act, taken)):
        return Verdict()
    if count == need:
        well = act in PASSING and all(voter.steady for voter in others)
        return Verdict(risks=(Risk.SPARE if well else Risk.THIN,))
    if act in PASSING and len(on.voters) <= 2 and all(voter.steady for voter in others):
        return Verdict(risks=(Risk.OUTAGE,))
    return Verdict(
        (_short(taken, others, f"only {count} of {voters} voters would serve, {need} are needed"),)
    )


def _costs(act: Act, taken: Collection[MemberView]) -> bool:
    """Whether an act takes a voter away that answers, or may vote without answering us."""
    return act in (*ABSENT, Act.REMOVE) and any(m.voter and (m.live or m.votes) for m in taken)


def _short(taken: Collection[MemberView], others: Collection[MemberView], said: str) -> str:
    """Say how many would be left of how many, who of the others does not count, and why."""
    names = ", ".join(sorted(member.name for member in taken))
    why = [voter.why for voter in others if not voter.steady]
    why += [f"{voter.name} has no link to {', '.join(sorted(voter.cut))}" for voter in others if voter.cut]
    return f"without {names} {said} ({'; '.join(why)}: mend that first)" if why else f"without {names} {said}"


def _without_quorum(act: Act, on: QuorumView) -> Verdict:
    """Where nobody answers, nothing that answers is interrupted; nothing else can be done."""
    if act not in (Act.RESTART, Act.STOP):
        return Verdict(
            ("no member answers a linearizable read: the quorum is lost; `start`, or see `status`",)
        )
    if not on.uncertain:
        return Verdict()
    who = ", ".join(on.uncertain)
    return Verdict((f"{who} runs, and does not tell whether there is a quorum: see `health` and `logs`",))


def _unfit(act: Act, name: str, on: QuorumView) -> Iterator[str]:
    """Say what stands in the way of one act, whatever the counts."""
    target = on.find(name)
    if target is None:
        if act is not Act.STOP:
            yield f"{name} is no member of the cluster: see `members`"
        return
    others = [member for member in on.members if member is not target]
    if corrupt := [member.name for member in others if member.corrupt]:
        yield f"{', '.join(corrupt)} raised the alarm {CORRUPT}: see `status` first"
    if target.corrupt and act not in (Act.REMOVE, Act.MOVE_LEADER):
        yield f"{target.name} raised the alarm {CORRUPT}: replace it (`replace-node`), nothing else"
    if act is Act.REMOVE and target.voter and len(on.voters) == 1:
        yield f"{target.name} is the only voter: `destroy` ends a cluster"
    if act is not Act.REMOVE and target.leaving:
        yield f"{target.leaving}: wait until that is over"
    if act in ABSENT:
        yield from _ghosts(others)
    if act is Act.PROMOTE:
        yield from _unpromotable(target)
    if act is Act.MOVE_LEADER and not any(other.voter and other.steady for other in others):
        yield "no other voter is well enough to lead"


def _ghosts(others: Collection[MemberView]) -> Iterator[str]:
    """Voters that count and can never answer: a roll-out that went past them would end without a quorum."""
    for member in others:
        if member.voter and not member.started:
            yield f"{member.name} is a voter that never started: `remove-node --name {member.name}`, or start it"
        elif member.voter and not member.known:
            yield f"{member.name} is a voter that is in no inventory: put it there, or `remove-node --name {member.name}`"


def _unpromotable(target: MemberView) -> Iterator[str]:
    if target.voter:
        yield f"{target.name} is a voter already"
    elif not target.started or not target.live:
        yield f"{target.name} does not answer: start it first (`add-node`), see `logs --node {target.name}`"
    elif target.lag > LAG:
        yield f"{target.name} is {target.lag} entries behind the leader: wait until it has caught up"


def _afterwards(
    act: Act, taken: Collection[MemberView], others: Collection[MemberView], on: QuorumView
) -> tuple[tuple[MemberView, ...], int]:
    """Return the steady voters that are left, and how many voters will be listed."""
    if act is Act.REMOVE:
        return _steady(others), len(others)
    if act is Act.PROMOTE:
        return _steady((*others, *taken)), len(others) + len(taken)
    return _steady(others if act in ABSENT else on.voters), len(on.voters)


def _steady(members: Collection[MemberView]) -> tuple[MemberView, ...]:
    return tuple(member for member in members if member.steady)


def together(members: Collection[MemberView]) -> tuple[MemberView, ...]:
    """Return the largest group that one of them could lead: whom it has links with, and itself."""
    groups = [
        tuple(each for each in members if each.name not in lead.cut and lead.name not in each.cut)
        for lead in members
    ]
    return max(groups, key=len, default=())
