"""An independent model of the rules of the gate; the gate and its mutants are compared with it.

Every function takes the modules it judges, as one, so that a changed copy of it can be tried as well.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

Gate = Any
"""`etcdctl_remote.plan.quorum_gate` and `.quorum_view`, or a mutant of them."""

BEHIND = 5001
KINDS: dict[str, dict[str, Any]] = {
    "steady": {},
    "dead": {"live": False},
    "silent": {"live": False, "votes": True},
    "behind": {"lag": BEHIND},
    "shaky": {"host_trouble": "its host came up 3 s ago"},
    "leaving": {"host_trouble": "its host goes down", "leaving": "its host goes down"},
    "unstarted": {"live": False, "started": False},
    "ghost": {"live": False, "known": False},
    "learner": {"voter": False},
    "dead learner": {"voter": False, "live": False},
    "corrupt": {"corrupt": True},
    "late learner": {"voter": False, "lag": BEHIND},
    "unstarted learner": {"voter": False, "live": False, "started": False},
    "ghost learner": {"voter": False, "live": False, "known": False},
}
"""What a listed member can be; links are tried apart."""
AWAY = ("stop", "restart", "defragment")


@dataclass(frozen=True)
class Case:
    """One act on one member of a cluster, or on several at one time."""

    act: str
    targets: tuple[int, ...]
    kinds: tuple[str, ...]
    cuts: frozenset[frozenset[int]] = frozenset()
    """Pairs of members without a link."""

    def view(self, gate: Gate) -> Any:
        """The cluster as the gate sees it."""
        return _view(gate, self.kinds, self.cuts)

    def asked(self, gate: Gate) -> Any:
        """The gate's verdict."""
        return gate.judge(gate.Act(self.act), [f"n{target}" for target in self.targets], self.view(gate))

    # -- told once more -------------------------------------------------------------------

    def voters(self) -> tuple[int, ...]:
        return _voters(self.kinds)

    def live(self) -> tuple[int, ...]:
        return _live(self.kinds)

    def counted(self, among: Collection[int]) -> int:
        """How many steady ones of these reach one of them; a learner that is promoted is well, or it would not be."""
        steady = [n for n in among if self.kinds[n] == "steady" or "learner" in self.kinds[n]]
        return max(
            (sum(frozenset({a, b}) not in self.cuts for b in steady) for a in steady),
            default=0,
        )

    def after(self) -> tuple[list[int], int]:
        """The voters that are left to serve, and how many of them the list has then."""
        voters = self.voters()
        others = [number for number in voters if number not in self.targets]
        if self.act == "remove":
            return others, len(others)
        if self.act == "promote":
            return [*others, *self.targets], len(others) + len(self.targets)
        return (others if self.act in AWAY else list(voters)), len(voters)


@lru_cache(maxsize=4)
def _voters(kinds: tuple[str, ...]) -> tuple[int, ...]:
    return tuple(number for number, kind in enumerate(kinds) if "learner" not in kind)


@lru_cache(maxsize=4)
def _live(kinds: tuple[str, ...]) -> tuple[int, ...]:
    return tuple(number for number in _voters(kinds) if KINDS[kinds[number]].get("live", True))


@lru_cache(maxsize=4)
def _view(gate: Gate, kinds: tuple[str, ...], cuts: frozenset[frozenset[int]]) -> Any:
    members = tuple(
        gate.MemberView(
            f"n{number}",
            **KINDS[kind],
            cut=frozenset(f"n{other}" for pair in cuts if number in pair for other in pair - {number}),
        )
        for number, kind in enumerate(kinds)
    )
    return gate.QuorumView(members, tuple(member.name for member in members if member.known))


def majority(voters: int) -> int:
    return (voters + 2) // 2 if voters % 2 == 0 else (voters + 1) // 2


def expected_verdict(case: Case) -> str:
    """`yes`, `spare`, `thin`, `outage` or `no`, by the rules as they are written in the docs."""
    live = case.live()
    voters = case.voters()
    if case.act in ("stop", "restart") and targets_all_hosts(case):
        return "outage" if live else "yes"
    if not live:
        return "yes" if case.act in ("stop", "restart") else "no"
    takes = case.act in (*AWAY, "remove") and any(
        target in live or case.kinds[target] == "silent" for target in case.targets
    )
    if case.act in AWAY and not takes:
        return "yes"
    if any(forbidden(case, target) for target in case.targets):
        return "no"
    left, listed = case.after()
    count = case.counted(left)
    if count > majority(listed) or (count == majority(listed) and not takes):
        return "yes"
    rest = all(case.kinds[number] == "steady" for number in voters if number not in case.targets)
    passing = case.act in ("restart", "defragment")
    if count == majority(listed):
        return "spare" if passing and rest else "thin"
    if passing and rest and len(voters) <= 2:
        return "outage"
    return "no"


def targets_all_hosts(case: Case) -> bool:
    """Whether every host is meant; and for a restart every voter, wherever it is."""
    spared = [kind for number, kind in enumerate(case.kinds) if number not in case.targets]
    return all(kind == "ghost learner" or (kind == "ghost" and case.act == "stop") for kind in spared)


def forbidden(case: Case, target: int) -> bool:
    """What no count allows."""
    kind = case.kinds[target]
    others = case.kinds[:target] + case.kinds[target + 1 :]
    if "corrupt" in others or (case.act != "remove" and kind == "leaving"):
        return True
    if kind == "corrupt" and case.act not in ("remove", "move-leader"):
        return True
    if case.act in AWAY and ("unstarted" in others or "ghost" in others):
        return True
    if case.act == "remove" and case.voters() == (target,):
        return True
    if case.act == "promote" and kind != "learner":
        return True
    return case.act == "move-leader" and "steady" not in others


def actual_verdict(verdict: Any) -> str:
    """The verdict in one word."""
    if verdict.refusals:
        return "no"
    return str(verdict.risks[0].name).lower() if verdict.risks else "yes"


ACTS = ("stop", "restart", "remove", "promote", "defragment", "move-leader")


LEARNERS = 4
"""Up to so many members any of them learns. Beyond, beside the one that is meant, one that is well or none: none of
them has a vote, and etcd takes one at a time (`max-learners`)."""


def cases(size: int) -> Iterator[Case]:
    """Every combination of kinds, every act, on one of each kind."""
    for members in itertools.combinations_with_replacement(KINDS, size):
        learners = [kind for kind in members if "learner" in kind]
        for target in sorted({members.index(kind) for kind in members}):
            beside = learners.copy()
            if members[target] in beside:
                beside.remove(members[target])
            if size <= LEARNERS or beside in ([], ["learner"]):
                yield from (Case(act, (target,), members) for act in ACTS)


def multi_member_cases(size: int) -> Iterator[Case]:
    """Every combination of kinds, and what can be done to two or three of them at one time."""
    for members in itertools.combinations_with_replacement(KINDS, size):
        for count in range(2, min(size, 3) + 1):
            for targets in itertools.combinations(range(size), count):
                for act in ("stop", "restart", "remove", "promote"):
                    yield Case(act, targets, members)


def cut_link_cases(size: int, kinds: tuple[str, ...] = ("steady",)) -> Iterator[Case]:
    """Every way in which links between members of these kinds can be cut."""
    pairs = [frozenset(pair) for pair in itertools.combinations(range(size), 2)]
    for members in itertools.product(kinds, repeat=size):
        for count in range(len(pairs) + 1):
            for cuts in itertools.combinations(pairs, count):
                for target, act in itertools.product(range(size), ACTS):
                    yield Case(act, (target,), members, frozenset(cuts))


def agrees(gate: Gate, tried: Iterator[Case]) -> int:
    """Hold the gate against what is written, case by case; return how many acts were allowed."""
    allowed = 0
    for case in tried:
        found = case.asked(gate)
        assert actual_verdict(found) == expected_verdict(case), (case, found)
        keeps_the_quorum(case, found)
        allowed += not found.refusals
    return allowed


def keeps_the_quorum(case: Case, found: Any) -> None:
    """By counting the living alone: what may be done leaves a quorum of all that are listed.

    Exactly a quorum where there were more is left only by what has a risk to be taken, and less
    than one only by what says that the cluster stops answering, or takes nobody who answers.
    """
    live = case.live()
    answer = actual_verdict(found)
    if answer == "no":
        return
    left, listed = case.after()
    if live and len(live) < majority(len(case.voters())) and case.act in AWAY:
        # Somebody answered a read, so some of the silent ones vote: whoever is taken may be one of them.
        assert answer == "outage" or all(case.kinds[target] != "silent" for target in case.targets), case
    alive = [n for n in left if n in live or (case.act == "promote" and n in case.targets)]
    if len(alive) < majority(listed):
        assert answer == "outage" or len(alive) == len(live), case
    if len(alive) == majority(listed) and len(live) > majority(len(case.voters())):
        assert answer in ("spare", "thin"), case
    if answer == "spare":
        assert set(case.voters()) <= {*live, *case.targets}, "everybody else is well"
