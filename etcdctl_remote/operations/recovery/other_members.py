"""Old members that are not in the inventory. If they keep running after a rebuild, there are two live clusters."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.certificates.wire import own, shown_at
from ...observed.matching import peer_url
from ...observed.state import ClusterState, Data
from ...pki.profiles import Kind
from ..rollout.membership import gate_name, nodes_by_id
from ..session import Session


def _unlisted(cluster: ClusterSpec, now: ClusterState) -> dict[str, str]:
    """Return the members that the units or the last member list have and the inventory does not: names by peer URL."""
    nodes = {peer_url(cluster, node) for node in cluster.nodes}
    here = {name: config for name, config in now.installed.items() if now.hosts[name].data is Data.MEMBER}
    pairs = sorted(pair.partition("=") for config in here.values() for pair in config.listed)
    pairs += [(each.name or f"{each.id:x}", "=", url) for each in now.last_members for url in each.peer_urls]
    return {url: name for name, _, url in pairs if name not in here and url not in nodes}


def notes(cluster: ClusterSpec, now: ClusterState) -> Iterator[str]:
    """Name the old members that must stay off."""
    if left := [f"{name} ({url})" for url, name in _unlisted(cluster, now).items()]:
        yield (
            f"former members that are not in the inventory: {', '.join(left)}. Keep each one off for good, or you will "
            "have two live clusters"
        )


def refuse_running(session: Session, cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse while a member outside the inventory runs: it would keep serving the old data beside the new cluster."""
    nodes = nodes_by_id(cluster, now)
    left = {gate_name(now, m): " ".join(m.peer_urls) for m in now.members if m.id not in nodes}
    if left := left or _running(session, cluster, now):
        raise Refused(
            f"members that are not in the inventory would keep running as a second {cluster.name}: {', '.join(left)}; "
            "nothing was changed",
            "add each of these members to the inventory, or stop it for good: use `remove-node --name NAME`, or run "
            "`systemctl disable --now etcd` on its host",
            left,
        )


def _running(session: Session, cluster: ClusterSpec, now: ClusterState) -> dict[str, str]:
    """From each host, ask each unlisted member for its member list. A list that names the host is this cluster's."""
    held = session.certs.held()

    def ask(pair: tuple[str, str]) -> str:
        name, url = pair
        return shown_at(session.fleet.hosts[name], url, own(held, (name, Kind.PEER)), "/members")[1]

    known = _unlisted(cluster, now)
    hosts = [name for name, host in now.hosts.items() if host.data is Data.MEMBER]
    answers = session.fleet.spread({" ".join(pair): pair for pair in product(hosts, known)}, ask)
    return {
        known[url]: f"{url} responds to {name}, and has {name} in its member list"
        for name, url in product(hosts, known)
        if f'"{peer_url(cluster, cluster.node(name))}"'.lower() in str(answers[f"{name} {url}"]).lower()
    }
