"""How many more voters a cluster can lose, given the links between the serving ones."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status import fault_tolerance
from etcdctl_remote.observed.member.member_state import Served, Wire
from tests.unit.plan.clusters import Voter, cluster_state


def state_with_cuts(size, *apart, down=(), one_sided=()):
    """Return the state of `size` voters. Members are given by number: (2, 3) is the link between n2 and n3.

    The pairs in `apart` have no link. Of a pair in `one_sided`, only the first says so. The members in `down` are down.
    """
    state = cluster_state([Voter(alive=number not in down) for number in range(1, size + 1)])
    # In each pair of `cut`, the first member reports no link to the second.
    cut = {*apart, *((two, one) for one, two in apart), *one_sided}
    hosts = {}
    for name, host in state.hosts.items():
        lacking = {other for one, other in cut if f"n{one}" == name}
        links = frozenset(range(1, size + 1)) - lacking
        hosts[name] = replace(host, wire=Wire(Served(), Served(), links))
    return replace(state, hosts=hosts)


def test_quorum_with_two_silent_members_tolerates_no_failure():
    """n2 is down, and n3 has lost its certificates and answers only its peers. Both look silent. Writes still work."""
    state = cluster_state([Voter()] * 3)
    silent = {name: replace(state.hosts[name], endpoint=None, members=None) for name in ("n2", "n3")}
    state = replace(state, hosts={**state.hosts, **silent})
    assert state.has_quorum is True
    assert fault_tolerance.tolerates(state) == 0


@pytest.mark.parametrize(
    # `expected` is a part of the line that describes the broken links.
    ("state", "tolerance", "expected"),
    [
        (state_with_cuts(3), 1, ""),
        (state_with_cuts(3, (2, 3)), 0, "n2 and n3"),
        (state_with_cuts(3, one_sided=[(2, 3)]), 0, "n2 and n3"),
        (state_with_cuts(3, (1, 2), (1, 3)), 0, "n1 and n2, n1 and n3"),
        (state_with_cuts(3, down=(3,)), 0, ""),
        (state_with_cuts(5), 2, ""),
        (state_with_cuts(5, (4, 5)), 2, "n4 and n5"),
        (state_with_cuts(5, (4, 5), (3, 4)), 1, "n4 and n5"),
        (state_with_cuts(5, (3, 4), (4, 5), (3, 5)), 1, "n3 and n5"),
        (state_with_cuts(5, (1, 2), (3, 4), (1, 5)), 1, "n1 and n5"),
        (state_with_cuts(5, (4, 5), down=(1,)), 1, "n4 and n5"),
        (state_with_cuts(5, (4, 5), down=(1, 2)), 0, "n4 and n5"),
        (cluster_state([Voter()] * 3), 1, ""),
        (cluster_state([Voter(), Voter(alive=False), Voter(alive=False)]), -1, ""),  # -1: writes have stopped
    ],
)
def test_broken_links_lower_the_failure_tolerance(state, tolerance, expected):
    assert fault_tolerance.tolerates(state) == tolerance
    line = fault_tolerance.describe(state)
    assert bool(line) == bool(fault_tolerance.broken_links(state))
    assert expected in line
    # `state.tolerates` ignores the links. The line names both numbers only if they differ.
    names_both = f"failure tolerance is {tolerance} instead of {state.tolerates}" in line
    assert names_both == (tolerance != state.tolerates)
