"""etcd's gRPC API through SSH, for a cluster whose JSON gateway refuses us.

With auth on, the gateway takes no user from a certificate, and refuses every certificate with a common name. `Grpc`
has the same interface as `Gateway`, and makes one request at a time.

It is built on `h2`, because `grpcio` cannot use an SSH channel.
"""

import ssl
import struct
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import unquote

import h2.config
import h2.connection
import h2.events
import h2.exceptions

from ...errors import CLOSED
from ...local.debug_log import log_work
from ...remote.host import Tunnel
from ...values import untrusted
from . import messages
from .gateway import AUTHENTICATE, ROUNDS, Closing, Denied, Token, refusal
from .responses import DIAL_SECONDS, LIMIT
from .stream import DEADLINE_FACTOR, stream_over

LOGIN_SECONDS = 5.0
"""The timeout of a login: etcd checks a password slowly on purpose."""
WINDOW = 4 << 20
"""Bytes that a member may send ahead. With HTTP/2's 64 KiB, a large answer would take many round trips."""
MIN_BYTES_PER_SECOND = 8000
"""Bytes a second on the slowest line. A call gets more time for each byte, and a trickle still times out."""
_FRAME_HEADER = 9
"""Bytes before each frame of HTTP/2. The first three are the length of the rest."""
_MESSAGE_HEADER = 5
"""Bytes before each message of gRPC. The last four are its length."""

Receiver = Callable[[bytes], None]


class Grpc:
    """A connection to one member's client port. After an error other than etcd's own answer it is unusable."""

    def __init__(
        self,
        tunnel: Tunnel,
        context: ssl.SSLContext | None,
        address: str,
        wait: float,
        token: Token | None = None,
        limit: int = LIMIT,
    ) -> None:
        """The context must offer HTTP/2. Without a `token`, the certificate names the user.

        `limit` is the size of the largest answer.
        """
        self._limit = limit
        self._unread = b""
        self._tunnel = tunnel
        self._token = token
        self._scheme = "https" if context else "http"
        self._stream = stream_over(tunnel, context, address, DIAL_SECONDS)
        began = time.monotonic()
        self._stream.handshake()
        handshake_seconds = time.monotonic() - began
        time_for_distance = ROUNDS * handshake_seconds if context else DIAL_SECONDS
        self._patience = max(wait, time_for_distance)  # how long the member may be silent
        self._http = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding=None))
        self._http.initiate_connection()
        self._http.increment_flow_control_window(WINDOW)
        # Send HTTP/2's preface now: a connection that has sent nothing would delay the member's stop.
        self._stream.send(self._http.data_to_send())

    def ask(self, path: str, body: Mapping[str, object], receive: Receiver | None = None) -> dict[str, Any]:
        """Send a request and return its answer; raises `gateway.ERRORS`. If access is denied, log in and try again.

        `receive` gets each message of a streamed answer instead, undecoded.
        """
        used_token = self._token.text if self._token else ""
        try:
            return self._call(path, body, used_token, receive)
        except TimeoutError:
            # A simple token holds a raft index. After a restore etcd waits for that index, and never rejects it.
            if self._token and self._token.text == used_token:  # else another thread has renewed it
                self._token.text = ""
            raise
        except Denied:
            if self._token is None or path == AUTHENTICATE:
                raise
        if self._token.text == used_token:
            # Drop the shared token even if this login fails: a new learner accepts only tokens issued after it joined.
            self._token.text = ""
        login = self._token.login
        answer = self._call(AUTHENTICATE, {"name": login.user, "password": login.password})
        # Retry with this member's token: another thread may overwrite the shared one with a token of another JWT key.
        fresh_token = answer.get("token", "")
        self._token.text = fresh_token
        return self._call(path, body, fresh_token, receive)

    def close(self) -> None:
        """Close the connection, from any thread."""
        with suppress(OSError, EOFError):
            self._tunnel.close()

    def _call(
        self, path: str, body: Mapping[str, object], token: str = "", receive: Receiver | None = None
    ) -> dict[str, Any]:
        with log_work(self._tunnel, f"gRPC {messages.METHODS[path].name}"):
            return self._request(path, body, token, receive)

    def _request(
        self, path: str, body: Mapping[str, object], token: str, receive: Receiver | None
    ) -> dict[str, Any]:
        method = messages.METHODS[path]
        request = messages.encode(method.request, body)
        headers = {
            ":method": "POST",
            ":scheme": self._scheme,
            ":authority": "etcd",
            ":path": f"/etcdserverpb.{method.name}",
            "content-type": "application/grpc",
            "te": "trailers",
        }
        if token:
            headers["token"] = token
        # The member may be silent until it has the whole request.
        upload_seconds = len(request) / MIN_BYTES_PER_SECOND
        login_seconds = LOGIN_SECONDS if path == AUTHENTICATE and "password" in body else 0
        self._tunnel.settimeout(upload_seconds + max(self._patience, login_seconds))
        try:
            stream_id = self._http.get_next_available_stream_id()
            self._http.send_headers(stream_id, list(headers.items()))
            self._http.increment_flow_control_window(WINDOW, stream_id)
            message = struct.pack(">BI", 0, len(request)) + request  # not compressed, and the length
            response_headers, data = self._exchange(stream_id, message, receive)
        except h2.exceptions.H2Error as error:
            raise ConnectionError(f"not a valid gRPC response: {untrusted.line(error, 200)}") from error
        if response_headers.get(b"grpc-status") != b"0":
            reason = unquote(response_headers.get(b"grpc-message", b"not a gRPC response"))
            raise refusal(untrusted.line(reason, 200))
        answer = messages.decode(messages.answer_shape(method, body), data[_MESSAGE_HEADER:])
        return {"result": answer} if method.streams else answer

    def _send(self, stream_id: int, unsent: bytes) -> bytes:
        """Send as much of a request as the member accepts now, and all else that is pending. Return the rest."""
        while unsent and (room := self._http.local_flow_control_window(stream_id)) > 0:
            size = min(room, self._http.max_outbound_frame_size)
            self._http.send_data(stream_id, unsent[:size], end_stream=size >= len(unsent))
            unsent = unsent[size:]
        if pending := self._http.data_to_send():
            self._stream.send(pending)
        return unsent

    def _exchange(
        self, stream_id: int, unsent: bytes, receive: Receiver | None
    ) -> tuple[dict[bytes, bytes], bytes]:
        """Send a request on the one open stream, and read the headers, trailers and data of its answer."""
        response_headers: dict[bytes, bytes] = {}
        data = bytearray()
        transferred = len(unsent)
        began = time.monotonic()
        while len(data) <= self._limit:
            unsent = self._send(stream_id, unsent)
            for event in self._events(stream_id):
                match event:
                    case h2.events.ResponseReceived() | h2.events.TrailersReceived():
                        response_headers |= dict(event.headers)
                    case h2.events.DataReceived():
                        data += event.data
                        transferred += len(event.data)
                        if receive:
                            _pass_on(data, receive)
                        self._http.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                    case h2.events.StreamEnded() if len(data) <= self._limit:
                        return response_headers, bytes(data)
                    case h2.events.ConnectionTerminated() | h2.events.StreamReset():
                        raise Closing(CLOSED)
            base_seconds = max(self._patience, DEADLINE_FACTOR * DIAL_SECONDS)
            allowed_seconds = base_seconds + transferred / MIN_BYTES_PER_SECOND
            if time.monotonic() - began > allowed_seconds:
                raise TimeoutError(
                    f"not finished after {allowed_seconds:.0f} s: it sends less than {MIN_BYTES_PER_SECOND} bytes a second"
                )
        raise ConnectionError(f"its response is larger than {self._limit >> 20} MiB")

    def _events(self, stream_id: int) -> Iterator[h2.events.Event]:
        """Receive what comes next for this stream or the connection.

        h2 gets one frame at a time. It rejects the PING that a stopping member sends behind its GOAWAY, and would
        drop all that came with it.
        """
        if not self._whole_frame():
            self._stream.begin(self._patience)
            if not (received := self._stream.receive()):
                raise Closing(CLOSED)
            self._unread += received
        while frame := self._whole_frame():
            self._unread = self._unread[len(frame) :]
            for event in self._http.receive_data(frame):
                # An event of another stream is the late reset of a refused request.
                if getattr(event, "stream_id", stream_id) == stream_id:
                    yield event

    def _whole_frame(self) -> bytes:
        """Return the first unread frame; empty until all of it has arrived."""
        size = _FRAME_HEADER + int.from_bytes(self._unread[:3])
        return self._unread[:size] if len(self._unread) >= size else b""


def _pass_on(data: bytearray, receive: Receiver) -> None:
    """Take the whole messages out of `data`, and give each to `receive`."""
    while len(data) >= (end := _MESSAGE_HEADER + int.from_bytes(data[1:_MESSAGE_HEADER])):
        receive(bytes(data[_MESSAGE_HEADER:end]))
        del data[:end]
