"""Ask a member for the member list in its own data. The peer port answers from memory, even before the member is ready."""

from ...pki.authority import Credential
from ...remote.host import Host
from ..connectivity.attempt import TimeLimits, connect
from ..connectivity.setup import Port, Url
from . import etcdctl
from .member_state import Member

LIMITS = TimeLimits(dial=1.0)
"""The connection stays on the member's own host. A firewall that drops even that must not hold up a diagnosis."""


def ask_own_list(host: Host, url: Url, address: str, peer: Credential | None) -> tuple[Member, ...]:
    """Connect to `address` as a peer of `url` would, with the certificate `peer`. Return the list; empty if none comes."""
    return etcdctl.listed_by_peer_port(connect(host, Port.PEER, url, address, peer, limits=LIMITS).body)
