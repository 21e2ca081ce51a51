"""How many more voters a cluster may lose, by the links that stand between those that serve. Pure.

Two followers that do not reach each other are no quorum without the third: it bears no loss, though all three serve.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import combinations
from math import comb

from ..observed.state import ClusterState, quorum
from .may import together
from .quorum_view import MemberView, quorum_view

TRIALS = 10_000
"""Losses of one size that are tried, one by one: all of up to fifteen voters. Of more it may say less than is borne."""


@dataclass(frozen=True)
class BrokenLink:
    """Two members that serve, and have no link."""

    one: str
    other: str


def broken_links(now: ClusterState) -> tuple[BrokenLink, ...]:
    """Name the pairs of voters that serve and have no link, in one direction at least."""
    live = [voter for voter in quorum_view(now).voters if voter.live]
    return tuple(
        BrokenLink(*sorted((one.name, other.name)))
        for one, other in combinations(live, 2)
        if _apart(one, other)
    )


def _apart(one: MemberView, other: MemberView) -> bool:
    return other.name in one.cut or one.name in other.cut


def tolerates(now: ClusterState) -> int | None:
    """Say how many more voters may be lost before writes stop; -1 if they have, None if nobody may tell."""
    spare = now.tolerates
    if spare is None or not now.has_quorum:
        return spare
    if spare <= 0 or not broken_links(now):
        return max(spare, 0)  # a member that answers nobody but its peers may be what makes the quorum
    voters = quorum_view(now).voters
    live, need = [voter for voter in voters if voter.live], quorum(len(voters))
    for lost in range(1, spare + 1):
        if comb(len(live), lost) > TRIALS or any(len(together(left)) < need for left in _left(live, lost)):
            return lost - 1
    return spare


def _left(live: list[MemberView], lost: int) -> Iterator[tuple[MemberView, ...]]:
    return combinations(live, len(live) - lost)


def describe(now: ClusterState) -> str:
    """Say who has no link to whom, and what that costs; empty where all are linked."""
    pairs = ", ".join(f"{cut.one} and {cut.other}" for cut in broken_links(now))
    if not pairs:
        return ""
    spare, seen = tolerates(now), now.tolerates
    costs = "" if spare == seen else f", so the cluster bears the loss of {spare} more, not of {seen}"
    return f"{pairs} serve, and do not reach each other on the peer port{costs}"
