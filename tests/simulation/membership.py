"""Build clusters whose member list can change."""

from collections.abc import Sequence
from pathlib import Path

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import World
from tests.simulation.machine import Machine
from tests.simulation.parts.attached import Attached
from tests.simulation.parts.rejoining import Rejoining


def membership_world(desired: DesiredState, extra: Sequence[DesiredState] = ()) -> World:
    """Return a deployed cluster with one acknowledged write, and blank hosts for the additional nodes in `extra`."""
    world = deployed_world(desired)
    world.membership.list_founders()
    for wider in extra:
        for node in wider.cluster.nodes:
            world.machines.setdefault(node.name, Machine(node.name, wider.cluster.peer_url(node)))
    world.settle()
    return world


def rejoining_world(desired: DesiredState) -> World:
    """Return such a cluster that another tool runs."""
    world = membership_world(desired)
    world.attached = Attached(world)
    world.rejoining = Rejoining(world)
    return world


def growing_cluster(tmp_path: Path, start: int, end: int) -> tuple[DesiredState, World]:
    """Return the desired state for `end` members, and a world that has `start` of them."""
    few = desired_cluster(tmp_path, start)
    many = desired_cluster(tmp_path, end)
    return many, membership_world(few, [many])


def lose_data(world: World, name: str, *, all_of_it: bool = False) -> None:
    """Delete a member's data, or with `all_of_it` reinstall its whole host."""
    world.stop(name)
    world.machines[name].log = None
    if all_of_it:
        world.machines[name] = Machine(name, world.machines[name].peer)
        world.settle()
