"""Refusals when the inventory and the member list differ: in their nodes, or in a member's address.

A *world* simulates the hosts n1 to n3: blank, or after a deploy. Each test changes the world or the state observed from
it. `plan` and `refuse_unsafe` raise `Refused`, whose `hosts` has the reason for each host. A new `Machine` is a blank
host. Each running host reports its own copy of the member list, as `members`.
"""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.observed.state import HostState
from tests.simulation.builders import deployed_world, desired_cluster, with_host
from tests.simulation.cluster import Machine, World
from tests.unit.engine.rollout.refusals import deploy_refusal


def test_refuses_membership_differences(tmp_path: Path) -> None:
    """n3 is still a member, but was deleted from the inventory."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    without_n3 = replace(desired.cluster, nodes=desired.cluster.nodes[:2])
    same_cluster = World(dict(world.machines), acknowledged=world.acknowledged, led=True, leader="n1")
    state = same_cluster.observe()
    with pytest.raises(Refused) as caught:
        plan(
            replace(desired, cluster=without_n3),
            replace(state, hosts={n: state.hosts[n] for n in ("n1", "n2")}),
        )
    assert "remove-node" in caught.value.hosts["n3"]


@pytest.mark.parametrize("running", [True, False])
def test_member_with_a_changed_address_is_not_advised_for_removal(tmp_path: Path, running: bool) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    if not running:
        world.stop("n3")
    spec = desired.cluster
    moved = replace(spec, nodes=(*spec.nodes[:2], replace(spec.nodes[2], address="10.0.0.9")))
    advice = "run `readdress` to move the members to their addresses in the inventory"
    problem = deploy_refusal(replace(desired, cluster=moved), world)
    assert set(problem.hosts) == {"n3"}
    assert (
        f"its peer URL is https://10.0.0.9:2380 in the inventory, but https://10.0.0.3:2380 in the member list: {advice}"
    ) in problem.hosts["n3"]
    # Such as `remove-node` or `replace-node`.
    assert not any("-node" in reason for reason in problem.hosts.values())


@pytest.mark.parametrize("size", [3, 4])
def test_first_start_is_refused_once_the_member_list_has_changed(tmp_path: Path, size: int) -> None:
    """While the list is the original one, a deploy starts a member that never ran.

    With a fourth node in the inventory, the same first start would found another cluster.
    """
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    peer = world.machines["n3"].peer
    world.machines["n3"] = Machine("n3", peer)
    state = world.observe()
    # A member that has never started has no name and no client URLs in the list.
    waiting = tuple(
        replace(member, name="", client_urls=()) if peer in member.peer_urls else member
        for member in state.members
    )
    hosts = {
        name: replace(host, members=waiting if host.members else None) for name, host in state.hosts.items()
    }
    state = replace(state, hosts=hosts)
    resized = replace(desired, cluster=desired_cluster(tmp_path, size).cluster)

    if size == 3:
        assert ("n3", "start etcd") in [(step.host, str(step)) for step in plan(resized, state).steps]
        return
    state = replace(state, hosts={**hosts, "n4": HostState("n4")})
    with pytest.raises(Refused) as caught:
        plan(resized, state)
    assert "`replace-node --name n3` to add it as a new member" in caught.value.hosts["n3"]


def test_refuses_a_member_that_was_added_by_hand(tmp_path: Path) -> None:
    """Its ID is not the one from the bootstrap, so starting it as `new` would create another member."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    peer = world.machines["n3"].peer
    world.machines["n3"] = Machine("n3", peer)
    state = world.observe()
    # What `etcdctl member add` leaves in the list: a new ID, without a name or client URLs.
    added = tuple(
        replace(member, id=0xABC, name="", client_urls=()) if peer in member.peer_urls else member
        for member in state.members
    )
    hosts = {
        name: replace(host, members=added if host.members else None) for name, host in state.hosts.items()
    }
    with pytest.raises(Refused) as caught:
        plan(desired, replace(state, hosts=hosts))
    assert "add-node" in caught.value.hosts["n3"]


def test_member_readded_by_hand_with_its_old_data_is_refused(tmp_path: Path) -> None:
    """Its host has the removed member's data, on which etcd would exit at every start."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n3")
    state = world.observe()
    peer = world.machines["n3"].peer
    listed = tuple(
        replace(member, id=0xADDED, name="", client_urls=()) if peer in member.peer_urls else member
        for member in state.members
    )
    hosts = {
        name: replace(host, members=listed if host.members else host.members)
        for name, host in state.hosts.items()
    }
    with pytest.raises(Refused) as caught:
        plan(desired, replace(state, hosts=hosts))
    assert re.search(r"the removed member \w+: run `replace-node --name n3`", caught.value.hosts["n3"])

    of_other_cluster = replace(hosts["n3"], ids_in_log=(0xBAD, 0xBEEF))  # (cluster ID, member ID)
    with pytest.raises(Refused) as caught:
        plan(desired, replace(state, hosts={**hosts, "n3": of_other_cluster}))
    assert "removed" not in caught.value.hosts["n3"], "another cluster's data may be the only copy"


@pytest.mark.parametrize("down", [("n3",), ("n2", "n3"), ("n1", "n2", "n3")])
def test_member_with_a_copy_of_another_members_data_is_not_started(
    tmp_path: Path, down: tuple[str, ...]
) -> None:
    """The same member would run twice, and acknowledge writes for two. Members with their own data are started."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    ids = {member.name: member.id for member in world.observe().members}
    for name in down:
        world.stop(name)
    state = world.observe()
    marker = state.hosts["n1"].marker
    assert marker
    # n3's log has the right cluster ID, but the member ID of n2.
    copy = replace(state.hosts["n3"], ids_in_log=(marker.cluster_id, ids["n2"]))
    state = with_host(state, "n3", copy)

    start_plan = plan_start(desired.cluster, state, desired.generation)
    assert start_plan.hosts == down[:-1]  # all but n3
    assert "n3 is not started: has the data of n2, so" in start_plan.note_texts[0]
    with pytest.raises(Refused) as caught:
        plan(desired, state)
    assert "`replace-node --name n3`" in caught.value.hosts["n3"]
