"""Recognise members of an attached cluster that no longer form one cluster. Pure.

Our own unit prevents this. kubeadm's first member lists only itself, so without its data it starts again as an empty
cluster of one, with its old ids. `--force-new-cluster` keeps the ids, too. After a restore, the old and the new id both
count as the cluster's.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import permutations

from ...values.codes import Coded
from ..state import ClusterState, HostState


def without_split(now: ClusterState) -> ClusterState:
    """Drop all answers of a split cluster. We cannot know which side is right, so no task may act on either."""
    if not (seen := next(_signs(now), "")):
        return now
    said = Coded("several-clusters", f"the cluster is split: {seen}")
    hosts = {
        name: replace(host, endpoint=None, members=None, own_members=(), endpoint_error=said)
        for name, host in now.hosts.items()
    }
    return replace(now, hosts=hosts)


def describe_split(now: ClusterState) -> str:
    """Say what `without_split` has found, and what to do; empty if nothing."""
    for error in (host.endpoint_error for host in now.hosts.values()):
        if isinstance(error, Coded) and error.code == "several-clusters":
            return (
                f"{error}. A member was started without its data, or with --force-new-cluster. Delete no data. "
                "`recover --node NODE` gives all members the data of one. If members were removed on purpose, delete "
                "them from the inventory instead"
            )
    return ""


def _signs(now: ClusterState) -> Iterator[str]:
    """The second sign needs no answer from the other side."""
    for one, other in permutations(now.hosts.values(), 2):
        if one.endpoint and other.endpoint and _has_left(one, other):
            yield (
                f"{one.node} serves at revision {one.endpoint.revision} without {other.node}, "
                f"which is at revision {other.endpoint.revision}"
            )
    nodes = len(now.hosts) + len(now.unreachable)
    for one in now.hosts.values():
        if one.endpoint and one.members and 2 * len(one.members) < nodes:
            yield (
                f"{one.node} serves at revision {one.endpoint.revision} in a cluster of {len(one.members)}, but the "
                f"inventory has {nodes} nodes"
            )


def _has_left(one: HostState, other: HostState) -> bool:
    """During a member change the lists differ for a moment too, but under one leader."""
    if not (one.members and one.endpoint and other.endpoint) or one.endpoint.leader == other.endpoint.leader:
        return False
    if one.cluster_id != other.cluster_id:
        return True
    dropped = all(member.id != other.member_id for member in one.members)
    return dropped and any(member.id == one.member_id for member in other.own_members)
