"""Make one new connection from a host to a port of etcd, and see how far it gets. Sends no request that changes anything.

Any certificate is accepted at first and judged afterwards, so that a wrong one can be named.
"""

from __future__ import annotations

import http.client
import ssl
import zlib
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import StrEnum

from ...errors import Problem, describe_error
from ...etcd_api.responses import DIAL_SECONDS, body_of
from ...etcd_api.stream import AnyStream, stream_over
from ...pki.authority import Credential
from ...pki.inspect import Leaf
from ...remote.host import Host, Tunnel
from ..certificates.leaf_checks import parse_bundle
from ..certificates.tls import HTTP1, HTTP2, unverified_context
from .setup import Port, Url

_MEMBERS = b"GET /members HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\n\r\n"
"""The peer port answers this from memory, also without a quorum."""
_HTTP2_GREETING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
"""What a gRPC client sends first: the preface, and an empty SETTINGS frame."""
_SETTINGS_TYPE = b"\x04"
"""The fourth byte of a SETTINGS frame, which an HTTP/2 server sends first."""


class Reach(StrEnum):
    """How far a connection got."""

    OK = "ok"
    UNTRIED = "not tried"
    REFUSED = "refused"
    TIMEOUT = "timeout"
    """No TCP connection came about."""
    SILENT = "no answer"
    """TCP works, and then nothing comes."""
    REJECTED = "TLS fails"
    CLOSED = "closed"
    """The other side closed the connection, or answered with something else."""


BLOCKED = (Reach.REFUSED, Reach.TIMEOUT)


@dataclass(frozen=True)
class Reply:
    """What came back."""

    outcome: Reach
    detail: str = ""
    chain: tuple[Leaf, ...] = ()
    """The certificates that the port showed. In TLS 1.2 a port that rejects us is not seen to show any."""
    members: str = ""
    """The JSON of a peer port's member list."""
    relayed: bool = False
    """Whether sshd forbids forwarding. A connection that failed then looks as if it was closed, or silent."""


def connect(host: Host, side: Port, url: Url, address: str, own: Credential | None) -> Reply:
    """Connect to `address` as a peer or a client of `url` would. Never raises."""
    try:
        context = unverified_context(own, HTTP1 if side is Port.PEER else HTTP2) if url.has_tls else None
    except (ssl.SSLError, ValueError) as error:
        return Reply(Reach.UNTRIED, f"this computer cannot use the certificate: {describe_error(error)}")
    try:
        tunnel, relayed = _open(host, address, url.port)
    except TimeoutError:
        return Reply(Reach.TIMEOUT)
    except OSError:
        return Reply(Reach.REFUSED)
    except (Problem, EOFError) as error:
        return Reply(Reach.UNTRIED, describe_error(error))
    try:
        return replace(_exchange(stream_over(tunnel, context, url.host, DIAL_SECONDS), side), relayed=relayed)
    except ValueError as error:
        return Reply(Reach.UNTRIED, describe_error(error))
    finally:
        with suppress(OSError, EOFError):
            tunnel.close()


def _open(host: Host, address: str, port: int) -> tuple[Tunnel, bool]:
    try:
        return host.dial(address, port, DIAL_SECONDS), False
    except PermissionError:
        return host.relay(address, port), True


def _exchange(stream: AnyStream, side: Port) -> Reply:
    chain: tuple[Leaf, ...] = ()
    try:
        stream.handshake()
        shown = filter(None, stream.chain or (stream.certificate,))
        chain = parse_bundle("".join(map(ssl.DER_cert_to_PEM_cert, shown)).encode())
        if side is Port.PEER:
            stream.send(_MEMBERS)
            return Reply(Reach.OK, chain=chain, members=body_of(stream))
        stream.send(_HTTP2_GREETING)
        answered = stream.receive()[3:4] == _SETTINGS_TYPE
        return Reply(Reach.OK if answered else Reach.CLOSED, chain=chain)
    except TimeoutError:
        return Reply(Reach.SILENT, chain=chain)
    except ssl.SSLEOFError:
        return Reply(Reach.CLOSED, chain=chain)
    except ssl.SSLError as error:
        return Reply(Reach.REJECTED, describe_error(error), chain)
    except (OSError, EOFError, http.client.HTTPException, zlib.error):
        return Reply(Reach.CLOSED, chain=chain)
