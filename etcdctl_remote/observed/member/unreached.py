"""What the other members and their hosts see of a member whose own host we cannot log in to. Only reads.

The gate uses none of this: it counts only the members that it asks on their own hosts.
"""

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from ssl import SSLContext

from ...remote.host import Host
from ..connectivity.attempt import Destination, PortRequest, try_port
from ..connectivity.setup import Url, urls_in
from ..connectivity.wire import LINK_SECONDS, active_peers
from .member_state import FromAfar, Member

_SERVER_ID = re.compile(r'^etcd_server_id\{server_id="([0-9a-f]{1,16})"\}', re.M)
_HEALTHY = re.compile(r'"health":\s*"true"')


def linked_elsewhere(metrics: Iterable[str | None]) -> frozenset[int] | None:
    """Return the IDs of the other members to which these members have a link; None if none has given its metrics."""
    links = {
        _server_id(page): peers for page in filter(None, metrics) if (peers := active_peers(page)) is not None
    }
    return frozenset[int]().union(*links.values()).difference(links) if links else None


def ask_from(host: Host, context: SSLContext | None, member: Member, linked: Collection[int]) -> FromAfar:
    """Ask a member from another host, as a client with this TLS `context`. Sends no password."""

    def get(url: Url, path: str) -> str:
        request = PortRequest(context if url.has_tls else None, path, LINK_SECONDS)
        with suppress(ValueError):  # a name that TLS cannot encode
            return try_port(host, Destination(url.host, url.port, LINK_SECONDS), request).body
        return ""

    for url in urls_in(*member.client_urls):
        # The URL may be a load balancer's, or another etcd may have the address by now.
        if not url.is_local and _server_id(get(url, "/metrics")) == member.id:
            is_healthy = not member.learner and _HEALTHY.search(get(url, "/health"))
            return FromAfar.HEALTHY if is_healthy else FromAfar.RUNS
    return FromAfar.RUNS if member.id in linked else FromAfar.DOWN


def _server_id(metrics: str) -> int | None:
    match = _SERVER_ID.search(metrics)
    return int(match[1], 16) if match else None
