"""What is left after a run is done behind the same gates, and by what was agreed to."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.rollout.desired_state import DesiredState
from etcdctl_remote.operations.rollout.verify import converge
from etcdctl_remote.plan.quorum_gate import Risk
from tests.simulation.deployment import Deployment, SimulatedSession


@dataclass(frozen=True, kw_only=True)
class Changing(SimulatedSession):
    """A session under which packages are being changed on n5 from some time on."""

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        now = super().observe(paths, dials)
        changing = replace(now.hosts["n5"], packaging="dpkg holds its lock")
        return replace(now, hosts={**now.hosts, "n5": changing})


@pytest.mark.parametrize("agreed", [(), (Risk.THIN,)])
def test_follow_up_restart_is_refused_if_its_risk_was_not_confirmed(
    make_deployment: Callable[..., Deployment], agreed: tuple[Risk, ...]
) -> None:
    """A restart that would leave just a quorum needs the cluster's name, also where it is found at the end."""
    deployment = make_deployment(5)
    before = deployment.session()
    nodes = tuple(
        replace(node, settings={**node.settings, "heartbeat-interval": "200"}) if node.name == "n1" else node
        for node in deployment.cluster.nodes
    )
    cluster = replace(deployment.cluster, nodes=nodes)
    later = Changing(cluster, before.fleet, None, before.ui, world=deployment.world)
    want = DesiredState(cluster, later.prepare(), {})
    if agreed:
        converge(want, later, agreed)
    else:
        with pytest.raises(Refused, match=r"no spare member.*this risk was not in the confirmed plan"):
            converge(want, later)
    assert deployment.starts() == {"n1": 2 if agreed else 1, "n2": 1, "n3": 1, "n4": 1, "n5": 1}
