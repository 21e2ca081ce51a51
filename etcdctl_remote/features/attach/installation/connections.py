"""Connections to members that we do not manage. They use gRPC: the owner's JSON gateway may be off, or broken.

A member is recognised by the cluster ID in its write-ahead log, which a stopped member has too. Its TLS port must
show a certificate from its own files or its CA. Names and dates are not checked: the connection starts on its own host.
"""

from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from ssl import SSLContext

from ....desired.inventory.model import ClusterSpec
from ....engine.session.observer import MetricsListener
from ....etcd.api.gateway import ERRORS, WAIT, Gateway, MemberApi, Token, close_on_failure
from ....etcd.api.grpc import Grpc
from ....observed.certificates.tls import HTTP1, HTTP2
from ....observed.connectivity.attempt import open_tunnel
from ....observed.data import keys
from ....observed.member.answers import TIMEOUT, MemberConnections
from ....remote.host import Host
from ....values.secret import Login
from .access import Access, borrow, borrow_peer_context
from .listeners import metrics_endpoint_of
from .locate import Located


@dataclass(frozen=True)
class AttachedMember(Located):
    """A member, with the certificates that a connection to it needs."""

    access: Access

    @property
    def address_and_port(self) -> tuple[str, int]:
        return self.endpoint.hostname or "", self.endpoint.port or 0

    @property
    def metrics(self) -> MetricsListener:
        url = metrics_endpoint_of(self.etcd) or self.endpoint
        return MetricsListener(url.hostname or "", url.port or 0, plain=url.scheme == "http")


def with_access(cluster: ClusterSpec, host: Host, member: Located) -> AttachedMember:
    return AttachedMember(member.etcd, member.endpoint, borrow(host, member, cluster.attach))


class AttachedConnections(MemberConnections):
    """Connects with certificates from the members' hosts, and logs in as `root` where etcd's auth denies a request."""

    def __init__(self, members: Mapping[str, AttachedMember], root: Login | None) -> None:
        super().__init__(self.context)
        self.members = dict(members)
        self._token = Token(root) if root else None
        self._peer_contexts: dict[str, SSLContext | None] = {}

    @property
    def logs_in(self) -> bool:
        return self._token is not None

    def context(self, node: str, speaks: str) -> SSLContext | None:
        member = self.members[node]
        return member.access.context(speaks) if member.endpoint.scheme == "https" else None

    def peer_context(self, host: Host) -> SSLContext | None:
        """Return a member's context for its peers. Its files are read only once, because the gate has little time."""
        if host.name not in self._peer_contexts:
            self._peer_contexts[host.name] = borrow_peer_context(host, self.members[host.name].etcd)
        return self._peer_contexts[host.name]

    def connect(
        self, host: Host, address: str, port: int, wait: float = WAIT, *, may_relay: bool = True
    ) -> MemberApi:
        """Connect to the endpoint that was found on the host. `address`, `port` and `may_relay` are ignored."""
        return self.open(host, wait)

    def metrics(self, host: Host, address: str, port: int) -> str | None:
        """Fetch the metrics over a new connection, which also works where sshd forbids forwarding; None on an error."""
        listener = self.members[host.name].metrics
        with suppress(*ERRORS), closing(open_tunnel(host, listener.address, listener.port)) as tunnel:
            context = None if listener.plain else self.context(host.name, HTTP1)
            return Gateway(tunnel, context, listener.address, TIMEOUT).get("/metrics")
        return None

    def open(self, host: Host, wait: float) -> Grpc:
        """Connect to a host's member. Raises `gateway.ERRORS`."""
        address, port = self.members[host.name].address_and_port
        context = self.context(host.name, HTTP2)
        with close_on_failure(open_tunnel(host, address, port)) as tunnel:
            return Grpc(tunnel, context, address, wait, token=self._token, limit=keys.LARGEST_ANSWER)
