"""Which member is which node's, and what puts a wrong name or address right. Pure.

A member is known by the id its host reports or is marked with, else by its whole peer URL: never by
a part of an address, and by its name only where nothing else tells.
"""

from __future__ import annotations

from collections.abc import Sequence
from urllib.parse import urlsplit

from ..desired.inventory import editing
from ..desired.inventory.model import ClusterSpec, NodeSpec
from .state import ClusterState, Member


def peer_url(cluster: ClusterSpec, node: NodeSpec) -> str:
    """The peer URL a node should have; empty while its address is not known."""
    return cluster.peer_url(node) if node.address or node.advertise else ""


def at(members: Sequence[Member], url: str) -> Member | None:
    """Find who is listed at a whole peer URL."""
    return next((member for member in members if url and url in member.peer_urls), None)


def member_of(cluster: ClusterSpec, now: ClusterState, node: NodeSpec) -> Member | None:
    """Find a node's entry in the member list; None if it has none.

    What marks a host as another node's member, as a copy of that one's disk does, says nothing.
    """
    host, listed = now.hosts.get(node.name), {member.id: member for member in now.members}
    if host and host.member_id is not None:
        return listed.get(host.member_id)
    marker = host.marker if host and host.marker and host.marker.name == node.name else None
    if marker and marker.member_id in listed:
        return listed[marker.member_id]
    if found := at(now.members, peer_url(cluster, node)):
        return found
    return None if marker else _namesake(cluster, now, node)


def _namesake(cluster: ClusterSpec, now: ClusterState, node: NodeSpec) -> Member | None:
    """Find the one member of a node's name that is at no other node's address."""
    others = {peer_url(cluster, other) for other in cluster.nodes if other.name != node.name}
    same = [m for m in now.members if m.name == node.name and not others & set(m.peer_urls)]
    return same[0] if len(same) == 1 else None


def name_argument(cluster: ClusterSpec, now: ClusterState, id: int) -> str:
    """Name a member of no node for `--name`: by its own name, or by its id where that name is not its alone."""
    name = next((member.name for member in now.members if member.id == id), "")
    taken = {
        "",
        *(node.name for node in cluster.nodes),
        *(member.name for member in now.members if member.id != id),
    }
    return f"{id:x}" if name in taken else name


def other_port(cluster: ClusterSpec, node: NodeSpec, member: Member) -> bool:
    """Whether a member is listed at its node's address, with another peer port."""
    wanted = urlsplit(peer_url(cluster, node))
    listed = [urlsplit(url) for url in member.peer_urls]
    return bool(listed) and all(url.hostname == wanted.hostname and url.port != wanted.port for url in listed)


def advise_peer_url(cluster: ClusterSpec, node: NodeSpec, member: Member) -> str:
    """Say what to do about a member that is listed at another URL than the inventory gives its node."""
    if other_port(cluster, node, member):
        return "`deploy` moves the members to another peer port, one at a time" + (
            f"; `promote --name {node.name}` first" if member.learner else ""
        )
    first = f"`promote --name {node.name}`, then " if member.learner else ""
    return f"{first}`readdress` takes the members to where the inventory has them"


def advise_name(cluster: ClusterSpec, node: str, name: str) -> str:
    """Say what to do about a node whose host is the member of another name: no member changes its own."""
    where = f"{editing.line_of(cluster.source, node)}, `{name}` instead of `{node}`"
    if name in [other.name for other in cluster.nodes]:
        return (
            f"were names of the inventory swapped? Put the old ones back ({where}). A copy of that one's disk? "
            "Then take it out of the inventory by hand"
        )
    return f"was the inventory renamed? Put the old name back: {where}"
