"""Nodes that are no members, members that are not in the inventory, and members whose address it has changed."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.operations.deploy.start_stop import plan_start
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import ClusterWorld, Machine
from tests.unit.engine.rollout.refusals import deploy_refusal


def test_refuses_membership_differences(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    fewer = replace(want.cluster, nodes=want.cluster.nodes[:2])
    gone = ClusterWorld(
        {name: world.machines[name] for name in ("n1", "n2", "n3")}, world.acknowledged, True, "n1"
    )
    now = gone.observe()
    with pytest.raises(Refused) as caught:
        plan(replace(want, cluster=fewer), replace(now, hosts={n: now.hosts[n] for n in ("n1", "n2")}))
    assert "remove-node" in caught.value.hosts["n3"]


@pytest.mark.parametrize("running", [True, False])
def test_member_with_a_changed_address_is_not_advised_for_removal(tmp_path: Path, running: bool) -> None:
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    if not running:
        world.stop("n3")
    spec = want.cluster
    moved = replace(spec, nodes=(*spec.nodes[:2], replace(spec.nodes[2], address="10.0.0.9")))
    way = "run `readdress` to move the members to their addresses in the inventory"
    problem = deploy_refusal(replace(want, cluster=moved), world)
    assert set(problem.hosts) == {"n3"}
    assert (
        f"its peer URL is https://10.0.0.9:2380 in the inventory, but https://10.0.0.3:2380 in the member list: {way}"
    ) in problem.hosts["n3"]
    assert not any("-node" in seen for seen in problem.hosts.values())


@pytest.mark.parametrize("size", [3, 4])
def test_first_start_is_refused_once_the_member_list_has_changed(tmp_path: Path, size: int) -> None:
    """While the list is the original one, a deploy starts a member that never ran.

    Later that would found another cluster.
    """
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    peer = world.machines["n3"].peer
    world.machines["n3"] = Machine("n3", peer)
    now = world.observe()
    waiting = tuple(
        replace(member, name="", client_urls=()) if peer in member.peer_urls else member
        for member in now.members
    )
    hosts = {
        name: replace(host, members=waiting if host.members else None) for name, host in now.hosts.items()
    }
    now = replace(now, hosts=hosts)
    found = replace(want, cluster=desired_cluster(tmp_path, size).cluster)
    if size == 3:
        assert ("n3", "start etcd") in [
            (s.host, str(s)) for stage in plan(found, now).stages for s in stage.steps
        ]
        return
    now = replace(now, hosts={**hosts, "n4": HostState("n4")})
    with pytest.raises(Refused) as caught:
        plan(found, now)
    assert "`replace-node --name n3` to add it as a new member" in caught.value.hosts["n3"]


def test_refuses_a_member_that_was_added_by_hand(tmp_path: Path) -> None:
    """Its ID is not the one from the bootstrap, so starting it as `new` would create another member."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    peer = world.machines["n3"].peer
    world.machines["n3"] = Machine("n3", peer)
    now = world.observe()
    added = tuple(
        replace(member, id=0xABC, name="", client_urls=()) if peer in member.peer_urls else member
        for member in now.members
    )
    hosts = {name: replace(host, members=added if host.members else None) for name, host in now.hosts.items()}
    with pytest.raises(Refused) as caught:
        plan(want, replace(now, hosts=hosts))
    assert "add-node" in caught.value.hosts["n3"]


def test_member_readded_by_hand_with_its_old_data_is_refused(tmp_path: Path) -> None:
    """Its host has the removed member's data, on which etcd would exit at every start."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    world.stop("n3")
    now = world.observe()
    peer = world.machines["n3"].peer
    listed = tuple(
        replace(member, id=0xADDED, name="", client_urls=()) if peer in member.peer_urls else member
        for member in now.members
    )
    hosts = {name: replace(host, members=host.members and listed) for name, host in now.hosts.items()}
    with pytest.raises(Refused) as caught:
        plan(want, replace(now, hosts=hosts))
    assert re.search(r"the removed member \w+: run `replace-node --name n3`", caught.value.hosts["n3"])
    others = replace(hosts["n3"], written_by=(0xBAD, 0xBEEF))
    with pytest.raises(Refused) as caught:
        plan(want, replace(now, hosts={**hosts, "n3": others}))
    assert "removed" not in caught.value.hosts["n3"], "another cluster's data may be the only copy"


@pytest.mark.parametrize("down", [("n3",), ("n2", "n3"), ("n1", "n2", "n3")])
def test_member_with_a_copy_of_another_members_data_is_not_started(
    tmp_path: Path, down: tuple[str, ...]
) -> None:
    """The same member would run twice, and acknowledge writes for two. Members with their own data are started."""
    want = desired_cluster(tmp_path)
    world = deployed_world(want)
    ids = {member.name: member.id for member in world.observe().members}
    for name in down:
        world.stop(name)
    now = world.observe()
    own = now.hosts["n1"].marker
    assert own
    copy = replace(now.hosts["n3"], written_by=(own.cluster_id, ids["n2"]))
    now = replace(now, hosts={**now.hosts, "n3": copy})
    todo = plan_start(want.cluster, now, want.generation)
    assert todo.hosts == down[:-1]
    assert "n3 is not started: has the data of n2, so" in todo.notes[0]
    with pytest.raises(Refused) as caught:
        plan(want, now)
    assert "`replace-node --name n3`" in caught.value.hosts["n3"]
