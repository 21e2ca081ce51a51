"""etcd's JSON gateway through an SSH connection: one TLS connection that is kept, as a client library keeps it."""

from __future__ import annotations

import base64
import http.client
import json
import ssl
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from ..errors import Problem
from ..remote.host import Host, Tunnel
from .certificates.tls import Stream
from .certificates.wire import CLOSED, DIAL_SECONDS, LIMIT, Incoming, begun
from .state import DENIAL

TROUBLE = (OSError, EOFError, http.client.HTTPException, ValueError, Problem)
"""All that can come of a request. PermissionError: this will not be answered by asking again."""
WAIT = 0.25
"""Seconds a member has to answer."""
ROUNDS = 4
"""It has at least as long as so many handshakes took: the laptop may be far away. A quick answer tells that it is not."""
OFF = "the JSON gateway is off there (`enable-grpc-gateway`)"


STATUS = "/v3/maintenance/status"
"""What a member answers by itself, without a quorum."""
NAMELESS = "CommonName of client"
"""What etcd says over the gateway once its auth is on: there it takes no user from a certificate."""


class Gateway:
    """A connection to one member's client port; closed for good by the first trouble."""

    def __init__(self, tunnel: Tunnel, context: ssl.SSLContext, address: str, wait: float = WAIT) -> None:
        self._tunnel = tunnel
        self._stream = Stream(tunnel, context, address, DIAL_SECONDS)
        self._wait, began = wait, time.monotonic()
        self._stream.handshake()
        self._handshake = time.monotonic() - began
        tunnel.settimeout(self._patience)

    @property
    def _patience(self) -> float:
        return max(self._wait, ROUNDS * self._handshake)

    @classmethod
    def to(
        cls, host: Host, address: str, port: int, context: Callable[[], ssl.SSLContext], wait: float = WAIT
    ) -> Gateway:
        """Connect from the host to an address; what to show there is asked for once somebody answers.

        Where its sshd forbids that there is none: a relay that stays would take sessions from the task.
        The first question goes out at once: a member that stops waits five seconds for connections that
        never asked anything (`Server.Shutdown` of Go's net/http).
        """
        tunnel = host.dial(address, port, DIAL_SECONDS)
        try:
            made = cls(tunnel, context(), address, wait)
            made.ask(STATUS, {})
            return made
        except BaseException:
            with suppress(OSError, EOFError):
                tunnel.close()
            raise

    def ask(self, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Send a request and return its answer; raises `TROUBLE`."""
        self._stream.begin()
        began = time.monotonic()
        data = json.dumps(body).encode()
        head = f"POST {path} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {len(data)}\r\n\r\n"
        self._stream.send(head.encode() + data)
        response = begun(Incoming(self._stream))
        text = response.read(LIMIT)
        if len(text) == LIMIT:
            raise ConnectionError(f"its answer has more than {LIMIT >> 20} MiB")
        if (took := 2 * (time.monotonic() - began)) < self._handshake:  # that goes there and back twice
            self._handshake = took
            self._tunnel.settimeout(self._patience)
        if response.status != http.HTTPStatus.OK:
            raise _refusal(response.status, text.decode("utf-8", "replace"))
        found = json.loads(text)
        if not isinstance(found, dict):
            raise ConnectionError(CLOSED)
        return found

    def close(self) -> None:
        """Close it, from any thread."""
        with suppress(OSError, EOFError):
            self._tunnel.close()


def _refusal(status: int, text: str) -> OSError:
    """Tell what etcd denies from what it only cannot do now."""
    if status == http.HTTPStatus.NOT_FOUND and not text.startswith("{"):
        return PermissionError(OFF)
    if NAMELESS in text:
        return PermissionError("etcd's auth is on, and the JSON gateway takes no user from a certificate")
    if found := DENIAL.search(text):
        return PermissionError(f"etcd's auth denies it: {found[0]}")
    return ConnectionError(f"HTTP {status}: {text[:200].strip()}")


def encoded(text: str) -> str:
    """Write a key or a value as the gateway takes it."""
    return base64.b64encode(text.encode()).decode()


def decoded(text: str) -> str:
    """Read a key or a value."""
    return base64.b64decode(text).decode("utf-8", "replace")
