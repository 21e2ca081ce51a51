"""The cluster as the gate sees it: the state of every member in the member list, from one observation. Pure."""

from dataclasses import dataclass, replace
from functools import cached_property
from typing import Literal

from ..observed.diagnosis.other_clusters import several_clusters
from ..observed.diagnosis.remedies import OURS, Wording, wording_on
from ..observed.health import MemberView
from ..observed.member.auth import denials
from ..observed.member.member_state import CORRUPT, NO_ID, Member
from ..observed.state import ClusterState, HostState
from ..values.codes import Coded

JUST_BOOTED = 15.0
"""Seconds after a boot in which a host counts as unreliable: the cause of the reboot may strike again."""


@dataclass(frozen=True)
class QuorumView:
    members: tuple[MemberView, ...]
    nodes: tuple[str, ...] = ()
    """The nodes of the inventory that were observed."""
    undecidable: Coded | Literal[""] = ""
    """Why no verdict is possible: etcd's auth denies access, two clusters respond, or a CORRUPT alarm names no member."""
    uncertain: tuple[str, ...] = ()
    """Nodes whose etcd is running but does not report whether it has a quorum."""
    wording: Wording = OURS

    @cached_property
    def voters(self) -> tuple[MemberView, ...]:
        return tuple(member for member in self.members if member.voter)

    def find(self, target: str) -> MemberView | None:
        return next((member for member in self.members if member.name == target), None)


def quorum_view(state: ClusterState) -> QuorumView:
    nodes = owners(state)
    members = tuple(_member_view(member, nodes.get(member.id), state) for member in state.members)
    wording = wording_on(*state.hosts.values())
    return QuorumView(members, tuple(state.hosts), _why_undecidable(state), state.uncertain, wording)


def owners(state: ClusterState) -> dict[int, str]:
    """Map members to nodes: by the id that a host reports, else by the id in its marker.

    The name is the last resort, and is used only if exactly one member and one node have it.
    """
    nodes: dict[int, str] = {}
    for name, host in state.hosts.items():
        if host.member_id is not None:
            nodes[host.member_id] = name
    for name, host in state.hosts.items():
        if host.member_id is None and host.marker:
            nodes.setdefault(host.marker.member_id, name)
    unmatched = [member for member in state.members if member.id not in nodes]
    for member in unmatched:
        silent = member.name in state.unreachable or _host_is_blank(member, state)
        if silent and sum(other.name == member.name for other in state.members) == 1:
            nodes[member.id] = member.name
    return nodes


def _why_undecidable(state: ClusterState) -> Coded | Literal[""]:
    if state.denied:
        return Coded("auth-denied", denials(state))
    if len(state.cluster_ids) > 1:
        return Coded("several-clusters", several_clusters(state))
    if _corrupt_ids(state) == {NO_ID}:
        reason = f"the members hold different data, and the alarm {CORRUPT} does not name the faulty one"
        return Coded("corrupt", f"{reason}: see `alarms`")
    return ""


def _corrupt_ids(state: ClusterState) -> set[int]:
    """Return the member ids that CORRUPT alarms name, with `NO_ID` for an alarm that names none.

    If one alarm names a member, the unnamed ones are about that member too. etcd before 3.6 keeps raising them
    until it is replaced.
    """
    alarms = (alarm for host in state.hosts.values() if host.endpoint for alarm in host.endpoint.alarms)
    return {id for id, kind in alarms if kind == CORRUPT}


def _host_is_blank(member: Member, state: ClusterState) -> bool:
    """Whether the host with the member's name reports no member and has no marker."""
    host = state.hosts.get(member.name)
    return host is not None and host.member_id is None and host.marker is None


def _member_view(member: Member, node: str | None, state: ClusterState) -> MemberView:
    host = state.hosts.get(node) if node else None
    view = MemberView(
        node or _unique_name(member, state),
        voter=not member.learner,
        started=member.started,
        known=node is not None,
        live=False,
        votes=_has_peer_link(member, state),
        corrupt=member.id in _corrupt_ids(state),
    )
    if host is None:
        return view
    return replace(
        view,
        live=_is_live(member, host),
        votes=view.votes or host.health.may_vote,
        lag=_lag(host, state),
        cut=_unlinked_peers(view.name, host, state),
        host_trouble=_host_trouble(view.name, host),
        leaving=_why_leaving(view.name, host),
    )


def _unique_name(member: Member, state: ClusterState) -> str:
    others = [other.name for other in state.members if other is not member]
    taken = member.name in (*others, *state.hosts)
    return f"{member.id:x}" if taken or not member.name else member.name


def _has_peer_link(member: Member, state: ClusterState) -> bool:
    """Whether the metrics of a healthy member show a link to this one."""
    wires = [host.wire for host in state.serving.values()]
    return any(member.id in wire.links for wire in wires if wire and wire.links is not None)


def _lag(host: HostState, state: ClusterState) -> int:
    return state.commit_index - host.endpoint.raft_applied if host.endpoint else 0


def _is_live(member: Member, host: HostState) -> bool:
    if member.learner:
        return host.endpoint is not None and host.endpoint.leader != 0
    return host.health.serves_reads


def _unlinked_peers(name: str, host: HostState, state: ClusterState) -> frozenset[str]:
    """Name the live members to which a host has no link; none if its links were not observed."""
    if host.wire is None or host.wire.links is None:
        return frozenset()
    links = host.wire.links
    return frozenset(
        other
        for other, other_host in state.serving.items()
        if other != name and other_host.member_id not in links
    )


def _why_leaving(name: str, host: HostState) -> str:
    if host.halting:
        return f"{name} is shutting down ({host.halting})"
    return f"packages are being changed on {name} ({host.packaging})" if host.packaging else ""


def _host_trouble(name: str, host: HostState) -> str:
    if leaving := _why_leaving(name, host):
        return Coded("host-busy", leaving)
    if host.unit.ending:
        return Coded("restarting", f"etcd is about to restart on {name}")
    if host.health.unheard:
        return Coded("restarting", f"systemd will stop etcd on {name}, whose start it still waits for")
    if host.booted is not None and host.booted < JUST_BOOTED:
        return Coded("just-booted", f"{name} booted only {host.booted:.0f} s ago")
    return ""
