"""An independent model of the gate's rules. The gate and its mutants are compared with this model.

Functions take the gate's modules as one argument, `gate`, so that they can also test a mutant.
"""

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
"""The states of a listed member, as fields of `MemberView`. Broken links are tested separately."""
AWAY = ("stop", "restart", "defragment")


@dataclass(frozen=True)
class Case:
    """One act on one member of a cluster, or on several members at once."""

    act: str
    targets: tuple[int, ...]
    kinds: tuple[str, ...]
    cuts: frozenset[frozenset[int]] = frozenset()
    """Pairs of members without a link."""

    def view(self, gate: Gate) -> Any:
        """The cluster as the gate sees it."""
        return _view(gate, self.kinds, self.cuts)

    def verdict(self, gate: Gate) -> Any:
        return gate.judge(gate.Act(self.act), [f"n{target}" for target in self.targets], self.view(gate))

    # -- the model's counts ---------------------------------------------------------------

    def voters(self) -> tuple[int, ...]:
        return _voters(self.kinds)

    def live(self) -> tuple[int, ...]:
        return _live(self.kinds)

    def linked_voters(self, among: Collection[int]) -> int:
        """Return the most steady members in `among` that one of them reaches, including itself.

        A learner counts as steady, because only a healthy learner is promoted.
        """
        steady = [n for n in among if self.kinds[n] == "steady" or "learner" in self.kinds[n]]
        return max(
            (sum(frozenset({a, b}) not in self.cuts for b in steady) for a in steady),
            default=0,
        )

    def voters_afterwards(self) -> tuple[list[int], int]:
        """Return the voters that can still serve after the act, and the number of voters in the member list then."""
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
    takes_a_voter = case.act in (*AWAY, "remove") and any(
        target in live or case.kinds[target] == "silent" for target in case.targets
    )
    if case.act in AWAY and not takes_a_voter:
        return "yes"
    if any(is_forbidden(case, target) for target in case.targets):
        return "no"
    left, listed = case.voters_afterwards()
    count = case.linked_voters(left)
    if count > majority(listed) or (count == majority(listed) and not takes_a_voter):
        return "yes"
    others_steady = all(case.kinds[number] == "steady" for number in voters if number not in case.targets)
    temporary = case.act in ("restart", "defragment")
    if count == majority(listed):
        return "spare" if temporary and others_steady else "thin"
    if temporary and others_steady and len(voters) <= 2:
        return "outage"
    return "no"


def targets_all_hosts(case: Case) -> bool:
    """Whether every host is a target. A restart must also cover the voters that are not in the inventory."""
    spared = [kind for number, kind in enumerate(case.kinds) if number not in case.targets]
    return all(kind == "ghost learner" or (kind == "ghost" and case.act == "stop") for kind in spared)


def is_forbidden(case: Case, target: int) -> bool:
    """Whether the act is refused however many voters are healthy."""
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
"""In clusters up to this size, any member may be a learner. Larger ones have at most one learner besides the target, and
it is healthy. That is enough, because learners have no vote and etcd accepts one at a time (`max-learners`)."""


def cases(size: int) -> Iterator[Case]:
    """Yield every combination of kinds, with every act on one member of each kind."""
    for members in itertools.combinations_with_replacement(KINDS, size):
        learners = [kind for kind in members if "learner" in kind]
        for target in sorted({members.index(kind) for kind in members}):
            other_learners = learners.copy()
            if members[target] in other_learners:
                other_learners.remove(members[target])
            if size <= LEARNERS or other_learners in ([], ["learner"]):
                yield from (Case(act, (target,), members) for act in ACTS)


def multi_member_cases(size: int) -> Iterator[Case]:
    """Yield every combination of kinds, with the acts that can target two or three members at once."""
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


def agrees(gate: Gate, all_cases: Iterator[Case]) -> int:
    """Assert that the gate agrees with the model in each case. Return how many acts it allowed."""
    allowed = 0
    for case in all_cases:
        verdict = case.verdict(gate)
        assert actual_verdict(verdict) == expected_verdict(case), (case, verdict)
        assert_quorum_is_kept(case, verdict)
        allowed += not verdict.refusals
    return allowed


def assert_quorum_is_kept(case: Case, verdict: Any) -> None:
    """Assert that an allowed act leaves a quorum of all listed voters, by counting only the live members.

    An act that uses up the last spare voter must report a risk. An act that leaves less than a quorum must report
    an outage, unless it takes away no live member.
    """
    live = case.live()
    answer = actual_verdict(verdict)
    if answer == "no":
        return
    left, listed = case.voters_afterwards()
    if live and len(live) < majority(len(case.voters())) and case.act in AWAY:
        # A member answered a read, so some silent members still vote. A silent target may be one of them.
        assert answer == "outage" or all(case.kinds[target] != "silent" for target in case.targets), case
    alive = [n for n in left if n in live or (case.act == "promote" and n in case.targets)]
    if len(alive) < majority(listed):
        assert answer == "outage" or len(alive) == len(live), case
    if len(alive) == majority(listed) and len(live) > majority(len(case.voters())):
        assert answer in ("spare", "thin"), case
    if answer == "spare":
        assert set(case.voters()) <= {*live, *case.targets}, "everybody else is well"
