"""A release mirror on loopback that can truncate answers, redirect, or demand a login."""

import ssl
import threading
from base64 import b64encode
from contextlib import suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass
class Mirror:
    """The server's files and faults, and the requests that it received."""

    files: dict[str, bytes] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)  # the file name of each authorized request
    cut_at: list[int] = field(default_factory=list)
    """The next answers are cut off after these numbers of bytes."""
    honours_range: bool = True
    start_offsets: list[int] = field(default_factory=list)
    """The offset at which each answer started."""
    sends_length: bool = True
    next_statuses: list[int] = field(default_factory=list)
    """The status codes of the next answers; 0 closes the connection."""
    retry_after: str = ""
    status: int = 0  # if not 0, the error code of every answer
    redirect: dict[str, str] = field(default_factory=dict)
    url: str = ""
    login: str = ""
    """The `user:password` that the server demands. With `proxy`, it demands them as a proxy does."""
    proxy: bool = False
    denial_status: int = 401  # for a missing or wrong login
    logins: list[str | None] = field(default_factory=list)
    """The credentials that each request came with."""

    def _is_authorized(self, request: BaseHTTPRequestHandler) -> bool:
        header = "Proxy-Authorization" if self.proxy else "Authorization"
        self.logins.append(request.headers.get(header))
        return not self.login or self.logins[-1] == f"Basic {b64encode(self.login.encode()).decode()}"

    def answer(self, request: BaseHTTPRequestHandler) -> None:
        if not self._is_authorized(request):
            request.send_error(407 if self.proxy else self.denial_status)
            return
        self.asked.append(request.path.rpartition("/")[2])
        if request.path in self.redirect:
            request.send_response(302)
            request.send_header("Location", self.redirect[request.path])
            request.send_header("Content-Length", "0")
            request.end_headers()
            return
        if self.next_statuses:
            if code := self.next_statuses.pop(0):
                request.send_response(code)
                request.send_header("Retry-After", self.retry_after)
                request.end_headers()
            return
        content = self.files.get(request.path)
        if content is None or self.status:
            request.send_error(self.status or 404)
            return
        # `Range` has the form `bytes=START-`.
        start = int(request.headers.get("Range", "bytes=0-")[6:-1]) if self.honours_range else 0
        self.start_offsets.append(start)
        request.send_response(206 if start else 200)
        if start:
            request.send_header("Content-Range", f"bytes {start}-{len(content) - 1}/{len(content)}")
        if self.sends_length:
            request.send_header("Content-Length", str(len(content) - start))
        request.end_headers()
        length = self.cut_at.pop(0) if self.cut_at else None
        request.wfile.write(content[start:][:length])
        request.close_connection = True


def serve(
    mirror: Mirror, context: ssl.SSLContext | None = None, address: str = "127.0.0.1"
) -> ThreadingHTTPServer:
    """Serve a mirror on a free port of the loopback, or of this computer's address in a lab's network."""

    class Handler(BaseHTTPRequestHandler):
        def handle(self) -> None:
            with suppress(ConnectionError, ssl.SSLError):  # a client may hang up once it has the status
                super().handle()

        def do_GET(self) -> None:
            mirror.answer(self)

        def do_CONNECT(self) -> None:
            self.send_error(mirror.status)

        def log_message(self, format: str, *args: object) -> None:
            pass

    server = ThreadingHTTPServer((address, 0), Handler)
    if context:
        server.socket = context.wrap_socket(server.socket, server_side=True)
    mirror.url = f"{'https' if context else 'http'}://{address}:{server.server_port}"
    threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()
    return server
