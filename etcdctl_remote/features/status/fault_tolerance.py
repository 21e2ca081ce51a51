"""How many more voters a cluster can lose, given the links (peer connections) between its healthy members. Pure.

Two followers that cannot reach each other are not a quorum without the leader. Such a cluster tolerates no
failure, although all three members are healthy.
"""

from itertools import combinations
from math import comb

from ...observed.member.member_state import FromAfar
from ...observed.state import ClusterState, quorum
from ...plan.quorum_gate import largest_linked_group
from ...plan.quorum_view import quorum_view

TRIALS = 10_000
"""The most combinations to try for one number of failures: enough for 15 voters. With more, the result may be too low."""


def broken_links(state: ClusterState) -> list[list[str]]:
    """Name the pairs of healthy voters that have no link, in at least one direction."""
    live = [voter for voter in quorum_view(state).voters if voter.live]
    return [
        sorted((first.name, second.name))
        for first, second in combinations(live, 2)
        if second.name in first.cut or first.name in second.cut
    ]


def unlinked_members(state: ClusterState) -> tuple[str, ...]:
    return tuple(sorted({name for link in broken_links(state) for name in link}))


def tolerates(state: ClusterState) -> int | None:
    """Return how many more voters may fail before writes stop; -1 if they have stopped, None if unknown."""
    spare = state.tolerates  # serving voters minus the quorum; it ignores links
    if spare is None or not state.has_quorum:
        return spare
    if not broken_links(state):
        unreached = sum(seen is FromAfar.HEALTHY for seen in state.from_afar.values())
        return max(spare + unreached, 0)  # negative despite a quorum if a voter responds only to its peers
    voters = quorum_view(state).voters
    live = [voter for voter in voters if voter.live]
    needed = quorum(len(voters))
    for failures in range(1, spare + 1):
        surviving_groups = combinations(live, len(live) - failures)
        too_many_to_try = comb(len(live), failures) > TRIALS
        if too_many_to_try or any(len(largest_linked_group(group)) < needed for group in surviving_groups):
            return failures - 1
    return max(spare, 0)


def describe(state: ClusterState) -> str:
    """Say which members have no link, and what that costs; empty if all are linked."""
    pairs = ", ".join(f"{first} and {second}" for first, second in broken_links(state))
    if not pairs:
        return ""
    spare = tolerates(state)
    spare_if_linked = state.tolerates
    costs = ""
    if spare != spare_if_linked:
        costs = f", so the cluster's failure tolerance is {spare} instead of {spare_if_linked}"
    return f"{pairs} are healthy but cannot reach each other on the peer port{costs}"
