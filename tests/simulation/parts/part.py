"""What a part of the world can do. `tests/simulation/cluster.py` lists the parts."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.step import Step
from tests.simulation.machine import Machine

if TYPE_CHECKING:
    from tests.simulation.cluster import World


@dataclass
class Part:
    """One subject of the simulation, with its state. A part overrides only the methods that its subject needs."""

    world: World = field(repr=False, compare=False)

    def do(self, step: Step) -> bool:
        """Simulate a step. Return False to leave it to the next part."""
        return False

    def start(self, machine: Machine) -> bool:
        """Prepare the start of a member. Return True if that was all, because it has failed or runs in another way."""
        return False

    def reachable(self, members: list[Machine]) -> list[Machine]:
        """Leave out the running members that take no part in the cluster."""
        return members

    def before_settling(self) -> None:
        """Act before elections and replication."""

    def after_settling(self) -> None:
        """Act after elections and replication."""

    def observe_host(self, machine: Machine, host: HostState) -> HostState:
        """Add this part's facts to what is observed on a host."""
        return host

    def observe_cluster(self, state: ClusterState) -> ClusterState:
        """Add this part's facts to a whole observation."""
        return state
