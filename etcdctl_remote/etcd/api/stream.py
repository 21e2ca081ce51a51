"""A connection to a port of etcd through an SSH tunnel, with or without TLS."""

import errno
import ssl
import time
from collections.abc import Callable
from contextlib import suppress

from ...desired.inventory.value_checks import is_ip_address
from ...local.debug_log import log_work
from ...remote.host import Tunnel

DEADLINE_FACTOR = 5
"""A whole handshake or response may take this many read timeouts, so that a slow trickle times out too."""
PROBE_NAME = "etcdctl-remote"
"""The TLS server name that we send to an IP address. etcd logs it when it rejects us, so we can recognise those lines."""
PROBE_USER = f"{PROBE_NAME}-probe"
"""The unknown user as whom we log in, to see whether auth is on. etcd logs that too."""


class Stream:
    """One TLS connection over a tunnel. Raises ssl.SSLError, TimeoutError and OSError."""

    def __init__(self, tunnel: Tunnel, context: ssl.SSLContext, host: str | None, timeout: float) -> None:
        """With `host`, this is the client's side, and the server's certificate must name that host."""
        self._plain = PlainStream(tunnel, timeout)
        self._in = ssl.MemoryBIO()
        self._out = ssl.MemoryBIO()
        is_unchecked_address = host and is_ip_address(host) and not context.check_hostname
        name = PROBE_NAME if is_unchecked_address else host
        self._tls = context.wrap_bio(self._in, self._out, server_side=host is None, server_hostname=name)

    def begin(self, at_least: float = 0.0) -> None:
        """Restart the deadline."""
        self._plain.begin(at_least)

    def handshake(self) -> None:
        """Make the handshake, including our own checks of the other side's certificate."""
        with log_work(self._plain.tunnel, "TLS handshake") as outcome:
            self._pump(self._tls.do_handshake)
            outcome.result = self.version

    @property
    def version(self) -> str:
        """The version of TLS, such as `TLSv1.3`, once the handshake is made."""
        return self._tls.version() or ""

    @property
    def certificate(self) -> bytes | None:
        """The other side's certificate (DER), once the handshake is made."""
        return self._tls.getpeercert(binary_form=True)

    @property
    def chain(self) -> tuple[bytes, ...]:
        """The chain that the other side sent (DER), its own certificate first."""
        return tuple(self._tls.get_unverified_chain())

    def send(self, data: bytes) -> None:
        """Send all of a short message."""
        self._pump(lambda: self._tls.write(data))

    def receive(self) -> bytes:
        """Receive what comes next; empty if the other side has closed.

        In TLS 1.3 a client learns only here whether the server accepted its certificate.
        """
        try:
            return self._pump(lambda: self._tls.read(1 << 14))
        except ssl.SSLZeroReturnError, ssl.SSLEOFError:
            return b""

    def _pump[T](self, call: Callable[[], T]) -> T:
        """Repeat a TLS call until it succeeds, and meanwhile move bytes between its two buffers and the tunnel."""
        while True:
            try:
                result = call()
            except ssl.SSLWantReadError:
                self._flush()
                self._fill()
            except ssl.SSLError:
                with suppress(OSError, EOFError):
                    self._flush()  # the alert that tells the other side why
                raise
            else:
                self._flush()
                return result

    def _flush(self) -> None:
        if self._out.pending:
            self._plain.send(self._out.read())

    def _fill(self) -> None:
        if data := self._plain.receive():
            self._in.write(data)
        else:
            self._in.write_eof()


class PlainStream:
    """One connection without TLS. It carries a `Stream`, or replaces one for the http ports of an adopted cluster."""

    certificate = None
    chain = ()
    version = ""

    def __init__(self, tunnel: Tunnel, timeout: float) -> None:
        self.tunnel = tunnel
        self._timeout = timeout
        self.tunnel.settimeout(timeout)
        self.begin()

    def begin(self, at_least: float = 0.0) -> None:
        """Restart the deadline."""
        self._end = time.monotonic() + max(at_least, DEADLINE_FACTOR * self._timeout)

    def handshake(self) -> None:
        """Do nothing: only TLS has a handshake."""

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
