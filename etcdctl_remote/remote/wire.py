"""The bytes below SSH: how a server is dialled, how long we wait, how we know that it lives."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from ..errors import Unreachable
from .ssh_config import Endpoint


@dataclass(frozen=True)
class Timeouts:
    """How long we wait, in seconds."""

    connect: float = 10.0
    """For the TCP connection, the banner, the key exchange and the login, each."""
    ask_after: float = 3.0
    """Silence after which the peer is asked whether it lives."""
    lost_after: float = 15.0
    """Silence after which it counts as lost, whatever it was doing: an overloaded host, or a virtual machine that
    moves, may say nothing for ten. Half of what frees our lock (`lock.SILENCE`)."""


class Unanswered(Unreachable):
    """Nobody there speaks SSH with us: nor would he with another program."""


class Endless(Exception):
    """The server's first line never ends."""


def endless(error: BaseException) -> bool:
    """Whether that is why a connection failed; paramiko wraps what is raised while it reads the greeting."""
    return isinstance(error.__context__, Endless)


class CountingSocket:
    """A socket that counts what arrives: any byte shows that the peer lives."""

    def __init__(self, sock: Any) -> None:
        self.sock, self.seen = sock, 0
        self.ended = False
        """Whether the peer has closed its side."""
        self.settimeout, self.send, self.close = sock.settimeout, sock.send, sock.close

    def recv(self, size: int) -> bytes:
        data: bytes = self.sock.recv(size)
        self.seen += len(data)
        self.ended = not data
        return data

    def getpeername(self) -> Any:
        return self.sock.getpeername()

    @property
    def _closed(self) -> bool:
        """paramiko's stop_thread looks at this attribute of a real socket."""
        return bool(getattr(self.sock, "_closed", getattr(self.sock, "closed", False)))


class SocketWithCleanup(socket.socket):
    """A socket with something that ends when it is closed."""

    ending: Callable[[], object] | None = None

    def close(self) -> None:
        """Close it; what is tied to it ends once."""
        ending, self.ending = self.ending, None
        super().close()
        if ending:
            ending()


def dial(server: Endpoint, patience: Timeouts) -> socket.socket:
    """A connected byte stream to the server: direct, or by ProxyCommand."""
    if server.proxy_command:
        return proxied(server)
    source = (server.source, 0) if server.source else None
    dialled = socket.create_connection((server.host, server.port), patience.connect, source)
    dialled.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return dialled


def proxied(server: Endpoint) -> socket.socket:
    """Run ProxyCommand in the user's shell, with a socket for input and output, and hang up on it, as OpenSSH does."""
    words = [os.environ.get("SHELL") or "/bin/sh", "-c", f"exec {server.proxy_command}"]
    pair, theirs = socket.socketpair()
    ours = SocketWithCleanup(fileno=pair.detach())
    with theirs:
        proxy = subprocess.Popen(words, stdin=theirs.fileno(), stdout=theirs.fileno())  # noqa: S603
    ours.ending = partial(proxy.send_signal, signal.SIGHUP)
    return ours


def mute(server: Endpoint, host: str, patience: Timeouts, *, greeted: bool) -> Unreachable:
    """Say that somebody accepts the connection, and how far it came."""
    seen = "sshd greets, then says nothing" if greeted else "TCP is accepted, and then nothing is said"
    kind = Unreachable if server.proxy_command and not greeted else Unanswered  # a proxy may be slow
    return kind(
        f"{host}: cannot connect to {server}: {seen} for {patience.connect:g} s",
        "the host is frozen or overloaded (look at its console), or no sshd listens on that port (`ssh.port`); "
        "`ssh.timeout` gives it longer",
    )


def not_connected(error: Exception, server: Endpoint, host: str) -> Unreachable:
    """Say what was tried and seen, and what usually helps."""
    hints = {
        ConnectionRefusedError: "nothing listens there: see that sshd runs, and `ssh.port`",
        TimeoutError: "the host is down, or a firewall drops packets; `ssh.timeout` gives it longer",
        socket.gaierror: "the name does not resolve: mend the address or `host` in the inventory",
        PermissionError: "the jump host does not forward: see AllowTcpForwarding there",
    }
    hint = next((text for kind, text in hints.items() if isinstance(error, kind)), "see that the host is up")
    said = (error.strerror if isinstance(error, OSError) else None) or str(error) or type(error).__name__
    if server.proxy_command:
        ended = isinstance(error, EOFError | ConnectionError) or "protocol banner" in said
        said = f"ProxyCommand gave no connection ({'it ended before sshd greets' if ended else said})"
        hint = f"see what it says: `{server.by_hand}`"
    elif "protocol banner" in said or isinstance(error, (EOFError, ConnectionResetError)):
        said = "TCP is accepted, and then closed before sshd greets"
        hint = "see `journalctl -u ssh -u sshd` there (MaxStartups, PerSourcePenalties), and `ssh.port`"
    if endless(error):
        said = "it greets without an end"
    if endless(error) or "protocol version" in said:
        hint = "what listens there is no sshd: see `ssh.port`"
    silent = isinstance(error, OSError | EOFError) or "banner" in str(error) or endless(error)
    kind = Unanswered if silent and not server.proxy_command else Unreachable
    return kind(f"{host}: cannot connect to {server}: {said}", hint)
