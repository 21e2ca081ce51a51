"""Test whether a port accepts a certificate: a new connection for each protocol that the port speaks.

etcd checks its revocation list after the handshake, and then closes the connection without an alert. So a
certificate counts as refused if the server presented its own and then closed instead of responding. A timeout
proves nothing either way.
"""

from __future__ import annotations

import ssl
from contextlib import suppress
from dataclasses import dataclass
from typing import Literal

from ...errors import describe_error
from ...etcd_api.responses import DIAL_SECONDS
from ...etcd_api.stream import Stream
from ...pki.authority import Credential
from ...remote.host import Host
from .tls import unverified_context
from .wire import open_tunnel

Protocol = Literal["h2", "http/1.1"]
"""gRPC uses HTTP/2, everything else HTTP/1.1; etcd separates them after the handshake."""

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_SETTINGS = b"\x00\x00\x00\x04\x00\x00\x00\x00\x00"
_SETTINGS_TYPE = b"\x04"
"""The fourth byte of a SETTINGS frame, which an HTTP/2 server sends first."""
_GET = b"GET /version HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\n\r\n"


@dataclass(frozen=True)
class Acceptance:
    """How a port received a certificate."""

    accepted: bool | None
    """None: the result is inconclusive."""
    detail: str


def probe(host: Host, address: str, port: int, own: Credential, protocol: Protocol) -> Acceptance:
    """Connect to a port from `host` and present `own`."""
    try:
        tunnel = open_tunnel(host, address, port)
    except OSError as failure:
        return Acceptance(None, f"cannot connect: {describe_error(failure)}")
    try:
        stream = Stream(tunnel, unverified_context(own, protocol), address, DIAL_SECONDS)
        return _try_request(stream, protocol)
    finally:
        with suppress(OSError, EOFError):
            tunnel.close()


def _try_request(stream: Stream, protocol: Protocol) -> Acceptance:
    handshake_done = False
    try:
        stream.handshake()
        handshake_done = True
        stream.send(_PREFACE + _SETTINGS if protocol == "h2" else _GET)
        response = stream.receive()
    except TimeoutError:
        return Acceptance(None, "it did not respond in time")
    except ssl.SSLError as failure:
        alert = "ALERT" in (failure.reason or "")
        return Acceptance(False if alert or handshake_done else None, describe_error(failure))
    except (OSError, EOFError) as failure:
        return Acceptance(False if handshake_done else None, describe_error(failure))
    if not response:
        return Acceptance(False, "the connection was closed without a response")
    if response.startswith(b"HTTP/1.") or (protocol == "h2" and response[3:4] == _SETTINGS_TYPE):
        return Acceptance(True, "answered")
    return Acceptance(None, "its response was not understood")
