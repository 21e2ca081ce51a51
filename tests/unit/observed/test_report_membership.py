"""What `status` reports if the member list and the inventory differ, or a member has not started yet.

`LIST` is the member list of n1 to n3, whose IDs are 0xA1 to 0xA3. A bare `HostState` is a host without etcd. In
`status_of(hosts, n3="no route")`, a keyword marks a node as unreachable. A *marker* is the file that says which member a
host became.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.host.identity import member_id
from etcdctl_remote.observed.health import StatusRow
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.member.member_state import Member
from etcdctl_remote.observed.state import Data, HostState
from tests.unit.observed.host_states import (
    LIST,
    NAMES,
    UNIT_CONFIG,
    cluster_spec,
    healthy_hosts,
    member,
    serving_host,
    status_of,
    stopped_host,
)


def test_unstarted_member_gets_advice_to_deploy_or_add_node() -> None:
    url = "https://10.0.0.13:2380"
    # A founding member's ID follows from its URL and the cluster's token, "t0" in UNIT_CONFIG. Any other ID was added
    # later. Without an installed unit the token is unknown, so both are possible.
    for id, installed, fix in (
        (member_id([url], "t0"), UNIT_CONFIG, "run `deploy`"),
        (0xA3, UNIT_CONFIG, "run `add-node --name n3` to finish adding it"),
        (
            0xA3,
            None,
            "run `deploy` if a deploy was interrupted. If the member was added later, run `add-node --name n3`",
        ),
    ):
        members = (*LIST[:2], Member(id, name="", peer_urls=(url,), client_urls=()))
        hosts = {name: replace(serving_host(name, members), installed=installed) for name in ("n1", "n2")}
        (line,) = status_of({**hosts, "n3": HostState("n3")}).advice
        assert line.startswith(f"n3 is in the member list but never started; {fix}")

        # With data on its host, the advice is always `deploy`.
        begun = status_of({**hosts, "n3": HostState("n3", installed=installed, data=Data.MEMBER)}).advice
        assert begun == ("n3 is in the member list but never started; run `deploy`",)


def test_members_without_a_node_are_shown() -> None:
    members = (*LIST, member("n4"))
    report = status_of({name: serving_host(name, members) for name in NAMES})
    assert report.members[3] == StatusRow(
        node=None, id=0xA4, role="voter", error="n4 at https://10.0.0.14:2380 is not in the inventory"
    )
    assert report.tolerates == 0
    assert report.advice == (
        "member a4: n4 at https://10.0.0.14:2380 is not in the inventory; add it to the inventory, with "
        "`remove: true` if it is to leave, then run `deploy`. If it has no host that you can list, run "
        "`remove-node --name n4`",
        "4 voters tolerate no more failures than 3; add another node to the inventory, then run `add-node`",
    )


def test_a_leader_outside_the_inventory_is_named() -> None:
    members = (*LIST, member("n4"))
    assert status_of({name: serving_host(name, members, leader=0xA4) for name in NAMES}).leader == "n4"


def test_node_outside_the_member_list_gets_advice_to_add_node() -> None:
    report = status_of({**healthy_hosts(), "n4": HostState("n4")}, cluster=cluster_spec(*NAMES, "n4"))
    assert report.members[3].role == "not a member"
    assert (
        "n4 is in the inventory but not in the member list; run `add-node --name n4` to add it"
        in report.advice
    )


def test_former_member_with_a_marker_gets_advice_to_replace_node() -> None:
    """A removal was interrupted after it had moved the data aside, so `add-node` would refuse the host."""
    former = HostState("n4", marker=Marker("demo", cluster_id=1, member_id=4, name="n4"), data=Data.ABSENT)
    report = status_of({**healthy_hosts(), "n4": former}, cluster=cluster_spec(*NAMES, "n4"))
    assert (
        "n4 is in the inventory but not in the member list; run `replace-node --name n4` to add it"
        in report.advice
    )


def test_learners_and_unstarted_members_are_shown_with_their_roles() -> None:
    """A member without a name is found by its peer URL."""
    members = (member("n1"), member("n2", learner=True), member("n3", started=False))
    hosts = {
        "n1": serving_host("n1", members),
        "n2": serving_host("n2", members=None, learner=True),
        "n3": HostState("n3"),
    }
    report = status_of(hosts)
    assert [(row.id, row.role) for row in report.members] == [
        (0xA1, "leader"),
        (0xA2, "learner"),
        (0xA3, "unstarted"),
    ]
    assert "n3 is in the member list but never started; run `deploy`" in report.advice[0]


def test_stopped_node_with_an_interface_is_matched_to_its_member() -> None:
    desired = cluster_spec()
    nodes = tuple(replace(node, address=None, interface="wg0") for node in desired.nodes)
    report = status_of({**healthy_hosts(), "n2": HostState("n2")}, cluster=replace(desired, nodes=nodes))
    assert report.members[1].id == 0xA2


def test_no_further_node_is_asked_for_once_the_inventory_has_it():
    """Two voters, and the third node waits for `add-node`."""
    two = {name: serving_host(name, LIST[:2]) for name in NAMES[:2]}
    assert any("add another node" in line for line in status_of(two, cluster=cluster_spec("n1", "n2")).advice)
    (advice,) = status_of({**two, "n3": HostState("n3", data=Data.ABSENT)}).advice
    assert "`add-node --name n3`" in advice


@pytest.mark.parametrize("known_by", ["its marker", "the units of the others"])
def test_a_cluster_that_has_lost_a_member_of_its_inventory_is_degraded(known_by):
    """n3 is not in the member list. That is healthy for a new node, but not once n3 is known to have been a member."""
    hosts = {name: serving_host(name, LIST[:2]) for name in ("n1", "n2")}
    assert status_of(hosts, n3="no route").state == "healthy"
    if known_by == "its marker":
        report = status_of(hosts | {"n3": stopped_host("n3")})
    else:
        hosts["n1"] = replace(
            hosts["n1"], installed=replace(UNIT_CONFIG, initial_cluster=("n1=", "n2=", "n3="))
        )
        report = status_of(hosts, n3="no route")
    assert (report.state, report.unhealthy) == ("degraded", ("n3",))
