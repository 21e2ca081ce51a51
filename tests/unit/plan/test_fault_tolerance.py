"""How many more voters a cluster can lose, given the links between the serving ones."""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.plan import fault_tolerance
from tests.unit.plan.clusters import Voter, observed


def seen(size, *apart, down=(), halves=()):
    """Return a state in which the pairs in `apart` have no link. Of a pair in `halves`, only the first reports that."""
    now = observed([Voter(alive=number not in down) for number in range(1, size + 1)])
    cut = {*apart, *((two, one) for one, two in apart), *halves}
    hosts = {}
    for name, host in now.hosts.items():
        lacking = {other for one, other in cut if f"n{one}" == name}
        hosts[name] = replace(host, wire=Wire(Served(), Served(), frozenset(range(1, size + 1)) - lacking))
    return replace(now, hosts=hosts)


def test_quorum_with_two_silent_members_tolerates_no_failure():
    """n2 is down, and n3 has lost its certificates and answers only its peers. Writes work, but no more may fail."""
    now = observed([Voter()] * 3)
    silent = {name: replace(now.hosts[name], endpoint=None, members=None) for name in ("n2", "n3")}
    now = replace(now, hosts={**now.hosts, **silent})
    assert (now.has_quorum, fault_tolerance.tolerates(now)) == (True, 0)


@pytest.mark.parametrize(
    ("now", "bears", "expected"),
    [
        (seen(3), 1, ""),
        (seen(3, (2, 3)), 0, "n2 and n3"),
        (seen(3, halves=[(2, 3)]), 0, "n2 and n3"),
        (seen(3, (1, 2), (1, 3)), 0, "n1 and n2, n1 and n3"),
        (seen(3, down=(3,)), 0, ""),
        (seen(5), 2, ""),
        (seen(5, (4, 5)), 2, "n4 and n5"),
        (seen(5, (4, 5), (3, 4)), 1, "n4 and n5"),
        (seen(5, (3, 4), (4, 5), (3, 5)), 1, "n3 and n5"),
        (seen(5, (1, 2), (3, 4), (1, 5)), 1, "n1 and n5"),
        (seen(5, (4, 5), down=(1,)), 1, "n4 and n5"),
        (seen(5, (4, 5), down=(1, 2)), 0, "n4 and n5"),
        (observed([Voter()] * 3), 1, ""),
        (observed([Voter(), Voter(alive=False), Voter(alive=False)]), -1, ""),
    ],
)
def test_broken_links_lower_the_failure_tolerance(now, bears, expected):
    assert fault_tolerance.tolerates(now) == bears
    line = fault_tolerance.describe(now)
    assert bool(line) == bool(fault_tolerance.broken_links(now))
    assert expected in line
    assert (f"failure tolerance is {bears} instead of {now.tolerates}" in line) == (bears != now.tolerates)
