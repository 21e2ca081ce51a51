"""Members that the inventory does not name, where a cluster is made anew: if they serve on, there are two of it."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from urllib.parse import urlsplit

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.certificates.wire import own, shown
from ...observed.matching import peer_url
from ...observed.state import ClusterState, Data
from ...pki.profiles import Kind
from ..rollout.membership import gate_name, nodes_by_id
from ..session import Session


def _unlisted(cluster: ClusterSpec, now: ClusterState) -> dict[str, str]:
    """Return the members that the units list and the inventory does not: names by peer URL."""
    nodes = {peer_url(cluster, node) for node in cluster.nodes}
    here = {name: host.told for name, host in now.hosts.items() if host.told and host.data is Data.MEMBER}
    pairs = sorted(pair.partition("=") for told in here.values() for pair in told.listed)
    return {url: name for name, _, url in pairs if name not in here and url not in nodes}


def notes(cluster: ClusterSpec, now: ClusterState) -> Iterator[str]:
    """Name the old members that must stay off."""
    if left := [f"{name} ({url})" for url, name in _unlisted(cluster, now).items()]:
        yield (
            f"{', '.join(left)} was a member, and the inventory does not name it: see to it that it never starts again, "
            "or two clusters serve"
        )


def refuse_running(session: Session, cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse where a member of no node serves, or runs: it would go on with the old history beside the new cluster."""
    nodes = nodes_by_id(cluster, now)
    left = {gate_name(now, m): " ".join(m.peer_urls) for m in now.members if m.id not in nodes}
    if left := left or _running(session, cluster, now):
        raise Refused(
            f"{', '.join(left)} would serve on beside the new {cluster.name}: in no inventory; nothing was changed",
            "put them into the inventory, or stop them for good: `remove-node`, or `systemctl disable --now etcd` there",
            left,
        )


def _running(session: Session, cluster: ClusterSpec, now: ClusterState) -> dict[str, str]:
    """Ask each unlisted member from each host for its member list: if that names the host, it is of this cluster."""
    held = session.held()

    def ask(pair: tuple[str, str]) -> str:
        name, url = pair
        place = urlsplit(url)
        mine = own(held, (name, Kind.PEER))
        host = session.fleet.hosts[name]
        return shown(host, place.hostname or "", place.port or cluster.ports.peer, mine, "/members")[1]

    known = _unlisted(cluster, now)
    hosts = [name for name, host in now.hosts.items() if host.data is Data.MEMBER]
    answers = session.fleet.spread({" ".join(pair): pair for pair in product(hosts, known)}, ask)
    return {
        known[url]: f"{url} answers {name}, and counts it among its members"
        for name, url in product(hosts, known)
        if f'"{peer_url(cluster, cluster.node(name))}"' in str(answers[f"{name} {url}"])
    }
