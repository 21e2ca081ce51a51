"""Read a member's HTTP responses, within limits of time and size, and recognise a denial by etcd's auth."""

import http.client
import io
import re
import zlib
from typing import Any

from ...local.debug_log import LoggedWork
from .stream import AnyStream

DIAL_SECONDS = 3.0
"""Seconds for a host's connection to its own member, and again for the TLS handshake."""
LIMIT = 8 << 20
"""The most bytes that are read of an answer. The metrics of a large member take less than 1 MB."""
DENIAL = re.compile(
    r"etcdserver: (user name not found|user name is empty|permission denied|authentication failed)"
)
"""What etcd's auth answers when a certificate's common name is not a user, the user lacks the role, or a login fails."""


class Incoming(io.RawIOBase):
    """A stream as a file, so that the standard library can read HTTP from it."""

    def __init__(self, stream: AnyStream) -> None:
        self._stream = stream
        self._rest = b""

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        data = self._rest or self._stream.receive()
        piece = data[: len(view)]
        self._rest = data[len(view) :]
        view[: len(piece)] = piece
        return len(piece)

    def makefile(self, mode: str) -> io.BufferedReader:  # `HTTPResponse` calls this, as on a socket
        return io.BufferedReader(self)


def body_of(stream: AnyStream, outcome: LoggedWork) -> str:
    """Read the body of an HTTP response; ConnectionError if the other side closed instead."""
    response, body = read_response(stream, outcome)
    if response.getheader("Content-Encoding") == "gzip":
        body = zlib.decompressobj(16 + zlib.MAX_WBITS).decompress(body, LIMIT)  # 16: gzip's header
    return body.decode("utf-8", "replace")


def read_response(stream: AnyStream, outcome: LoggedWork) -> tuple[http.client.HTTPResponse, bytes]:
    """Return a response's head, and up to `LIMIT` bytes of its body.

    It is closed here, also after an error. If the garbage collector closed it, Python could print a traceback.
    """
    with http.client.HTTPResponse(Incoming(stream)) as response:  # type: ignore[arg-type]
        response.begin()
        outcome.result = f"HTTP {response.status}"
        return response, response.read(LIMIT)
