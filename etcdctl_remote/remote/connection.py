"""An open SSH connection: commands, files and tunnels over it, and a watchdog that notices a silent peer."""

import errno
import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import paramiko

from ..errors import ConnectionLost, Failed, Unreachable
from ..local.background import start_thread
from .exchange import Channel
from .spare_shells import SpareShells
from .ssh_config import Server
from .sudo import waiting_line
from .transport import CloseSafeTransport, SharedTransport
from .wire import CountingSocket, Timeouts

if TYPE_CHECKING:
    from .sftp import Sftp

logging.getLogger("paramiko").addHandler(logging.NullHandler())

PROHIBITED = 1  # the code of a channel that is refused as "administratively prohibited" (RFC 4254)
SESSION_WAIT = 30.0
"""Seconds to wait while a server is at its limit of open sessions (MaxSessions)."""
PROHIBITED_WAIT = 2.0
"""Seconds to retry a "prohibited" session. Old servers answer that at their limit, which our waiting shells may reach."""
NO_REASON = "Unable to open channel."
"""paramiko's message for a refused channel when another thread has taken the real reason: a transport keeps only one
(`Transport.get_exception`). A retry gets its own reason."""
NOT_SENT = ("open failed", "Permission denied")
"""What a server says if its own `connect` failed before any packet left: OpenSSH for any cause, other servers for EACCES."""
LOOPBACK = "127.0.0.1"
MAX_UNREAD_BYTES = 64 << 20
"""The limit for unread bytes on all our channels. The protocol allows 2 MiB for each."""


@dataclass
class Link:
    """One open SSH connection. A thread runs `watch`, which closes the connection if the peer stops responding."""

    host: str
    server: Server
    patience: Timeouts
    transport: CloseSafeTransport
    counting_socket: CountingSocket
    client: object = None
    """A reference that must stay alive: paramiko closes a transport whose client is gone."""
    lost: str = ""
    """Why we gave the connection up; empty until then."""
    forwards: dict[int, Callable[[paramiko.Channel], None]] = field(default_factory=dict)  # see `listen`
    _over: threading.Event = field(default_factory=threading.Event)  # set by `close`; it ends `watch`
    _request_lock: threading.Lock = field(default_factory=threading.Lock)

    def __post_init__(self) -> None:
        self.spares = SpareShells(self._start_spare_shell)

    @property
    def alive(self) -> bool:
        """Whether the connection works. The socket is asked too: paramiko marks a transport only after calls have failed."""
        return not self.lost and not self.counting_socket.ended and self.transport.is_active()

    @property
    def by_ssh(self) -> bool:
        """Whether the operator's own ssh made the connection, and shares it with us. It passes on only some requests."""
        return isinstance(self.transport, SharedTransport)

    @property
    def ending(self) -> str:
        """Say why the connection ended; empty if we do not know."""
        error = getattr(self.transport, "saved_exception", None)
        if self.lost or error is None or self.alive:
            return self.lost
        return "the host closed it" if isinstance(error, EOFError) else f"{type(error).__name__}: {error}"

    def watch(self) -> None:
        """Close the transport once the peer stops responding. That unblocks whatever waits on it.

        paramiko's own keepalive never checks for an answer. Silence is added up tick by tick,
        so that time in which this computer slept does not count against the peer.
        """
        tick = min(1.0, self.patience.ask_after / 3)
        silent_seconds = 0.0
        bytes_received = self.counting_socket.received_bytes
        keepalive_thread: threading.Thread | None = None
        while not self._over.wait(tick) and self.transport.is_active():
            has_received = self.counting_socket.received_bytes != bytes_received
            silent_seconds = 0.0 if has_received else silent_seconds + tick
            bytes_received = self.counting_socket.received_bytes
            is_asking = keepalive_thread is not None and keepalive_thread.is_alive()
            if silent_seconds >= self.patience.lost_after:
                self.give_up(f"no response for {self.patience.lost_after:g} s")
            elif self.unread > MAX_UNREAD_BYTES:
                self.give_up("the host sent more data than was requested")
            elif silent_seconds >= self.patience.ask_after and not is_asking:
                keepalive_thread = start_thread(f"ssh-ask-{self.host}", self.ask)

    @property
    def unread(self) -> int:
        """Count the received bytes that are still unread. A server that ignores flow control could fill our memory."""
        channels = self.transport._channels.values()  # type: ignore[attr-defined]
        return sum(len(channel.in_buffer) + len(channel.in_stderr_buffer) for channel in channels)

    def ask(self) -> None:
        """Send a request that every server must answer, if only with a refusal.

        The operator's ssh forwards no global requests, so a session is opened and closed through it instead.
        """
        with suppress(OSError, EOFError, paramiko.SSHException):
            if self.by_ssh:
                self.transport.open_session(timeout=self.patience.connect).close()
            else:
                self.global_request("keepalive@openssh.com")

    def global_request(self, kind: str, data: tuple[Any, ...] | None = None) -> paramiko.Message | None:
        """Send a global request and wait for its answer. Only one is sent at a time, because answers carry no number."""
        with self._request_lock:
            return self.transport.global_request(kind, data, wait=True)

    def session(self, line: str) -> paramiko.Channel:
        """Start a command line in the login shell."""
        channel = self._open_session()
        try:
            channel.exec_command(line)
        except (OSError, EOFError, paramiko.SSHException) as error:
            self.require_alive()
            raise Unreachable(
                f"{self.host}: {self.server} refuses to start a command",
                "check `journalctl -u ssh -u sshd` on the host",
            ) from error
        return channel

    def shell(self, line: str) -> Channel:
        """Start a command line like `session`, if possible in a shell that is already waiting."""
        channel = self.spares.take()
        if channel is None:
            return self.session(line)
        with suppress(OSError, EOFError):  # the exit code reports the failure
            channel.sendall(f"{line}\n".encode())
        return channel

    def _start_spare_shell(self) -> paramiko.Channel | None:
        """Start a shell that waits for a command. None if that fails: the command then opens a session, and reports why."""
        with suppress(OSError, EOFError, paramiko.SSHException):
            channel = self.transport.open_session(timeout=self.patience.connect)
            channel.exec_command(waiting_line())
            return channel
        return None

    def _open_session(self) -> paramiko.Channel:
        """Open a session in which nothing runs yet.

        A server allows about ten sessions on a connection, and may still count one that we have
        just closed. So a refusal is retried for a while.
        """
        began = time.monotonic()
        # The watchdog decides when a silent host is lost, so this timeout is longer than the watchdog's.
        timeout = self.patience.connect + self.patience.lost_after
        while True:
            try:
                return self.transport.open_session(timeout=timeout)
            except paramiko.ChannelException as error:
                longest_wait = PROHIBITED_WAIT if error.code == PROHIBITED else SESSION_WAIT
                if time.monotonic() - began > longest_wait:
                    raise Unreachable(
                        f"{self.host}: {self.server} refuses to open another session: {error.text}",
                        "check MaxSessions in its sshd_config",
                    ) from error
            except (OSError, EOFError, paramiko.SSHException) as error:
                was_only_refused = str(error) == NO_REASON and self.alive
                if not was_only_refused or time.monotonic() - began > SESSION_WAIT:
                    raise self.give_up(str(error)) from error
            self.spares.give_up()  # the waiting shells count against the server's limit
            pause(0.05)

    @contextmanager
    def sftp(self) -> Iterator[Sftp]:
        """Open an SFTP session. An OSError comes from the server; ConnectionLost means that the link ended."""
        from .sftp import Sftp  # noqa: PLC0415 (only a backup location needs it, and `health` loads this module)

        channel = self._open_session()
        try:
            channel.invoke_subsystem("sftp")
            client = paramiko.SFTPClient(channel)
        except (OSError, EOFError, paramiko.SSHException) as error:
            self.require_alive()
            raise Failed(
                f"{self.host}: {self.server} does not support SFTP",
                "check `Subsystem sftp` in its sshd_config",
            ) from error
        try:
            yield Sftp(client, "OpenSSH" in self.transport.remote_version, self.host)
        except (OSError, EOFError, paramiko.SSHException) as error:
            if isinstance(error, OSError) and self.alive and not channel.closed:  # the server's own error
                raise
            raise self.give_up(str(error)) from error
        finally:
            with suppress(OSError, EOFError):
                client.close()

    def dial(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        """Connect from the host to an address; OSError if that fails, ConnectionLost if the link does.

        PermissionError says nothing about the port: sshd forbids forwarding, or a policy forbids it to connect.
        """
        try:
            return self._dial_until_answered(address, port, timeout)
        except paramiko.ChannelException as error:
            where = f"to {address} port {port}"
            if error.code == PROHIBITED:
                raise PermissionError(
                    errno.EPERM, f"{where}: sshd forbids forwarding (AllowTcpForwarding or PermitOpen)"
                ) from error
            if error.text in NOT_SENT and (address == LOOPBACK or self._is_denied(port, timeout)):
                raise PermissionError(
                    errno.EACCES, f"{where}: sshd may not connect (SELinux, or another policy of the host)"
                ) from error
            raise ConnectionRefusedError(errno.ECONNREFUSED, f"{where}: {error.text}") from error

    def _is_denied(self, port: int, timeout: float) -> bool:
        """Whether a policy blocks sshd. A missing route gives the same error, so try loopback, which always has a route."""
        try:
            self._dial_until_answered(LOOPBACK, port, timeout).close()
        except paramiko.ChannelException as error:
            return error.text in NOT_SENT
        except OSError, EOFError:
            return False
        return False

    def _dial_until_answered(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        """Retry while paramiko has lost the reason of a refusal (`NO_REASON`), which `_dial` raises as a TimeoutError."""
        end = time.monotonic() + timeout
        while True:
            try:
                return self._dial(address, port, timeout)
            except TimeoutError as error:
                if NO_REASON not in str(error) or time.monotonic() > end:
                    raise
            pause(0.05)

    def _dial(self, address: str, port: int, timeout: float) -> paramiko.Channel:
        try:
            return self.transport.open_channel(
                "direct-tcpip", (address, port), ("127.0.0.1", 0), timeout=timeout
            )
        except paramiko.ChannelException:
            raise
        except (OSError, EOFError, paramiko.SSHException) as error:
            self.require_alive()
            raise TimeoutError(errno.ETIMEDOUT, f"to {address} port {port}: {error}") from error

    def listen(self, address: str, handler: Callable[[paramiko.Channel], None]) -> int:
        """Have the host listen for us, and return the port that it chose. `handler` gets each connection to that port."""
        if self.by_ssh:
            raise PermissionError(errno.EPERM, f"{self.host}: ssh does not report which port the host chose")
        try:
            answer = self.global_request("tcpip-forward", (address, 0))  # port 0: any free one
        except (OSError, EOFError, paramiko.SSHException) as error:
            raise self.give_up(str(error)) from error
        if answer is None:
            self.require_alive()
            raise PermissionError(
                errno.EPERM, f"{self.host}: sshd forbids remote forwarding (AllowTcpForwarding)"
            )
        port = int(answer.get_int())
        self.forwards[port] = handler
        self.transport.accept_forwarded(self._accept_forwarded)
        return port

    def _accept_forwarded(self, channel: paramiko.Channel, port: int) -> None:
        handler = self.forwards.get(port)
        if handler is None:
            channel.close()
        else:
            handler(channel)

    def unlisten(self, address: str, port: int) -> None:
        """Stop listening; harmless on a dead link."""
        self.forwards.pop(port, None)
        with suppress(OSError, EOFError, paramiko.SSHException):
            if self.alive:
                self.global_request("cancel-tcpip-forward", (address, port))

    def require_alive(self) -> None:
        if not self.alive:
            raise self.give_up()

    def give_up(self, reason: str = "") -> ConnectionLost:
        """Close the connection, and return the error to report. Every later call fails too, with the first reason."""
        self.lost = self.ending or reason.strip(" .") or "the connection was closed"
        self.close()
        return ConnectionLost(
            f"{self.host}: lost the SSH connection to {self.server}: {self.lost}",
            "check that the host and the network are up, then run the task again to continue",
            rerun=True,
        )

    def close(self) -> None:
        """Close everything; safe to call twice and from any thread."""
        self._over.set()
        with suppress(Exception):  # an error while closing loses nothing
            self.transport.close()
        with suppress(Exception):
            self.counting_socket.close()


def pause(seconds: float) -> None:
    threading.Event().wait(seconds)
