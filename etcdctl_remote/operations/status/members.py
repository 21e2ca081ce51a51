"""Every member that is listed, and every node that is none: what each is, and what to do about it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal

from ...desired.host.identity import member_id
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import none_reached
from ...observed.data_loss import gone, joining
from ...observed.state import ClusterState, Data, Member
from ..rollout import membership, pending_change
from ..session import Session

Role = Literal["leader", "voter", "learner", "unstarted", "ghost", "not a member"]


@dataclass(frozen=True)
class Row:
    """One member, or a node that is none."""

    role: Role
    id: int | None
    name: str
    peer_urls: tuple[str, ...]
    node: str | None
    """None: no node of the inventory is this member."""
    learner: bool = False
    fix: str = ""
    """What to do about it; empty if it is as it should be."""


@dataclass(frozen=True)
class Members:
    """The member list, held against the inventory."""

    cluster: str
    rows: tuple[Row, ...]
    told: bool
    """Whether any member gave the list; without one it is unknown."""
    unreachable: tuple[str, ...] = ()


def members(session: Session) -> Members:
    """Ask all nodes, and compare."""
    if not session.fleet.hosts:
        raise none_reached(session.unreachable)
    now = session.observe(dict.fromkeys(session.fleet.hosts, (pending_change.PATH,)))
    rows = tuple(_pending_first(session.cluster, now)) if now.members else ()
    return Members(session.cluster.name, rows, bool(now.members), tuple(sorted(now.unreachable)))


def _pending_first(cluster: ClusterSpec, now: ClusterState) -> Iterator[Row]:
    """Advise to finish an interrupted removal or replacement: the usual advice could undo it."""
    pending = pending_change.advice(cluster, now)
    return (replace(row, fix=pending.get(row.node or "", row.fix)) for row in _rows(cluster, now))


def _rows(cluster: ClusterSpec, now: ClusterState) -> Iterator[Row]:
    """The inventory's nodes in its order, then members of no node."""
    nodes = membership.owners(cluster, now)
    found = {node.name: member for member in now.members if (node := nodes.get(member.id))}
    for node in cluster.nodes:
        if member := found.get(node.name):
            role, fix = _judged(cluster, now, node, member)
            yield Row(role, member.id, member.name, member.peer_urls, node.name, member.learner, fix)
        else:
            task = joining(now.hosts.get(node.name))
            yield Row("not a member", None, "", (), node.name, fix=f"`{task} --name {node.name}`")
    for member in now.members:
        if member.id not in nodes:
            fix = f"in no inventory: put it there under its name, or `remove-node --name {membership.called(now, member)}`"
            yield Row("ghost", member.id, member.name, member.peer_urls, None, member.learner, fix)


def _judged(cluster: ClusterSpec, now: ClusterState, node: NodeSpec, member: Member) -> tuple[Role, str]:
    """Say what a node's member is, and the task that puts it right."""
    host = now.hosts.get(node.name)
    lost = bool(host and (host.marker or member.started) and gone(cluster, host))
    if not member.started and not lost:
        return "unstarted", "`deploy`" if _founding(
            cluster, now, node, member
        ) else f"`add-node --name {node.name}`"
    role: Role = "learner" if member.learner else "leader" if now.leader == node.name else "voter"
    wanted = membership.peer_url(cluster, node)
    if host and lost:
        return (
            role,
            f"{gone(cluster, host)}: `replace-node --name {node.name}`; not mounted? mount it, then `start`",
        )
    bears = host.marker.name if host and host.marker else member.name
    if bears not in ("", node.name):
        return role, f"it is the member {bears}: {membership.name_back(cluster, node.name, bears)}"
    if wanted and wanted not in member.peer_urls:
        return role, f"the inventory gives it {wanted}: {membership.way_back(cluster, node, member)}"
    if host is None:
        return role, f"its host is out of reach: mend that; lost for good: `replace-node --name {node.name}`"
    if not host.unit.running and host.data is Data.MEMBER:
        return role, "it is down: `start`" if host.told else "its data is there, but no etcd: `deploy`"
    return role, f"`add-node --name {node.name}` promotes it once it has caught up" if member.learner else ""


def _founding(cluster: ClusterSpec, now: ClusterState, node: NodeSpec, member: Member) -> bool:
    """Whether it is one of the first, whose id comes from its URL and the token."""
    token = next((host.told.token for host in now.hosts.values() if host.told and host.told.token), "")
    return member.id == member_id([membership.peer_url(cluster, node)], token)
