"""TLS servers on this machine, with real certificates, and a host that dials them."""

import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from etcdctl_remote.desired.inventory.model import PkiSpec
from etcdctl_remote.etcd.api.stream import Stream
from etcdctl_remote.observed.certificates.tls import answer
from etcdctl_remote.observed.connectivity.attempt import PortRequest, exchange
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.tunnels import SshTunnel
from tests.unit.engine.preflight.host_facts import cluster
from tests.waiting import PATIENCE


def connect_tls(serve: ssl.SSLContext, dial: ssl.SSLContext, host: str) -> None:
    """Connect a TLS client to a server, and raise the client's error."""
    ours, theirs = (SshTunnel(end) for end in socket.socketpair())

    def server() -> None:
        answer(theirs, serve, PATIENCE)
        theirs.close()

    thread = threading.Thread(target=server, daemon=True)
    thread.start()
    try:
        if error := exchange(ours, host, PortRequest(dial, seconds=PATIENCE)).error:
            raise error
    finally:
        ours.close()
        thread.join(PATIENCE)


def issue_generation(days_ago: int = 0) -> Generation:
    desired = replace(cluster(), pki=PkiSpec(leaf_days=90, ca_days=3650))
    return Store(Path("/nowhere")).prepare(desired, datetime.now(UTC) - timedelta(days=days_ago))


OURS = issue_generation()
OTHERS = issue_generation()  # the same nodes, with other CAs


def http_response(body: str, *, chunked: bool = False) -> bytes:
    head = "HTTP/1.1 200 OK\r\n"
    data = body.encode()
    if not chunked:
        return f"{head}Content-Length: {len(data)}\r\n\r\n".encode() + data
    pieces = [data[at : at + 5000] for at in range(0, len(data), 5000)]
    parts = b"".join(f"{len(piece):x}\r\n".encode() + piece + b"\r\n" for piece in pieces)
    return f"{head}Transfer-Encoding: chunked\r\n\r\n".encode() + parts + b"0\r\n\r\n"


@contextmanager
def tls_server(
    context: ssl.SSLContext | None, answer: bytes | None, *, abrupt: bool = False
) -> Iterator[int]:
    """Answer one connection. If the answer is None, stay silent until the test ends. Without a context, use no TLS.

    `abrupt` drops the connection without reading the request.
    """
    finished = threading.Event()

    def serve() -> None:
        with suppress(OSError):
            plain, _ = listener.accept()
            with plain:
                if context is None:
                    if answer is None:
                        finished.wait(PATIENCE)
                    else:
                        plain.sendall(answer)
                    return
                stream = Stream(SshTunnel(plain), context, None, PATIENCE)
                try:
                    stream.handshake()
                except ssl.SSLError:
                    plain.shutdown(socket.SHUT_WR)
                    while not abrupt and plain.recv(1 << 14):
                        pass  # unread data would turn the alert into a reset
                    return
                stream.receive()
                if answer is None:
                    finished.wait(PATIENCE)
                for at in range(0, len(answer or b""), 8192):
                    stream.send((answer or b"")[at : at + 8192])

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield listener.getsockname()[1]
        finished.set()
        thread.join(PATIENCE)


@dataclass
class LoopbackHost:
    """A host that opens its connections from this machine."""

    name: str = "n1"
    ports: dict[int, int] = field(default_factory=dict)
    """Maps each requested port to the one on which the test's server listens."""
    dialled: list[tuple[str, int]] = field(default_factory=list)

    def dial(self, address: str, port: int, timeout: float) -> SshTunnel:
        self.dialled.append((address, port))
        return SshTunnel(socket.create_connection(("127.0.0.1", self.ports.get(port, port)), timeout))
