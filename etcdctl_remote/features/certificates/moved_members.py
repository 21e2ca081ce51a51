"""Refuse a renewal that would apply an edited address. Only `readdress` moves a member, with both addresses certified."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from ...desired.inventory.model import NodeSpec
from ...engine.rollout.desired_state import DesiredState
from ...errors import Refused
from ...observed.diagnosis.data_loss import peer_url_in_unit
from ...observed.member.matching import member_of
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind, split_names
from ...values.codes import Coded


def refuse_moved_members(desired: DesiredState, stored: Generation, state: ClusterState) -> None:
    """Refuse new leaves that lose an address which their member uses, or gain a node's address which it does not use."""
    reasons = {
        node.name: reason
        for node in desired.cluster.nodes
        if (reason := _describe_move(desired, stored, state, node))
    }
    if reasons:
        raise Refused.unchanged(
            "the inventory has other addresses than the members, which need certificates for those that they use",
            "run `readdress` to move them, or put their present addresses back into the inventory",
            reasons,
        )


def _describe_move(desired: DesiredState, stored: Generation, state: ClusterState, node: NodeSpec) -> str:
    if node.name not in stored.nodes:
        return ""
    hostnames = {urlsplit(url).hostname or "" for url in _urls_in_use(desired, state, node)}
    dns_names, addresses = split_names((node.bind_address, node.advertised))
    in_inventory = {*dns_names, *map(str, addresses)}
    for kind in (Kind.SERVER, Kind.PEER):
        before = stored.leaf(node.name, kind).names
        after = desired.generation.leaf(node.name, kind).names
        if lost := (before - after) & hostnames:
            return Coded("members-differ", f"uses {', '.join(sorted(lost))}, which the inventory lacks")
        if unused := (after - before) & (in_inventory - hostnames):
            return Coded("members-differ", f"was not seen to use {', '.join(sorted(unused))}")
    return ""


def _urls_in_use(desired: DesiredState, state: ClusterState, node: NodeSpec) -> Iterator[str]:
    """The member list also speaks for a host that cannot be reached, and the unit for a member that is stopped."""
    if member := member_of(desired.cluster, state, node):
        yield from (*member.peer_urls, *member.client_urls)
    if (host := state.hosts.get(node.name)) and host.installed:
        yield from (host.installed.endpoint, peer_url_in_unit(host))
