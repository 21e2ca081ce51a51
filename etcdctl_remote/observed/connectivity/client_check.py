"""A quick test for a cluster that looks healthy: connect once to each member's client URLs, from another member's host.

It runs no command on a host, except to resolve a name that the inventory lacks. If a URL fails, `gather.py` tests in full.
"""

from collections.abc import Mapping
from datetime import UTC, datetime

from ...remote.fleet import HOSTS, Fleet
from ...remote.host import Host
from ..certificates.pem_files import parse_bundle
from ..certificates.verification import Bundle, anchors, outside_dates, usable_as, valid_for
from ..host.owners_files import ROOT
from . import routes
from .attempt import Reach, connect
from .setup import MemberSetup, Port, Url, public


def working_urls(fleet: Fleet, setups: Mapping[str, MemberSetup]) -> set[tuple[str, Url]]:
    """Find the nodes and URLs at which a client can connect, and accepts the server's certificate."""
    names = list(setups)
    next_node = dict(zip(names, (*names[1:], *names[:1]), strict=True))  # n1: n2, n2: n3, n3: n1
    paths = {
        f"{name} {url}": (name, url)
        for name, setup in setups.items()
        for url in public(setup.urls(Port.CLIENT.advertise))
    }

    def works(path: tuple[str, Url]) -> bool:
        name, url = path
        source = next_node[name]
        return _works(fleet.hosts[source], setups[source], setups[name], url)

    return {paths[key] for key, answer in fleet.spread(paths, works, HOSTS).items() if answer is True}


def _works(host: Host, source: MemberSetup, target: MemberSetup, url: Url) -> bool:
    address = address_of(host, target, url)
    if not address:
        return False
    reply = connect(host, Port.CLIENT, url, address, target.client_credential)
    if reply.outcome is not Reach.OK:
        return False
    return not url.has_tls or verifies(reply.chain, url, parse_bundle(source.client_cas), datetime.now(UTC))


def address_of(host: Host, target: MemberSetup, url: Url) -> str:
    """Return the address to connect to; empty if the URL does not lead to the target's host."""
    if url.is_local:
        return url.host if host.name == target.node else ""
    if url.host in target.addresses:
        return url.host
    resolved = () if url.is_address else routes.ask(host, ROOT, [url.host])[url.host]
    return next((str(route.address) for route in resolved if str(route.address) in target.addresses), "")


def verifies(presented: Bundle, url: Url, trusted: Bundle, now: datetime) -> bool:
    if not presented:
        return False
    leaf = presented[0]
    in_time = not outside_dates(leaf, now)
    signed = not trusted or bool(anchors(presented, trusted))  # if the CAs are unknown, do not judge
    return in_time and signed and valid_for(leaf, url.host) and usable_as(leaf, "server")
