"""etcd's JSON gateway through SSH, over one connection that stays open like a client library's."""

import base64
import http.client
import json
import re
import ssl
import time
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Protocol

from ...errors import CLOSED, Problem
from ...local.debug_log import LoggedWork, log_work
from ...remote.host import Tunnel
from ...values.secret import Login
from .responses import DENIAL, DIAL_SECONDS, LIMIT, body_of, read_response
from .stream import stream_over

ERRORS = (OSError, EOFError, http.client.HTTPException, ValueError, RecursionError, zlib.error, Problem)
"""Everything a request can raise, also for deeply nested JSON. After a PermissionError, retrying does not help."""
WAIT = 0.25
"""Seconds a member has to answer."""
ROUNDS = 4
"""A timeout is at least this many times as long as a TLS handshake takes, because this computer may be far away."""
OFF = "the member's JSON gateway is disabled (`enable-grpc-gateway`)"


STATUS = "/v3/maintenance/status"
"""The path of a request that a member answers by itself, without a quorum."""
ALARM = "/v3/maintenance/alarm"
AUTHENTICATE = "/v3/auth/authenticate"
NO_USER = "CommonName of client"
"""What the gateway answers when auth is enabled, because it does not take the user from a certificate."""


_STALE = re.compile("etcdserver: (invalid auth token|revision of auth store is old)")  # a new login helps


class Denied(PermissionError):
    """etcd refuses the request, and will do so again."""


class Disabled(Denied):
    """The member has no JSON gateway."""


class Closing(ConnectionError):
    """The member is closing its connections. If we keep a connection open, the member waits a while for it to close."""


@dataclass
class Token:
    """A login, and etcd's last token for it. All connections share one `Token`, because a learner cannot issue its own."""

    login: Login
    text: str = field(default="", repr=False)


class MemberApi(Protocol):
    """A connection to a member: a `Gateway`, or `grpc.Grpc`."""

    def ask(self, path: str, body: Mapping[str, object]) -> dict[str, Any]: ...

    def close(self) -> None: ...


class Gateway:
    """A connection to one member's client port. It is unusable after the first error."""

    def __init__(
        self,
        tunnel: Tunnel,
        context: ssl.SSLContext | None,
        address: str,
        wait: float = WAIT,
        *,
        is_relayed: bool = False,
    ) -> None:
        self.is_relayed = is_relayed
        """Whether the host's bash relays it, as sshd forwards no ports. It then takes up one of sshd's few sessions."""
        self._tunnel = tunnel
        self._stream = stream_over(tunnel, context, address, DIAL_SECONDS)
        self._wait = wait
        began = time.monotonic()
        self._stream.handshake()
        # Without TLS there is no handshake to measure. The guess then makes the timeout at least DIAL_SECONDS.
        self._handshake_seconds = time.monotonic() - began if context else DIAL_SECONDS / ROUNDS
        tunnel.settimeout(self._patience)

    @property
    def _patience(self) -> float:
        return max(self._wait, ROUNDS * self._handshake_seconds)

    def ask(self, path: str, body: Mapping[str, object]) -> dict[str, Any]:
        """Send a request and return its answer; raises `ERRORS`."""
        with log_work(self._tunnel, f"POST {path}") as outcome:
            return self._post(path, body, outcome)

    def _post(self, path: str, body: Mapping[str, object], outcome: LoggedWork) -> dict[str, Any]:
        self._stream.begin()
        began = time.monotonic()
        data = json.dumps(body).encode()
        head = f"POST {path} HTTP/1.1\r\nHost: etcd\r\nContent-Length: {len(data)}\r\n\r\n"
        self._stream.send(head.encode() + data)
        response, text = read_response(self._stream, outcome)
        if len(text) == LIMIT:
            raise ConnectionError(f"its response is larger than {LIMIT >> 20} MiB")
        two_round_trips = 2 * (time.monotonic() - began)  # a request takes one, and a handshake two
        if two_round_trips < self._handshake_seconds:  # a quick answer shortens the timeout
            self._handshake_seconds = two_round_trips
            self._tunnel.settimeout(self._patience)
        if response.status != http.HTTPStatus.OK:
            raise _http_error(response.status, text.decode("utf-8", "replace"))
        answer = json.loads(text)
        if not isinstance(answer, dict):
            raise ConnectionError(CLOSED)
        return answer

    def get(self, path: str, method: str = "GET") -> str:
        """Fetch a page such as /metrics; raises `ERRORS`."""
        with log_work(self._tunnel, f"{method} {_without_key(path)}") as outcome:
            self._stream.begin()
            head = f"{method} {path} HTTP/1.1\r\nHost: etcd\r\nAccept-Encoding: gzip\r\n\r\n"
            self._stream.send(head.encode())
            return body_of(self._stream, outcome)

    def close(self) -> None:
        """Close the connection, from any thread."""
        with suppress(OSError, EOFError):
            self._tunnel.close()


@contextmanager
def close_on_failure[C: Tunnel | MemberApi](connection: C) -> Iterator[C]:
    try:
        yield connection
    except BaseException:
        with suppress(OSError, EOFError):
            connection.close()
        raise


def _without_key(path: str) -> str:
    """Shorten `/v2/keys/NAME?value=VALUE` to `/v2/keys`, so that the log shows no key and no value."""
    page, _, _ = path.partition("?")
    return "/".join(page.split("/")[:3])


def _http_error(status: int, text: str) -> OSError:
    if status == http.HTTPStatus.NOT_FOUND and not text.startswith("{"):
        return Disabled(OFF)
    if NO_USER in text:
        return Denied("etcd's auth is enabled, and the JSON gateway does not support login by certificate")
    return refusal(f"HTTP {status}: {text[:200].strip()}")


def refusal(message: str) -> OSError:
    """Turn etcd's error message into Denied if its auth refuses the request, and otherwise into a ConnectionError."""
    denial = DENIAL.search(message) or _STALE.search(message)
    return Denied(f"etcd's auth denies the request: {denial[0]}") if denial else ConnectionError(message)


def to_base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def from_base64(text: str) -> str:
    return base64.b64decode(text).decode("utf-8", "replace")
