"""Plan the removal of a member as `remove-node` does."""

from dataclasses import replace
from datetime import UTC, datetime

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.features.members.leave import Leaver
from etcdctl_remote.features.members.remove import plan
from etcdctl_remote.features.members.target import find
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan

AT = datetime(2026, 11, 22, tzinfo=UTC)


def leaving_member(desired: DesiredState, state: ClusterState, name: str) -> Leaver:
    return Leaver(desired.cluster, desired.generation, find(desired.cluster, state, name), AT)


def plan_removal(desired: DesiredState, state: ClusterState, name: str) -> Plan:
    return plan(leaving_member(desired, state, name), state)


def without_node(cluster: ClusterSpec, name: str) -> ClusterSpec:
    return replace(cluster, nodes=tuple(node for node in cluster.nodes if node.name != name))
