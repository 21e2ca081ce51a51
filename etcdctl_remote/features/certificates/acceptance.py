"""Test whether a port accepts a certificate: a new connection for each protocol that the port speaks.

etcd checks its revocation list after the handshake, and then closes the connection without an alert. So a
certificate counts as refused if the server presented its own and then closed instead of responding. A timeout
proves nothing either way.
"""

import ssl
from dataclasses import dataclass
from typing import Literal

from ...etcd.api.responses import DIAL_SECONDS
from ...observed.certificates.tls import HTTP2, unverified_context
from ...observed.connectivity.attempt import VERSION_PATH, Destination, PortRequest, Reach, try_port
from ...pki.authority import Credential
from ...remote.host import Host

Protocol = Literal["h2", "http/1.1"]
"""gRPC uses HTTP/2, everything else HTTP/1.1; etcd separates them after the handshake."""


@dataclass(frozen=True)
class Acceptance:
    accepted: bool | None
    """None: the result is inconclusive."""
    detail: str


def probe(host: Host, address: str, port: int, own: Credential, protocol: Protocol) -> Acceptance:
    """Connect to a port from `host` and present `own`."""
    path = None if protocol == HTTP2 else VERSION_PATH
    request = PortRequest(unverified_context(own, protocol), path, DIAL_SECONDS)
    reply = try_port(host, Destination(address, port), request)
    if reply.outcome is Reach.OK:
        return Acceptance(accepted=True, detail="answered")
    if not reply.connected:
        return Acceptance(accepted=None, detail=f"cannot connect: {reply.detail}")
    if reply.outcome is Reach.SILENT:
        return Acceptance(accepted=None, detail="it did not respond in time")
    if reply.is_garbled:
        return Acceptance(accepted=None, detail="its response was not understood")
    alert = isinstance(reply.error, ssl.SSLError) and "ALERT" in (reply.error.reason or "")
    is_refused = alert or reply.certificate  # with a certificate: it closed after its handshake
    return Acceptance(accepted=False if is_refused else None, detail=reply.detail)
