"""TLS over SSH tunnels: the handshakes etcd will make, made from here with the same certificates."""

from __future__ import annotations

import errno
import functools
import os
import ssl
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from ...pki.authority import Credential
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...remote.host import Tunnel

T = TypeVar("T")

DEADLINE_FACTOR = 5
"""A whole handshake or response may take this many read timeouts, so that a slow trickle times out too."""

REQUEST = b"GET /version HTTP/1.1\r\nHost: probe\r\n\r\n"
"""A request that both of etcd's ports answer without a quorum."""
CURVE = "prime256v1"
"""A key exchange group that etcd supports too. If OpenSSL 3.0 may choose, a handshake takes 7 ms longer."""
_CHAIN, _DER = "get_unverified_chain", 2
ANSWER = b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
"""The response of our stand-in for etcd. An application that writes to a node that is not a member yet must
not mistake it for success."""


@dataclass(frozen=True)
class Contexts:
    """One node's four roles: server and client, on both ports."""

    serve: Mapping[str, ssl.SSLContext]
    """By `client` and `peer`: the port's server side."""
    dial: Mapping[str, ssl.SSLContext]


def contexts(generation: Generation, nodes: Iterable[str]) -> dict[str, Contexts]:
    """Load every node's certificates, as etcd on that node will use them."""
    return {node: _contexts(generation, node) for node in nodes}


HTTP1, HTTP2 = "http/1.1", "h2"


def client(generation: Generation, node: str, speaks: str = HTTP1) -> ssl.SSLContext:
    """Act as etcdctl on a node: present its certificate, and verify the server's."""
    return presenting(generation.client(node), generation.ca_bundle, speaks)


def presenting(own: Credential, bundle: bytes, speaks: str) -> ssl.SSLContext:
    """Act as a client with this certificate, which trusts these CAs."""
    return _context(ssl.PROTOCOL_TLS_CLIENT, bundle, own, speaks)


def peer(generation: Generation, node: str) -> ssl.SSLContext:
    """Act as a member that connects to another one."""
    return _context(
        ssl.PROTOCOL_TLS_CLIENT, generation.peer_ca_bundle, generation.credential(node, Kind.PEER)
    )


def _contexts(generation: Generation, node: str) -> Contexts:
    """etcd's client port shows `server`, etcdctl shows `etcdctl`; peers show `peer` both ways.

    Placeholders are trusted too, because this tests the network. A running member does not trust them,
    so a node connects with its current certificate, if it has one.
    """
    clients, peers = (
        each + generation.placeholder_trust for each in (generation.ca_bundle, generation.peer_ca_bundle)
    )

    def serving(bundle: bytes, kind: Kind) -> ssl.SSLContext:
        return _context(ssl.PROTOCOL_TLS_SERVER, bundle, generation.credential(node, kind))

    def dialling(bundle: bytes, kind: Kind) -> ssl.SSLContext:
        own = generation.present.get((node, kind)) or generation.credential(node, kind)
        return _context(ssl.PROTOCOL_TLS_CLIENT, bundle, own)

    return Contexts(
        serve={"client": serving(clients, Kind.SERVER), "peer": serving(peers, Kind.PEER)},
        dial={"client": dialling(clients, Kind.CLIENT), "peer": dialling(peers, Kind.PEER)},
    )


@functools.lru_cache(maxsize=256)
def _context(protocol: int, bundle: bytes, own: Credential, speaks: str = HTTP1) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=bundle.decode())
    context.set_ecdh_curve(CURVE)
    context.set_alpn_protocols([speaks])
    with _file(own.certificate_pem + own.key_pem.reveal) as pair:
        context.load_cert_chain(pair)
    return context


@functools.lru_cache(maxsize=256)
def offering(own: Credential | None, protocol: str = HTTP1) -> ssl.SSLContext:
    """Act as a client that presents `own`, if any, and accepts any certificate: to inspect what is served.

    Cached, because loading a key takes as long as a handshake, and a waiting run polls many times.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    if own is None:
        return context
    with _file(own.certificate_pem + own.key_pem.reveal) as pair:
        context.load_cert_chain(pair)
    return context


@contextmanager
def _file(content: bytes) -> Iterator[Path]:
    """Provide a file with this content: the ssl module reads keys only from files.

    If the system allows, the file is in memory, so that even a killed run leaves no key behind. Otherwise
    it is briefly in a private directory.
    """
    if hasattr(os, "memfd_create") and Path("/proc/self/fd").is_dir():
        with os.fdopen(os.memfd_create("pair"), "wb") as stream:
            stream.write(content)
            stream.flush()
            yield Path(f"/proc/self/fd/{stream.fileno()}")
        return
    with tempfile.TemporaryDirectory(prefix="etcdctl-remote-") as private:
        pair = Path(private, "pair.pem")
        pair.touch(0o600)
        pair.write_bytes(content)
        yield pair


class Stream:
    """One TLS connection over a tunnel. Raises ssl.SSLError, TimeoutError and OSError."""

    def __init__(self, tunnel: Tunnel, context: ssl.SSLContext, host: str | None, timeout: float) -> None:
        """With `host` we are the client and want the server's certificate to name it."""
        self.tunnel, self._timeout = tunnel, timeout
        self.tunnel.settimeout(timeout)
        self.begin()
        self._in, self._out = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._in, self._out, server_side=host is None, server_hostname=host)

    def begin(self) -> None:
        """Restart the deadline."""
        self._end = time.monotonic() + DEADLINE_FACTOR * self._timeout

    def handshake(self) -> None:
        """Make the handshake, our own checks of the other side's certificate included."""
        self._pump(self._tls.do_handshake)

    @property
    def certificate(self) -> bytes | None:
        """The other side's certificate (DER), once the handshake is made."""
        return self._tls.getpeercert(binary_form=True)

    @property
    def chain(self) -> tuple[bytes, ...] | None:
        """The chain that the other side sent (DER), its own certificate first; None if this Python cannot tell.

        Before Python 3.13 only the inner object has it, and returns objects instead of bytes.
        """
        inner = getattr(self._tls, "_sslobj", None)
        get_chain = getattr(self._tls, _CHAIN, None) or getattr(inner, _CHAIN, None)
        shown = get_chain() if get_chain else None
        if shown is None:
            return None
        return tuple(one if isinstance(one, bytes) else one.public_bytes(_DER) for one in shown)

    def send(self, data: bytes) -> None:
        """Send all of a short message."""
        self._pump(lambda: self._tls.write(data))

    def receive(self) -> bytes:
        """Receive what comes next; empty if the other side has closed.

        In TLS 1.3 a client learns only here whether the server accepted its certificate.
        """
        try:
            return self._pump(lambda: self._tls.read(1 << 14))
        except (ssl.SSLZeroReturnError, ssl.SSLEOFError):
            return b""

    def _pump(self, call: Callable[[], T]) -> T:
        while True:
            try:
                done = call()
            except ssl.SSLWantReadError:
                self._flush()
                self._fill()
            except ssl.SSLError:
                with suppress(OSError, EOFError):
                    self._flush()  # the alert that tells the other side why
                raise
            else:
                self._flush()
                return done

    def _flush(self) -> None:
        if self._out.pending:
            self.tunnel.send(self._out.read())

    def _fill(self) -> None:
        if time.monotonic() > self._end:
            raise TimeoutError(errno.ETIMEDOUT, f"not finished after {DEADLINE_FACTOR * self._timeout:g} s")
        if data := self.tunnel.recv(1 << 16):
            self._in.write(data)
        else:
            self._in.write_eof()


class PlainStream:
    """One connection without TLS, for the http ports of an adopted cluster. It is used like a `Stream`."""

    certificate = chain = None

    def __init__(self, tunnel: Tunnel, timeout: float) -> None:
        self.tunnel, self._timeout = tunnel, timeout
        self.tunnel.settimeout(timeout)
        self.begin()

    def begin(self) -> None:
        """Restart the deadline."""
        self._end = time.monotonic() + DEADLINE_FACTOR * self._timeout

    def handshake(self) -> None:
        """There is none."""

    def send(self, data: bytes) -> None:
        """Send all of a short message."""
        self.tunnel.send(data)

    def receive(self) -> bytes:
        """Receive what comes next; empty if the other side has closed."""
        if time.monotonic() > self._end:
            raise TimeoutError(errno.ETIMEDOUT, f"not finished after {DEADLINE_FACTOR * self._timeout:g} s")
        return self.tunnel.recv(1 << 16)


AnyStream = Stream | PlainStream


def stream_over(tunnel: Tunnel, context: ssl.SSLContext | None, host: str, timeout: float) -> AnyStream:
    """Be the client on a tunnel: by TLS, or by plain http if there is no context."""
    return Stream(tunnel, context, host, timeout) if context else PlainStream(tunnel, timeout)


def answer(tunnel: Tunnel, context: ssl.SSLContext, timeout: float) -> None:
    """Be the server for one connection: handshake, read the request, answer it."""
    stream = Stream(tunnel, context, None, timeout)
    with suppress(OSError, EOFError):  # the client sees the same error and reports it
        stream.handshake()
        if stream.receive():
            stream.send(ANSWER)


def call(tunnel: Tunnel, context: ssl.SSLContext | None, host: str, timeout: float) -> None:
    """Be the client: handshake for `host`, ask, get an answer. ConnectionError if there is none."""
    stream = stream_over(tunnel, context, host, timeout)
    stream.handshake()
    stream.send(REQUEST)
    if not stream.receive().startswith(b"HTTP/1."):
        raise ConnectionResetError("the connection was closed after the TLS handshake")
