"""Say why the etcd of another installation must not be replaced. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.value_checks import REMOTE_PATH
from ...observed.connectivity.setup import founders_in, names_in_inventory
from ...observed.state import ClusterState, quorum
from ...remote.runners import Unit
from ...values.quantities import join_words
from ..deploy.other_units import OtherEtcd
from .contents import ListedMember, MemberContents

Obstacles = Iterator[tuple[str, str]]
"""Pairs of a node and a reason."""


@dataclass(frozen=True)
class ExaminedEtcd:
    other: OtherEtcd
    contents: MemberContents

    @property
    def members(self) -> tuple[ListedMember, ...]:
        """Its cluster's members: those in its log, or without a log those in `initial-cluster`. etcd does the same."""
        founders = founders_in(self.other.etcd.flags.get("initial-cluster", ""))
        by_settings = (ListedMember(name, (url,)) for name, urls in founders.items() for url in sorted(urls))
        return self.contents.members or tuple(by_settings)


def in_installation(cluster: ClusterSpec, state: ClusterState, others: Sequence[OtherEtcd]) -> Obstacles:
    """Find every etcd that we cannot, or should not, stop and move aside for good."""
    for other in others:
        etcd = other.etcd
        if not isinstance(etcd.runner, Unit) or etcd.is_wrapped:
            yield other.node, f"etcd runs in {etcd.runner}, and only a plain systemd unit can be replaced"
        elif not other.in_the_way(cluster):
            yield other.node, f"{etcd.runner} is a second etcd here, which may need the same files"
        elif etcd.differs_from_unit:
            settings = join_words(etcd.differs_from_unit)
            yield other.node, f"{etcd.runner} does not show the {settings} that its etcd runs with"
        elif not all(
            REMOTE_PATH.fullmatch(path) for path in (etcd.data, etcd.flags.get("wal-dir", etcd.data))
        ):
            yield other.node, f"the directories of {etcd.runner} have no plain paths"
    units = {(other.node, other.etcd.runner.service) for other in others}
    nodes = {other.node for other in others}
    for name, host in state.hosts.items():
        for foreign in host.foreign:
            # Find an etcd that is not among `others`. One in a container on their hosts was reported above.
            is_judged = (name, foreign.unit) in units or (foreign.contained and name in nodes)
            if foreign.in_the_way(cluster) and not is_judged:
                yield (
                    name,
                    f"{foreign}. Only a plain systemd unit can be replaced: stop an etcd that was started by hand",
                )


def in_data(cluster: ClusterSpec, examined: Sequence[ExaminedEtcd]) -> Obstacles:
    """Find every etcd that may have been used, or whose cluster has members that were not examined."""
    for entry in examined:
        etcd = entry.other.etcd
        node = entry.other.node
        member_nodes = _hosts_of_members(cluster, entry.members, examined)
        if entry.contents.sign_of_use:
            yield node, f"{etcd.runner} with {etcd.data}: {entry.contents.sign_of_use}"
        elif elsewhere := [member for member, host in member_nodes if not host]:
            yield node, f"{etcd.runner} has members on other hosts: {join_words(elsewhere)}"
        elif entry.contents.had_leader and (unseen := _unseen_majority(member_nodes, examined)):
            yield (
                node,
                f"{etcd.runner} has had a leader, and no etcd of its members on {join_words(unseen)} was found",
            )


def _unseen_majority(
    hosts: Sequence[tuple[ListedMember, str]], examined: Sequence[ExaminedEtcd]
) -> list[str]:
    """Name the members' hosts on which no etcd was found, if they are a majority: they may have committed writes alone."""
    unseen = [host for _, host in hosts if all(entry.other.node != host for entry in examined)]
    return unseen if len(unseen) >= quorum(len(hosts)) else []


def _hosts_of_members(
    cluster: ClusterSpec, members: Sequence[ListedMember], examined: Sequence[ExaminedEtcd]
) -> list[tuple[ListedMember, str]]:
    """Pair each member with its node; the node is empty if the member is on another host.

    A wrong address is a common mistake. So a member is also matched by its ID. Failing that, it is matched by its name,
    if no other member has matched the etcd of that name.
    """
    addresses = {node.name: set(names_in_inventory(node)) for node in cluster.nodes}
    for etcd in examined:
        addresses[etcd.other.node] |= etcd.other.addresses

    def host_of(member: ListedMember) -> str:
        by_id = (etcd.other.node for etcd in examined if member.id and etcd.contents.member_id == member.id)
        by_url = (node for node, own in addresses.items() if any(url.host in own for url in member.urls))
        return next(chain(by_url, by_id), "")

    matched_nodes = set(map(host_of, members))
    unmatched = [etcd.other for etcd in examined if etcd.other.node not in matched_nodes]
    free_names = {other.node: other.etcd.flags["name"] for other in unmatched}  # each may match one member
    hosts = []
    for member in members:
        host = host_of(member) or next((node for node, name in free_names.items() if name == member.name), "")
        if not host and any(url.is_local for url in member.urls):
            host = examined[0].other.node  # such a URL leads to no other host
        free_names.pop(host, None)
        hosts.append((member, host))
    return hosts
