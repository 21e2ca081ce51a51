"""Members that the inventory lacks, in a simulated cluster."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.deploy.start_stop import plan_stop
from etcdctl_remote.features.deploy.unlisted_members import unlisted_members
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import run


@pytest.mark.parametrize("stopped", [False, True])
def test_only_a_member_on_none_of_the_hosts_is_found(tmp_path, stopped):
    """The members are read from the member list, or from the units' `initial-cluster` if all are stopped."""
    desired = desired_cluster(tmp_path)
    cluster = desired.cluster
    world = deployed_world(desired)
    if stopped:
        run(plan_stop(cluster, world.observe(), desired.generation), world)
    state = world.observe()
    moved = replace(cluster, nodes=(*cluster.nodes[:2], replace(cluster.nodes[2], address="192.0.2.99")))
    assert unlisted_members(moved, state) == {}  # n3 has another address, but its host is still seen

    # Now no observed host has the member n3.
    state = replace(state, hosts={name: state.hosts[name] for name in ("n1", "n2")})
    other_port = replace(cluster, ports=replace(cluster.ports, peer=1))
    # The inventory still has n3's address, and the port is ignored.
    assert unlisted_members(other_port, state) == {}

    # n3 is found if the inventory has it at another address, or not at all.
    for inventory in (moved, replace(cluster, nodes=cluster.nodes[:2])):
        assert unlisted_members(inventory, state) == {"n3": cluster.peer_url(cluster.nodes[2])}
