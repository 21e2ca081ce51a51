"""Nodes of a simulated deployment whose clocks differ from the clock of this computer."""

from dataclasses import replace
from typing import Any

import pytest

from etcdctl_remote.observed.state import ClusterState
from tests.simulation.deployment import Deployment


def set_node_clocks(deployment: Deployment, monkeypatch: pytest.MonkeyPatch, *ahead: float) -> None:
    """Make each node's clock this many seconds ahead of this computer's."""
    observe = deployment.world.observe

    def observe_with_clocks(*arguments: Any) -> ClusterState:
        state = observe(*arguments)
        hosts = {
            # Only the difference between `clock` and `asked_at` matters.
            name: replace(host, clock=1e9 + seconds, asked_at=1e9)
            for (name, host), seconds in zip(state.hosts.items(), ahead, strict=True)
        }
        return replace(state, hosts=hosts)

    monkeypatch.setattr(deployment.world, "observe", observe_with_clocks)
