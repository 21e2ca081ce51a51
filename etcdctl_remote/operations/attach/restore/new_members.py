"""The members of the new cluster: one on each host of the inventory, with the name and peer URLs that it has now."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from ....desired.host.identity import cluster_id, member_id
from ....errors import Refused, unchanged
from ....observed.certificates.wire import LINK_SECONDS, responds
from ....plan.step import Fact
from ....values import untrusted
from ...recovery.revisions import member_flags
from .hosts import RestoreHosts


@dataclass(frozen=True)
class NewMembers:
    """By node. The random token gives the cluster a new id, so no old member can join it."""

    names: Mapping[str, str]
    peer_urls: Mapping[str, tuple[str, ...]]
    token: str = field(default_factory=lambda: secrets.token_hex(16))

    @property
    def cluster_id(self) -> int:
        return cluster_id(member_id(urls, self.token) for urls in self.peer_urls.values())

    @property
    def urls(self) -> list[str]:
        return [url for urls in self.peer_urls.values() for url in urls]

    @property
    def listed(self) -> list[str]:
        return [f"{self.names[node]}={url}" for node, urls in self.peer_urls.items() for url in urls]

    def flags(self, node: str) -> tuple[str, ...]:
        return member_flags(
            self.names[node], ",".join(self.peer_urls[node]), ",".join(self.listed), self.token
        )


def new_members(hosts: RestoreHosts) -> NewMembers:
    """A working cluster's list counts more than the settings, which `member update` does not change."""
    listed = {member.id: member.peer_urls for member in hosts.now.members}
    names, urls = {}, {}
    for node, host in hosts.nodes.items():
        flags = host.member.etcd.flags
        advertised = flags.get("initial-advertise-peer-urls", "http://localhost:2380").split(",")
        names[node] = flags["name"]
        urls[node] = listed.get(hosts.now.hosts[node].holds or 0) or tuple(map(untrusted.url, advertised))
    new = NewMembers(names, urls)
    if len(set(filter(None, new.urls))) < len(new.urls) or len(set(names.values())) < len(names):
        raise Refused(
            f"each member needs its own name and peer URL, but they have {' '.join(new.listed)}; nothing was changed",
            "correct name and initial-advertise-peer-urls in the members' settings",
        )
    _refuse_running(hosts, new)
    return new


def member_notes(hosts: RestoreHosts, new: NewMembers) -> Iterator[str]:
    """Name the new members, and the former ones that must stay off."""
    yield Fact(f"the new cluster has the members {' '.join(new.listed)}")
    if left := _former_urls(hosts, new):
        yield f"keep the former members at {', '.join(left)} off for good, or you will have two live clusters"


def _former_urls(hosts: RestoreHosts, new: NewMembers) -> list[str]:
    """List the peer URLs of the members that are left out: from the member list, or else from the settings."""
    configured = (host.member.etcd.flags.get("initial-cluster", "") for host in hosts.nodes.values())
    known = [(member.name, url) for member in hosts.now.last_members for url in member.peer_urls]
    known = known or [pair.partition("=")[::2] for pairs in configured for pair in pairs.split(",")]
    return sorted(
        {untrusted.url(url) for name, url in known if name not in new.names.values()} - {"", *new.urls}
    )


def _refuse_running(hosts: RestoreHosts, new: NewMembers) -> None:
    asking = hosts.session.fleet.hosts[min(hosts.nodes)]
    if running := [url for url in _former_urls(hosts, new) if responds(asking, url, None, LINK_SECONDS)]:
        said = f"members that are not in the inventory would keep running as a second cluster: {', '.join(running)}"
        raise unchanged(
            Refused(
                said,
                "add their hosts under `nodes`, or stop them for good. If they are no members, correct initial-cluster",
            )
        )
