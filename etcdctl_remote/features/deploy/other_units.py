"""Find the etcd of other installations that a first deploy would collide with, whether it runs or not. Only reads."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.other_installation import advise_both_ways
from ...engine.session.session import Session
from ...errors import Problem, Refused
from ...observed.connectivity.setup import DEFAULT_URLS, Port, urls_in
from ...observed.host.foreign import Foreign
from ...observed.state import ClusterState
from ...remote.host import Host
from ...values.quantities import join_words

if TYPE_CHECKING:
    from ...engine.installation.discovery.found import FoundEtcd


@dataclass(frozen=True)
class OtherEtcd:
    """One etcd that we did not install."""

    node: str
    etcd: FoundEtcd
    is_started: bool  # whether it runs, or systemd keeps trying to start it
    addresses: frozenset[str] = frozenset()  # the IP addresses of its host

    def in_the_way(self, cluster: ClusterSpec) -> bool:
        listen_flags = [port.listen for port in Port]  # listen-client-urls and listen-peer-urls
        urls = urls_in(*(self.etcd.flags.get(flag, DEFAULT_URLS[flag]) for flag in listen_flags))
        ports = frozenset(url.port for url in urls)
        return Foreign(self.etcd.data, unit=self.etcd.runner.service, ports=ports).in_the_way(cluster)


def find_others(session: Session, nodes: Collection[str]) -> list[OtherEtcd]:
    """On each of these hosts where another etcd is in the way, list all other etcds."""

    def on_host(host: Host) -> list[OtherEtcd]:
        others = read_others(host)
        return others if any(other.in_the_way(session.cluster) for other in others) else []

    by_node = session.fleet.each(on_host, sorted(nodes), doing="look for another etcd") if nodes else {}
    return [other for name in sorted(by_node) for other in by_node[name]]


def read_others(host: Host) -> list[OtherEtcd]:
    from ...engine.installation.discovery.files import read_settings  # noqa: PLC0415 (only after a refusal)
    from ...engine.installation.discovery.search import search  # noqa: PLC0415

    scan = search(host)
    idle = {service.name for service in scan.services if service.is_idle}
    addresses = frozenset(str(interface.ip) for interface in scan.network.interfaces)
    return [
        OtherEtcd(host.name, read_settings(host, etcd), etcd.runner.service not in idle, addresses)
        for etcd in scan.candidates()
        if not etcd.managed_by_us
    ]


@contextmanager
def naming_other_units(session: Session, state: ClusterState) -> Iterator[None]:
    """If a first deploy is refused, add advice for any other etcd on the hosts, even one that has no data."""
    try:
        yield
    except Refused as refusal:
        with suppress(Problem):
            refused_hosts = refusal.hosts.keys() & state.hosts.keys()
            if not state.formed and (others := find_others(session, refused_hosts)):
                nodes = join_words(other.node for other in others)
                both_ways = advise_both_ways(session.cluster)  # attach to it and mend it, or replace it
                refusal.hint = (
                    f"there is another installation on {nodes}: {both_ways}. Otherwise, {refusal.hint}"
                )
        raise
