"""Say why the etcd of another installation must not be replaced. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.value_checks import REMOTE_PATH
from ...observed.connectivity.setup import founders_in, names_in_inventory
from ...observed.state import ClusterState
from ...remote.runners import Unit
from ...values.quantities import enumerated
from ..deploy.other_units import OtherEtcd
from .contents import ListedMember, MemberContents

Obstacles = Iterator[tuple[str, str]]
"""Each with its node."""


@dataclass(frozen=True)
class ExaminedEtcd:
    """An etcd, with what its files show."""

    other: OtherEtcd
    contents: MemberContents

    @property
    def members(self) -> tuple[ListedMember, ...]:
        """Its cluster's members. As in etcd, the settings count only until there is a log."""
        founders = founders_in(self.other.etcd.flags.get("initial-cluster", ""))
        by_settings = (ListedMember(name, (url,)) for name, urls in founders.items() for url in sorted(urls))
        return self.contents.members or tuple(by_settings)


def in_installation(cluster: ClusterSpec, state: ClusterState, others: Sequence[OtherEtcd]) -> Obstacles:
    """Find every etcd that we could not stop and move aside for good, or should not."""
    for other in others:
        etcd = other.etcd
        if not isinstance(etcd.runner, Unit) or etcd.is_wrapped:
            yield other.node, f"etcd runs in {etcd.runner}, and only a plain systemd unit can be replaced"
        elif not other.in_the_way(cluster):
            yield other.node, f"{etcd.runner} is a second etcd here, which may need the same files"
        elif etcd.undeclared:
            yield (
                other.node,
                f"{etcd.runner} does not show the {enumerated(etcd.undeclared)} that its etcd runs with",
            )
        elif not all(
            REMOTE_PATH.fullmatch(path) for path in (etcd.data, etcd.flags.get("wal-dir", etcd.data))
        ):
            yield other.node, f"the directories of {etcd.runner} have no plain paths"
    found = {(other.node, other.etcd.runner.service) for other in others}
    for name, host in state.hosts.items():
        for foreign in host.foreign:
            is_found = (name, foreign.unit) in found or (foreign.contained and name in dict(found))
            if foreign.in_the_way(cluster) and not is_found:
                yield name, f"{foreign}. Only a plain systemd unit can be replaced"


def in_data(cluster: ClusterSpec, examined: Sequence[ExaminedEtcd]) -> Obstacles:
    """Find every etcd that may have been used, or whose cluster has members on other hosts."""
    for each in examined:
        etcd = each.other.etcd
        if each.contents.use:
            yield each.other.node, f"{etcd.runner} with {etcd.data}: {each.contents.use}"
        elif elsewhere := _members_elsewhere(cluster, each.members, examined):
            yield (
                each.other.node,
                f"{etcd.runner} has members on other hosts: {enumerated(map(str, elsewhere))}",
            )


def _members_elsewhere(
    cluster: ClusterSpec, members: Sequence[ListedMember], examined: Sequence[ExaminedEtcd]
) -> list[ListedMember]:
    """Select the members that none of the hosts accounts for.

    A wrong address is a common mistake. So a member also counts as here by its ID, or else by the name of an etcd that no
    other member accounts for.
    """
    addresses = {node.name: set(names_in_inventory(node)) for node in cluster.nodes}
    for each in examined:
        addresses[each.other.node] |= each.other.addresses

    def hosts_of(member: ListedMember) -> set[str]:
        by_id = {each.other.node for each in examined if member.id and each.contents.member_id == member.id}
        by_url = {node for node, own in addresses.items() if any(url.host in own for url in member.urls)}
        return by_id | by_url

    taken = {node for member in members for node in hosts_of(member)}
    free_names = [each.other.etcd.flags["name"] for each in examined if each.other.node not in taken]
    elsewhere = []
    for member in members:
        if hosts_of(member) or any(url.is_local for url in member.urls):
            continue
        if member.name in free_names:
            free_names.remove(member.name)
        else:
            elsewhere.append(member)
    return elsewhere
