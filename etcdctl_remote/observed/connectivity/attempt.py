"""Make one new connection from a host to a port, and see how far it gets. Sends no request that changes anything.

Every test of a connection is made here: before a first deploy, before a restart, for a new or a revoked certificate,
and for `status`. Each caller decides what a `Reply` means.
"""

import http.client
import ssl
import zlib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property
from time import monotonic

from ... import scripts
from ...errors import Problem, describe_error
from ...etcd.api.responses import DIAL_SECONDS, body_of
from ...etcd.api.stream import AnyStream, stream_over
from ...local.debug_log import LoggedWork, log_work
from ...pki.authority import Credential
from ...pki.inspect import Leaf
from ...remote.host import Command, Host, Tunnel, dial_or_relay
from ..certificates.pem_files import parse_bundle
from ..certificates.tls import HTTP1, HTTP2, unverified_context
from ..host.owners_files import Reader
from .setup import Port, Url

VERSION_PATH = "/version"
"""Both ports answer this without a quorum."""
MEMBERS_PATH = "/members"
"""The peer port answers this from memory, also before the member is ready."""

_GET = "GET {path} HTTP/1.1\r\nHost: etcd\r\nAccept-Encoding: gzip\r\nConnection: close\r\n\r\n"
"""It asks for gzip. On a slow line, three members' uncompressed metrics take too long for a safety check."""
_HTTP2_GREETING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
"""What a gRPC client sends first: the preface, and an empty SETTINGS frame."""
_SETTINGS_TYPE = b"\x04"
"""The fourth byte of a SETTINGS frame, which an HTTP/2 server sends first."""
_EARLY = 0.9
"""A timeout before 90 % of the limit is that of another channel of the SSH connection, and says nothing of this port."""


class Reach(StrEnum):
    """How far a connection got."""

    OK = "ok"
    UNTRIED = "not tried"
    REFUSED = "refused"
    TIMEOUT = "timeout"
    """No TCP connection was established."""
    SILENT = "no answer"
    """TCP works, but no response arrives."""
    REJECTED = "TLS fails"
    CLOSED = "closed"
    """The other side closed the connection, or answered in another protocol."""


BLOCKED = (Reach.REFUSED, Reach.TIMEOUT)


@dataclass(frozen=True)
class TimeLimits:
    """Seconds for the TCP connection, and for each answer on it."""

    dial: float = DIAL_SECONDS
    answer: float = DIAL_SECONDS


@dataclass(frozen=True)
class Destination:
    address: str
    port: int
    seconds: float = DIAL_SECONDS
    may_relay: bool = True
    """Whether the host's bash carries the connection if sshd forbids forwarding."""


@dataclass(frozen=True)
class PortRequest:
    """The request to send once TCP works."""

    context: ssl.SSLContext | None
    """None for a port without TLS."""
    path: str | None = VERSION_PATH
    """The path to GET. With None, we send the HTTP/2 greeting of a gRPC client instead."""
    seconds: float = DIAL_SECONDS
    server_name: str = ""
    """The server name for the TLS handshake; by default the address."""


@dataclass(frozen=True)
class Reply:
    outcome: Reach
    detail: str = ""
    error: Exception | None = None
    certificate: bytes = b""
    """The server's certificate, as PEM. In TLS 1.2 we do not get it from a server that rejects us."""
    intermediates: bytes | None = None
    """The certificates that the server sent after its own, as PEM; None if unknown."""
    tls_version: str = ""
    body: str = ""
    relayed: bool = False
    """Whether bash carried the connection, as sshd forbids forwarding. A failure then looks like CLOSED or SILENT."""

    @property
    def connected(self) -> bool:
        return self.outcome not in (*BLOCKED, Reach.UNTRIED)

    @property
    def is_garbled(self) -> bool:
        """Whether a response arrived that etcd would not send."""
        return isinstance(self.error, http.client.HTTPException) and not isinstance(self.error, OSError)

    @cached_property
    def chain(self) -> tuple[Leaf, ...]:
        return parse_bundle(self.certificate + (self.intermediates or b""))


def connect(
    host: Host,
    side: Port,
    url: Url,
    address: str,
    own: Credential | None,
    *,
    limits: TimeLimits = TimeLimits(),
) -> Reply:
    """Connect to `address` as a peer or a client of `url` would. Never raises.

    `own` is our certificate. Any server certificate is accepted here and checked later, so that we can name a wrong one.
    Without `own`, etcd will probably reject us. The stream then sends its `PROBE_NAME`, which marks that log line as ours.
    """
    is_peer = side is Port.PEER
    try:
        context = unverified_context(own, HTTP1 if is_peer else HTTP2) if url.has_tls else None
    except (ssl.SSLError, ValueError) as error:
        return Reply(Reach.UNTRIED, f"this computer cannot use the certificate: {describe_error(error)}")
    path = MEMBERS_PATH if is_peer else None  # a client gets the HTTP/2 greeting instead
    request = PortRequest(context, path, limits.answer, server_name=url.host if own else "")
    try:
        return try_port(host, Destination(address, url.port, limits.dial), request)
    except (Problem, ValueError) as error:
        return Reply(Reach.UNTRIED, describe_error(error))


def try_port(host: Host, destination: Destination, request: PortRequest | None = None) -> Reply:
    """Connect, and make the request if there is one. Raises only if the SSH connection fails."""
    with kept_open(host, destination, request) as reply:
        return reply


@contextmanager
def kept_open(host: Host, destination: Destination, request: PortRequest | None) -> Iterator[Reply]:
    """Like `try_port`, but keep the connection open until the block ends, so that the hosts' TCP tables show it."""
    began = monotonic()
    try:
        tunnel, relayed = dial_or_relay(
            host, destination.address, destination.port, destination.seconds, may_relay=destination.may_relay
        )
    except (OSError, EOFError) as error:
        waited = monotonic() - began > destination.seconds * _EARLY
        yield _failure(_why_unconnected(error, waited=waited), error)
        return
    try:
        reply = exchange(tunnel, destination.address, request) if request else Reply(Reach.OK)
        yield replace(reply, relayed=relayed)
    finally:
        with suppress(OSError, EOFError):
            tunnel.close()


def opens_for_etcd(host: Host, etcd: Reader, destination: Destination) -> bool:
    """Whether etcd's user can open a TCP connection. False also if we cannot try, so it still counts as blocked.

    Our own connections come from the operator's login, but a firewall may admit only etcd's user.
    """
    values = (*etcd.arguments, destination.address, str(destination.port), f"{destination.seconds:g}")
    command = Command(
        scripts.load("connectivity/dial_as_etcd"), values, "connect as etcd", writes=False, timeout=15
    )
    with suppress(Problem):
        return host.run(command, check=False).exit == 0
    return False


def open_tunnel(host: Host, address: str, port: int) -> Tunnel:
    """Connect from the host: through its sshd, or through its bash if sshd forbids forwarding."""
    tunnel, _ = dial_or_relay(host, address, port, DIAL_SECONDS)
    return tunnel


def _why_unconnected(error: Exception, *, waited: bool) -> Reach:
    if isinstance(error, TimeoutError):
        return Reach.TIMEOUT if waited else Reach.UNTRIED
    says_nothing_of_port = isinstance(error, PermissionError | EOFError)  # SSH itself has refused or ended
    return Reach.UNTRIED if says_nothing_of_port else Reach.REFUSED


def _failure(outcome: Reach, error: Exception, so_far: Reply | None = None) -> Reply:
    return replace(so_far or Reply(outcome), outcome=outcome, detail=describe_error(error), error=error)


def exchange(tunnel: Tunnel, address: str, request: PortRequest) -> Reply:
    """Make the handshake and the request on an open connection."""
    reply = Reply(Reach.OK)
    stream = stream_over(tunnel, request.context, request.server_name or address, request.seconds)
    try:
        stream.handshake()
        reply = replace(
            reply,
            certificate=_pem(stream.certificate),
            intermediates=b"".join(map(_pem, stream.chain[1:])),
            tls_version=stream.version,
        )
        stream.begin()
        with log_work(tunnel, f"GET {request.path}" if request.path else "HTTP/2 greeting") as outcome:
            return replace(reply, body=_ask(stream, request.path, outcome))
    except TimeoutError as error:
        return _failure(Reach.SILENT, error, reply)
    except ssl.SSLError as error:
        return _failure(Reach.CLOSED if isinstance(error, ssl.SSLEOFError) else Reach.REJECTED, error, reply)
    except (OSError, EOFError, http.client.HTTPException, zlib.error) as error:
        return _failure(Reach.CLOSED, error, reply)


def _pem(der: bytes | None) -> bytes:
    return ssl.DER_cert_to_PEM_cert(der).encode() if der else b""


def _ask(stream: AnyStream, path: str | None, outcome: LoggedWork) -> str:
    if path is not None:
        _send(stream, _GET.format(path=path).encode())
        return body_of(stream, outcome)
    _send(stream, _HTTP2_GREETING)
    answer = stream.receive()
    if not answer:
        raise http.client.RemoteDisconnected("the connection was closed without a response")
    if answer[3:4] != _SETTINGS_TYPE:
        raise http.client.UnknownProtocol("its response is not HTTP/2")
    return ""


def _send(stream: AnyStream, data: bytes) -> None:
    """Send a request. If the other side has already closed, what it sent before can still be read."""
    try:
        stream.send(data)
    except ssl.SSLError, TimeoutError:
        raise
    except OSError:
        return
