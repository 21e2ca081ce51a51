"""Set up what a deploy refuses, and catch the refusal."""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import HostState
from tests.simulation.cluster import World


def with_release(host: HostState, version: str | None, program: str | None = None) -> HostState:
    """Return the host with an etcd that reports this version. With None, its etcd does not answer."""
    assert host.endpoint
    endpoint = replace(host.endpoint, version=version) if version else None
    members = host.members if version else None
    unit = replace(host.unit, program=program or host.unit.program)
    return replace(host, endpoint=endpoint, members=members, unit=unit)


def deploy_refusal(desired: DesiredState, world: World) -> Refused:
    """Assert that planning a deploy is refused and changes nothing, and return the refusal."""
    before = list(world.done)
    with pytest.raises(Refused) as caught:
        plan(desired, world.observe())
    assert world.done == before
    return caught.value
