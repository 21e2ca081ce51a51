"""Which member a task means if hosts, names and the member list disagree.

The `world` is a simulated cluster. `world.membership.roster` is etcd's member list, by ID. `world.membership.member_id_on`
has the ID of the member whose data each host has. A marker is the file on a host that names its member. `find` returns the
member that a task's `--name` means.
"""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.rollout import membership
from etcdctl_remote.engine.rollout.checks.member_list import missing_nodes
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.members.leave import listed_as
from etcdctl_remote.features.members.new_hosts import refuse_unfit_nodes
from etcdctl_remote.features.members.target import find
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.member.matching import member_of
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Machine, World, run
from tests.simulation.membership import membership_world
from tests.simulation.parts.membership import MemberEntry
from tests.unit.features.members.removal_plans import plan_removal
from tests.unit.features.members.replacement_plans import plan_replacement


def with_node_fields(cluster: ClusterSpec, name: str, /, **changes: str | None) -> ClusterSpec:
    nodes = tuple(
        replace(node, **changes) if node.name == name else node  # type: ignore[arg-type]
        for node in cluster.nodes
    )
    return replace(cluster, nodes=nodes)


def cluster_with_rebuilt_host(tmp_path: Path) -> tuple[DesiredState, World]:
    """n5's host is lost. The inventory has a blank host with the same name and another address."""
    desired = desired_cluster(tmp_path, size=5)
    world = membership_world(desired)
    world.stop("n5")
    del world.membership.member_id_on["n5"]
    world.machines["n5"] = Machine("n5", "https://10.0.0.77:2380")
    world.settle()
    cluster = with_node_fields(desired.cluster, "n5", address="10.0.0.77", host="10.0.0.77")
    return replace(desired, cluster=cluster), world


def test_replacing_a_host_rebuilt_at_a_new_address_drops_the_old_member(tmp_path: Path) -> None:
    desired, world = cluster_with_rebuilt_host(tmp_path)
    run(plan_replacement(desired, world.observe(), "n5", by=""), world)  # without `--with`
    assert sorted(entry.name for entry in world.membership.roster.values()) == ["n1", "n2", "n3", "n4", "n5"]
    assert world.membership.entry("n5") is not None
    assert {entry.peer for entry in world.membership.voters()} >= {"https://10.0.0.77:2380"}


def test_removing_a_host_rebuilt_at_a_new_address_drops_the_old_member(tmp_path: Path) -> None:
    desired, world = cluster_with_rebuilt_host(tmp_path)
    state = world.observe()
    node = desired.cluster.node("n5")
    # The final check of a removal: it says why the members other than n5 do not confirm that n5 is gone, or gives None.
    reason = membership.why_unconfirmed(state, partial(listed_as, desired.cluster, state, node), but="n5")
    assert "at https://10.0.0.5:2380 is still in the member list" in (reason or "")

    run(plan_removal(desired, state, "n5"), world)
    assert len(world.membership.roster) == 4
    state = world.observe()
    assert (
        membership.why_unconfirmed(state, partial(listed_as, desired.cluster, state, node), but="n5") is None
    )


def test_adding_a_host_rebuilt_at_a_new_address_is_refused(tmp_path: Path) -> None:
    desired, world = cluster_with_rebuilt_host(tmp_path)
    state = world.observe()
    assert missing_nodes(desired, state) == []
    with pytest.raises(Refused, match="n5 is member") as caught:
        refuse_unfit_nodes(desired, state, ["n5"])
    assert "replace-node --name n5" in (caught.value.hint or "")


def test_unreachable_renamed_node_is_refused_as_ambiguous(tmp_path: Path) -> None:
    """The inventory now calls n3 `db3` and gives no address, and the host is down. So nothing links the node to a member."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.stop("n3")
    state = world.observe()
    cluster = with_node_fields(desired.cluster, "n3", name="db3", address=None)
    hosts = {name: host for name, host in state.hosts.items() if name != "n3"}
    dead = replace(state, hosts=hosts, unreachable={"db3": "no route to host"})
    with pytest.raises(Refused, match="not certain which member db3 is; nothing was changed") as caught:
        find(cluster, dead, "db3")
    assert f"{world.membership.member_id_on['n3']:x} (n3)" in caught.value.hosts["db3"]


def test_node_with_a_copy_of_another_members_disk_is_refused(tmp_path: Path) -> None:
    """n6 is a copy of n1's disk. Neither may be removed in place of the other."""
    desired = desired_cluster(tmp_path, size=5)
    six_nodes = desired_cluster(tmp_path, size=6)
    state = membership_world(desired).observe()
    n1 = state.hosts["n1"]
    idle = replace(n1.unit, active="inactive", sub="dead", pid=0)
    copied = replace(n1, node="n6", unit=idle, endpoint=None, members=None)
    state = replace(state, hosts={**state.hosts, "n6": copied})
    assert member_of(six_nodes.cluster, state, six_nodes.cluster.node("n6")) is None
    for name, reason in (("n6", "is a copy of n1"), ("n1", "n6 also claims to be member")):
        with pytest.raises(Refused) as caught:
            find(six_nodes.cluster, state, name)
        assert reason in caught.value.hosts[name]


def test_matching_member_id_with_another_name_and_address_is_refused(tmp_path: Path) -> None:
    """The marker on db3 has the ID of the member n3, but both the name and the address differ from that member's."""
    desired = desired_cluster(tmp_path)
    state = membership_world(desired).observe()
    cluster = with_node_fields(desired.cluster, "n3", name="db3", address="10.0.0.33")
    host = replace(
        state.hosts["n3"],
        node="db3",
        marker=Marker("demo", cluster_id=1, member_id=state.hosts["n3"].member_id or 0, name="db3"),
    )
    hosts = {name: host for name, host in state.hosts.items() if name != "n3"}
    with pytest.raises(Refused) as caught:
        find(cluster, replace(state, hosts={**hosts, "db3": host}), "db3")
    assert "is named n3 and is at https://10.0.0.3:2380" in caught.value.hosts["db3"]


def test_second_member_with_a_nodes_name_must_be_removed_by_id_first(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.membership.roster[0x77] = MemberEntry(0x77, "n3", "https://10.9.9.9:2380")
    with pytest.raises(Refused) as caught:
        plan_removal(desired, world.observe(), "n3")
    assert "member 77 at https://10.9.9.9:2380 is also named n3" in caught.value.hosts["n3"]
    assert "`remove-node --name 77`" in caught.value.hosts["n3"]
    assert find(desired.cluster, world.observe(), "77").node is None  # found by its ID, it belongs to no node
