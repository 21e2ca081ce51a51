"""Ask members for their status and the member list, without starting `etcdctl`.

Starting `etcdctl` twice costs a host more than the rest of an observation. So we ask through the open SSH connection:
etcd's JSON gateway, or gRPC where the gateway refuses us. Where sshd forwards no ports, bash on the host relays each
request, because on a slow host `etcdctl` would miss its time limit of one second. If this computer has no certificates, or
the answer is unusual, there is no result and the caller falls back to `etcdctl`.
"""

import json
import re
import ssl
from collections.abc import Callable, Hashable, Mapping
from concurrent.futures import Future
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from ...desired.inventory.model import ClusterSpec
from ...etcd.api.gateway import (
    ALARM,
    ERRORS,
    STATUS,
    WAIT,
    Denied,
    Disabled,
    Gateway,
    MemberApi,
    Token,
    close_on_failure,
    to_base64,
)
from ...etcd.api.responses import DIAL_SECONDS
from ...local.background import start_in_background
from ...remote.host import Host, dial_or_relay
from ...values import untrusted
from ...values.secret import Login
from ..certificates.tls import HTTP1, HTTP2
from . import etcdctl
from .member_state import Endpoint, Member

if TYPE_CHECKING:
    from ..state import HostState

SECONDS = 0.5
"""How long to wait for the answers once the rest of the host has been observed. Then `etcdctl` gets one second."""
TIMEOUT = 2.0
"""Seconds to wait for each answer of a busy member. A later answer would be too old for the safety check."""
MEMBERS = "/v3/cluster/member/list"
READ = "/v3/kv/range"
_NO_LEADER_METRIC = "etcd_server_has_leader 0"
_IDS = {"ID", "cluster_id", "member_id", "leader"}
_POSITIONS = {"revision", "raft_term", "raftTerm", "raftIndex", "raftAppliedIndex"}
_NUMBERS = _IDS | _POSITIONS | {"dbSize", "dbSizeInUse"}
"""The gateway sends 64-bit numbers as strings."""
PATH = "/debug/vars"
"""etcd 3.4 to 3.7 serve it on the client port, without a login."""
_ID = re.compile(r"[0-9a-f]{1,16}")


@dataclass(frozen=True)
class Answers:
    """What a healthy member reports."""

    endpoint: Endpoint
    members: tuple[Member, ...] | None = None
    """None for a learner, which serves no reads."""
    listed_by: tuple[int, int] | None = None  # the ids of the cluster and the member that gave the list

    def of(self, host: HostState) -> HostState:
        """Add the answers to the observation of the member's host."""
        return replace(host, **vars(self), zombies=(), endpoint_error="", no_answer=None, members_error="")


class MemberConnections:
    """Connections to the members. Those to a gateway are kept until its etcd exits or the run ends."""

    def __init__(
        self,
        context: Callable[[str, str], ssl.SSLContext | None],
        login: Callable[[], Login | None] = lambda: None,
    ) -> None:
        """`context` returns the TLS context for a node's member and a protocol, or None for http; it may raise a
        `Problem`. `login` returns our user and password, where no certificate names our user.
        """
        self._context = context
        self._login = login
        self._for_requests = Pool[MemberApi]()
        self._for_metrics = Pool[Gateway]()
        self._opening: dict[str, Future[bool]] = {}
        self._tokens: dict[Login, Token] = {}
        self._refused: Denied | None = None  # once one gateway has refused us, all members get gRPC
        self.given_up: set[str] = set()
        """Hosts where the last request failed. `etcdctl` is used there until one succeeds."""

    @property
    def logs_in(self) -> bool:
        """Whether requests may need a password."""
        return self._login() is not None

    @property
    def auth_seen(self) -> bool:
        """Whether there is a sign of etcd's auth: a gateway has refused our certificate, or we have a login."""
        refused_by_auth = self._refused is not None and not isinstance(self._refused, Disabled)
        return refused_by_auth or self._login() is not None

    def needs_etcdctl(self, node: str) -> bool:
        """Whether to ask by `etcdctl` too, because our last request to this node has failed.

        If we need a password, the answer is no: each call would make etcd hash it, and a learner refuses a login.
        """
        return node in self.given_up and self._login() is None

    def connect(
        self, host: Host, address: str, port: int, wait: float = WAIT, *, may_relay: bool = True
    ) -> MemberApi:
        """Connect from a host to a member, as etcdctl on that host would. Raises `ERRORS`.

        Turn `may_relay` off for a connection that lasts: a relay ends after some seconds, and takes up an SSH session.
        The first request is sent at once, because a stopping member waits five seconds for connections that
        never sent one (`Server.Shutdown` of Go's net/http).
        """
        login = self._login()
        if not (login or self._refused):  # otherwise only gRPC can work
            try:
                gateway = self._gateway(host, address, port, wait, may_relay=may_relay)
                with close_on_failure(gateway):
                    gateway.ask(STATUS, {})
                    return gateway
            except Denied as refusal:
                self._refused = refusal
        from ...etcd.api.grpc import Grpc  # noqa: PLC0415 (slow to load, and most clusters answer at the gateway)

        token = self._tokens.setdefault(login, Token(login)) if login else None
        tunnel, _ = dial_or_relay(host, address, port, DIAL_SECONDS, may_relay=may_relay)
        with close_on_failure(tunnel):
            return Grpc(tunnel, self._context(host.name, HTTP2), address, wait, token)

    def _gateway(
        self, host: Host, address: str, port: int, wait: float, *, may_relay: bool = True
    ) -> Gateway:
        """Connect to a gateway. The certificates are loaded only once the port accepts the connection."""
        tunnel, is_relayed = dial_or_relay(host, address, port, DIAL_SECONDS, may_relay=may_relay)
        with close_on_failure(tunnel):
            return Gateway(tunnel, self._context(host.name, HTTP1), address, wait, is_relayed=is_relayed)

    def open_ahead(self, cluster: ClusterSpec, hosts: Mapping[str, Host]) -> None:
        """Start connecting to the members whose address is known, for the first observation."""
        for node in cluster.nodes:
            if node.address and node.name in hosts and not self.auth_seen:
                self._opening[node.name] = start_in_background(
                    self._open, hosts[node.name], node.bind_address, cluster.ports.client
                )

    def reaches(self, host: Host, address: str, port: int) -> bool:
        """Whether the member takes a connection. The attempt also finds out whether auth is on: see `auth_seen`."""
        opening = self._opening.pop(host.name, None)
        return opening.result() if opening else self._open(host, address, port)

    def _open(self, host: Host, address: str, port: int) -> bool:
        with suppress(*ERRORS):
            self._for_requests.keep((host.name, address, port), self.connect(host, address, port, TIMEOUT))
            return True
        return False

    def ask(self, host: Host, address: str, port: int) -> Answers | None:
        """Ask the member now, from any thread. None: use `etcdctl` on the host instead."""
        connect = partial(self.connect, host, address, port, TIMEOUT)
        return self._for_requests.use((host.name, address, port), connect, ask_status_and_members)

    def passes_through_log(self, host: Host, address: str, port: int) -> bool:
        """Whether the member can list the alarms. Like a write, that request goes through the raft log."""
        connect = partial(self.connect, host, address, port, TIMEOUT)
        answer = self._for_requests.use((host.name, address, port), connect, lambda etcd: etcd.ask(ALARM, {}))
        return answer is not None

    def metrics(self, host: Host, address: str, port: int) -> str | None:
        """Fetch a member's metrics, which need no login; None if that fails."""
        connect = partial(self._gateway, host, address, port, TIMEOUT)
        return self._for_metrics.use(
            (host.name, address, port), connect, lambda gateway: gateway.get("/metrics")
        )

    def ids_in_raft(self, host: Host, address: str, port: int) -> frozenset[int]:
        """Ask a leader which members its raft knows; empty if that fails."""
        with suppress(*ERRORS), closing(self._gateway(host, address, port, TIMEOUT)) as gateway:
            return replicated_ids(gateway.get(PATH))
        return frozenset()

    def lacks_leader(self, host: Host, address: str, port: int) -> bool:
        """Whether a member's metrics say that it has no leader. Only with a login: then its status needs a quorum."""
        return self.logs_in and _NO_LEADER_METRIC in (self.metrics(host, address, port) or "").splitlines()


def ask_status_and_members(gateway: MemberApi, *, quorum: bool = True) -> Answers:
    """Ask for the status and the member list; raises `ERRORS`.

    With `quorum`, an answer proves that the member has a quorum. etcd 3.4 lists from memory, so there a read is added.
    """
    try:
        endpoint = etcdctl.status(_with_numbers(gateway.ask(STATUS, {})))
        if endpoint.learner:
            return Answers(endpoint)
        lists_from_memory = endpoint.version.startswith("3.4.")
        if lists_from_memory and quorum:
            gateway.ask(READ, {"key": to_base64("health")})
        request = {"linearizable": True} if quorum and not lists_from_memory else {}
        listed = _with_numbers(gateway.ask(MEMBERS, request))
        return Answers(endpoint, etcdctl.members_in(listed), etcdctl.source(listed))
    except (LookupError, TypeError, AttributeError) as error:
        raise ValueError(f"not a valid etcd response: {error}") from error


def _with_numbers(answer: Any) -> Any:
    if isinstance(answer, list):
        return list(map(_with_numbers, answer))
    if not isinstance(answer, dict):
        return answer
    return {
        key: untrusted.digits(value) if key in _NUMBERS and isinstance(value, str) else _with_numbers(value)
        for key, value in answer.items()
    }


def replicated_ids(page: str) -> frozenset[int]:
    """Return the voters and learners to which a leader sends its log. Empty for a follower, or for any other page."""
    try:
        progress = json.loads(page)["raft.status"]["progress"]
        return frozenset(int(untrusted.matching(_ID, id), 16) for id in progress)
    except ValueError, LookupError, TypeError, RecursionError:
        return frozenset()


class Pool[C: MemberApi]:
    """One idle connection for each member. Safe to use from several threads."""

    def __init__(self) -> None:
        self._idle: dict[Hashable, C] = {}

    def use[T](self, member: Hashable, connect: Callable[[], C], request: Callable[[C], T]) -> T | None:
        """Make a request over the idle connection, or else over a new one; None if both fail."""
        if idle := self._idle.pop(member, None):
            with suppress(*ERRORS):  # its etcd may have restarted since
                return self._request_over(member, idle, request)
        with suppress(*ERRORS):
            return self._request_over(member, connect(), request)
        return None

    def keep(self, member: Hashable, connection: C) -> None:
        """Keep a connection for the next request, or close it if the member has an idle one already."""
        # Keep no gRPC connection, which delays its member's stop, and no relayed one, which takes up a session of sshd.
        may_stay = isinstance(connection, Gateway) and not connection.is_relayed
        is_kept = may_stay and self._idle.setdefault(member, connection) is connection
        if not is_kept:
            connection.close()

    def _request_over[T](self, member: Hashable, connection: C, request: Callable[[C], T]) -> T:
        with close_on_failure(connection):
            answer = request(connection)
        self.keep(member, connection)
        return answer
