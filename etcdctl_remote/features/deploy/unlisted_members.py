"""Find members that the inventory lacks, which `stop` and `destroy` cannot reach. Pure."""

from collections.abc import Mapping
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.member.matching import peer_url
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...values import untrusted
from ...values.codes import Coded


def unlisted_members(cluster: ClusterSpec, state: ClusterState) -> dict[str, str]:
    """Return the peer URL of each member that the inventory lacks. Without a member list, read `initial-cluster`."""
    peer_urls = _in_member_list(state) if state.last_members else _in_units(state)
    addresses = {_address(peer_url(cluster, node)) for node in cluster.nodes}
    return {
        untrusted.line(name): untrusted.line(url)
        for name, url in sorted(peer_urls.items())
        if _address(url) not in addresses
    }


def _in_member_list(state: ClusterState) -> dict[str, str]:
    """List the members that none of the hosts runs, or has run."""
    ids = {host.member_id for host in state.hosts.values()}
    ids |= {host.marker.member_id for host in state.hosts.values() if host.marker}
    without_host = (member for member in state.last_members if member.id not in ids)
    return {member.name or f"{member.id:x}": url for member in without_host for url in member.peer_urls}


def _in_units(state: ClusterState) -> dict[str, str]:
    """List the members that a unit names, except those whose own unit was seen."""
    # Each entry of `initial-cluster` is NAME=URL.
    entries = (entry.partition("=") for unit in state.installed.values() for entry in unit.initial_cluster)
    return {name: url for name, _, url in entries if name not in state.installed}


def _address(url: str) -> str:
    """Drop the scheme and the port, which the inventory may have changed since the last deploy."""
    _, _, host_and_port = url.partition("://")
    host, _, _ = host_and_port.rpartition(":")
    return host.lower()


def refuse_unlisted(members: Mapping[str, str], otherwise: str) -> None:
    """Refuse a task that would miss these members; `otherwise` says how to go on without them."""
    if members:
        message = Coded("not-in-inventory", "this task would miss members that the inventory lacks")
        hint = f"get the inventory of the folder that added them, or add them to `nodes`. {otherwise}"
        hosts = {name: f"is a member at {url}" for name, url in members.items()}
        raise Refused.unchanged(message, hint, hosts)


def with_unlisted(plan: Plan, members: Mapping[str, str], effect: str) -> Plan:
    """Name these members as left out, so that the task exits 1."""
    notes = (f"the member {name} at {url} is not in the inventory: {effect}" for name, url in members.items())
    return replace(plan.with_notes(notes), left_out=tuple(members), incomplete=bool(members))
