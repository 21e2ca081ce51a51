"""A member's host is gone, and a new node is in the inventory. Every task advises the same command.

`hosts_without("n3", n4=BLANK_HOST)` gives the healthy n1 to n3 without n3, and with an n4 that has no etcd.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.diagnosis.vacancies import vacancies
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from tests.unit.observed.host_states import (
    BLANK_HOST,
    hosts_without,
    inventory_of,
    status_of,
)

COMMAND = "`replace-node --name n3 --with n4`"


@pytest.mark.parametrize("names", [("n1", "n2", "n3", "n4"), ("n1", "n2", "n4")])
def test_status_advises_replacing_a_lost_member_with_the_new_node(names: tuple[str, ...]) -> None:
    """The lost n3 is still in the inventory and unreachable, or has been taken out of it."""
    lost = {"n3": "timed out"} if "n3" in names else {}
    advice = status_of(hosts_without("n3", n4=BLANK_HOST), cluster=inventory_of(*names), **lost).advice
    (line,) = (line for line in advice if "`" in line)  # the only line with a command
    assert COMMAND in line
    assert line.startswith("n4 is in the inventory but is not a member, and n3 ")
    assert not any("add-node" in line for line in advice)


@pytest.mark.parametrize(
    # The nodes of the inventory, the hosts that answer, and those that are unreachable.
    ("names", "hosts", "lost"),
    [
        pytest.param(("n1", "n2", "n3", "n4"), hosts_without(n4=BLANK_HOST), "", id="all are well"),
        pytest.param(("n1", "n2", "n3"), hosts_without("n3"), "n3", id="nobody new"),
        pytest.param(("n1", "n2", "n3", "n4"), hosts_without("n3"), "n3 n4", id="both are gone"),
        pytest.param(
            ("n1", "n2", "n3", "n4"),
            hosts_without("n3", n4=replace(BLANK_HOST, data=Data.MEMBER)),
            "n3",
            id="n4 has data of its own",
        ),
    ],
)
def test_no_replacement_is_advised_without_a_lost_member_and_a_new_node(
    names: tuple[str, ...], hosts: dict[str, HostState], lost: str
) -> None:
    state = ClusterState(hosts, dict.fromkeys(lost.split(), "timed out"))
    assert vacancies(inventory_of(*names), state) == ()
