"""The byte stream below SSH: connecting, timeouts, and errors. A server's first line is its *greeting* or *banner*."""

import errno
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import wait
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

from ..errors import Unreachable
from ..local.background import start_in_background
from .ssh_config import Server

DOUBT_SECONDS = 0.3
"""Seconds of silence on an SSH port after which we find out whether its host is lost."""
LOST_SECONDS = 1.3
"""Seconds of silence after which a lost host is given up. TCP repeats its first packet after one second."""


@dataclass(frozen=True)
class Timeouts:
    """How long we wait, in seconds."""

    connect: float = 10.0
    """The limit for each of these: the TCP connection, the banner, the key exchange and the login."""
    ask_after: float = 3.0
    """Silence after which the peer is sent a keepalive."""
    lost_after: float = 15.0
    """Silence after which the peer counts as lost. An overloaded host or a migrating virtual machine may be silent for
    ten seconds. This is half the time that frees our lock (`lock.SILENCE`)."""
    is_lost: Callable[[], bool] | None = None
    """Whether others have lost the host too, so that its silent port needs no more waiting. It must return at once."""


class _Stream(Protocol):
    def close(self) -> None: ...


class Unanswered(Unreachable):
    """No SSH server responds there, so trying the operator's ssh would not help."""


class HostLost(Unanswered):
    """Its SSH port has accepted no connection, and the other members have lost it too."""


class EndlessGreeting(Exception):
    """The server's first line never ends."""


def is_endless_greeting(error: BaseException) -> bool:
    """Whether a connection failed on an endless greeting. paramiko wraps what is raised while it reads the greeting."""
    return isinstance(error.__context__, EndlessGreeting)


class CountingSocket:
    """A socket that counts what arrives, and notes its own end. Any byte shows that the peer lives."""

    def __init__(self, sock: Any) -> None:
        self.sock = sock
        self.received_bytes = 0
        self.ended = False
        """Whether the peer has closed its side, or the connection has failed."""
        self.settimeout = sock.settimeout
        self.close = sock.close

    def recv(self, size: int) -> bytes:
        try:
            data: bytes = self.sock.recv(size)
        except (OSError, EOFError) as error:
            self._note_failure(error)
            raise
        self.received_bytes += len(data)
        if not data:
            self.ended = True
        return data

    def send(self, data: bytes) -> int:
        try:
            return int(self.sock.send(data))
        except (OSError, EOFError) as error:
            self._note_failure(error)
            raise

    def _note_failure(self, error: Exception) -> None:
        if not isinstance(error, TimeoutError | BlockingIOError):  # after these, paramiko tries again
            self.ended = True

    def getpeername(self) -> Any:
        return self.sock.getpeername()

    @property
    def _closed(self) -> bool:
        """paramiko's stop_thread looks at this attribute of a real socket."""
        return bool(getattr(self.sock, "_closed", getattr(self.sock, "closed", False)))


class SocketWithCleanup(socket.socket):
    """A socket with a cleanup function that runs when it is closed."""

    ending: Callable[[], object] | None = None  # the cleanup function

    def close(self) -> None:
        """Close the socket, and run the cleanup once."""
        ending = self.ending
        self.ending = None
        super().close()
        if ending:
            ending()


def dial(server: Server, host: str, patience: Timeouts) -> socket.socket:
    """A connected byte stream to the server: direct, or by ProxyCommand."""
    if server.proxy_command:
        return start_proxy_command(server)
    # A slow lookup must not count as a silent port.
    addresses = socket.getaddrinfo(server.host, server.port, type=socket.SOCK_STREAM)
    source = (server.bind_address, 0) if server.bind_address else None

    def connect() -> socket.socket:
        *first, last = (str(address) for *_, (address, *_) in addresses)
        for address in first:
            with suppress(OSError):
                return socket.create_connection((address, server.port), patience.connect, source)
        return socket.create_connection((last, server.port), patience.connect, source)

    connection = connect_unless_lost(connect, server, host, patience)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def connect_unless_lost[S: _Stream](
    connect: Callable[[], S], server: Server, host: str, patience: Timeouts
) -> S:
    """Return the stream that `connect` opens, or raise HostLost before its timeout."""
    if patience.is_lost is None:
        return connect()
    began = time.monotonic()
    connecting = start_in_background(connect)
    wait([connecting], DOUBT_SECONDS)
    while not connecting.done():
        if patience.is_lost() and time.monotonic() - began >= LOST_SECONDS:
            connecting.add_done_callback(lambda late: late.exception() or late.result().close())
            raise HostLost(
                f"{host}: cannot connect to {server}: no response, and the other members have lost it too",
                "the host is down, or cut off from the network",
            )
        wait([connecting], 0.05)
    return connecting.result()


def start_proxy_command(server: Server) -> socket.socket:
    """Run ProxyCommand in the user's shell, and return a socket for its input and output.

    Closing the socket sends the command SIGHUP, as OpenSSH does.
    """
    argv = [os.environ.get("SHELL") or "/bin/sh", "-c", f"exec {server.proxy_command}"]
    plain_socket, proxy_end = socket.socketpair()
    our_end = SocketWithCleanup(fileno=plain_socket.detach())
    with proxy_end:
        proxy = subprocess.Popen(argv, stdin=proxy_end.fileno(), stdout=proxy_end.fileno())  # noqa: S603
    our_end.ending = partial(proxy.send_signal, signal.SIGHUP)
    return our_end


def stalled_error(server: Server, host: str, patience: Timeouts, *, greeted: bool) -> Unreachable:
    """Say that the connection was accepted and then stalled, and how far it got."""
    reason = (
        "sshd sent its banner, then did not respond"
        if greeted
        else "the port is open, but there was no response"
    )
    kind = Unreachable if server.proxy_command and not greeted else Unanswered  # a proxy may be slow
    return kind(
        f"{host}: cannot connect to {server}: {reason} for {patience.connect:g} s",
        "the host is frozen or overloaded (check its console), or the port is not sshd's (check `ssh.port`); "
        "raise `ssh.timeout` to wait longer",
    )


def connection_error(error: Exception, server: Server, host: str) -> Unreachable:
    """Explain a failed connection. The error's class gives a first cause and hint, which the special cases replace."""
    hints = {
        ConnectionRefusedError: "nothing listens on that port: check that sshd is running, and check `ssh.port`",
        TimeoutError: "the host is down, or a firewall drops packets; raise `ssh.timeout` to wait longer",
        socket.gaierror: "the name does not resolve: fix the address or `host` in the inventory",
        PermissionError: "the jump host does not allow forwarding: check AllowTcpForwarding there",
    }
    hint = next(
        (text for kind, text in hints.items() if isinstance(error, kind)), "check that the host is up"
    )
    if sys.platform == "darwin" and isinstance(error, OSError) and error.errno == errno.EHOSTUNREACH:
        hint += ", and that macOS lets your terminal reach it: System Settings > Privacy & Security > Local Network"
    os_message = error.strerror if isinstance(error, OSError) else None
    cause = os_message or str(error) or type(error).__name__
    if server.proxy_command:
        ended = isinstance(error, EOFError | ConnectionError) or "protocol banner" in cause  # paramiko's text
        detail = "it exited before sshd sent its banner" if ended else cause
        cause = f"ProxyCommand did not connect ({detail})"
        hint = f"run `{server.ssh_command}` to see why"
    elif "protocol banner" in cause or isinstance(error, (EOFError, ConnectionResetError)):
        cause = "the connection was accepted, then closed before sshd sent its banner"
        hint = (
            "check `journalctl -u ssh -u sshd` on the host (MaxStartups, PerSourcePenalties), and `ssh.port`"
        )
    if is_endless_greeting(error):
        cause = "the server sends an endless banner"
    if is_endless_greeting(error) or "protocol version" in cause:
        hint = "the program on that port is not sshd: check `ssh.port`"
    no_sshd = isinstance(error, OSError | EOFError) or "banner" in str(error) or is_endless_greeting(error)
    # `Unanswered` skips the fallback to ssh, which is still worth a try behind a ProxyCommand.
    kind = Unanswered if no_sshd and not server.proxy_command else Unreachable
    return kind(f"{host}: cannot connect to {server}: {cause}", hint)
