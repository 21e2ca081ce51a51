"""The interface of a host for the layers above: run a command, stream one, open a tunnel.

`remote.ssh_host` implements this over SSH; tests implement it with fakes.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import BinaryIO, Protocol

from ..scripts import Script, join, name_of


@dataclass(frozen=True)
class Command:
    """A script of the folder `scripts`, with its arguments. Callers never quote them.

    `script` runs as `sh -c script sh args…` with a C locale and a fixed PATH; values are
    passed as arguments ($1 …), never pasted into the script.
    """

    script: Script
    args: tuple[str, ...] = ()
    about: str = ""
    """What the command does, for errors and progress: "start etcd.service"."""
    root: bool = True
    writes: bool = True
    """False only for pure reads. A read-only connection refuses every other command."""
    timeout: float = 60.0
    """Seconds for the whole command, connection trouble included."""
    secret: bool = False
    """Whether the command is given keys or passwords. It is then refused where sudo would record them."""
    prints_secret: bool = False
    """Whether its output may hold keys or passwords. It is then refused where sudo would record that."""
    detects_log: bool = False
    """Whether the script is told what its input and output were before sudo, to see if sudo records them (`sudo_log`)."""

    @property
    def log_name(self) -> str:
        """What the debug log calls the command. It cannot use `about`, which may quote an argument."""
        return f"script {name_of(self.script)}"

    def after(self, first: Script, *args: str) -> Command:
        """Return a command that runs `first` before this script. `first` must `shift` its own `args` away."""
        return replace(self, script=join(first, self.script), args=(*args, *self.args))


@dataclass(frozen=True)
class Result:
    """How a remote command ended. A process killed by signal N has exit 128+N."""

    exit: int
    stdout: bytes
    stderr: bytes

    @property
    def text(self) -> str:
        """Standard output as text, undecodable bytes replaced."""
        return self.stdout.decode("utf-8", "replace")


class HeldCommand(Protocol):
    """A command that runs until we close it or the connection ends, such as the holder of a lock."""

    first_line: str  # of its output

    def why_ended(self) -> str:
        """Say why the command has ended, as far as we know; empty while it runs."""
        ...

    def beat(self) -> None:
        """Send the command an empty line as a heartbeat. Harmless if it has ended."""
        ...

    def close(self, patience: float = 2.0) -> None:
        """Stop the command, and wait at most `patience` seconds until it is gone. Its lock is then free."""
        ...

    def close_with(self, line: str, patience: float) -> str:
        """Send a last line, and close. Say why the command has not succeeded in that time; empty if it has."""
        ...


class Tunnel(Protocol):
    """A byte stream to an address as the host sees it (an SSH channel). Its `str` is the host's name."""

    def send(self, data: bytes) -> None: ...
    def recv(self, size: int) -> bytes: ...
    def settimeout(self, seconds: float) -> None: ...
    def close(self) -> None: ...


class Listener(Protocol):
    """A port on the host's side whose connections come here (an SSH remote forward)."""

    port: int

    def accept(self, timeout: float) -> Tunnel:
        """The next connection; TimeoutError if none comes in `timeout` seconds, ConnectionLost if none can."""
        ...

    def close(self) -> None: ...


class Host(Protocol):
    """One reachable node."""

    name: str

    def run(
        self,
        command: Command,
        stdin: bytes | BinaryIO = b"",
        *,
        check: bool = True,
        sent: Callable[[int], None] | None = None,
    ) -> Result:
        """Run to the end.

        `stdin` is streamed (an open file is read in pieces, so memory stays flat); `sent` is
        called with the number of bytes after each piece. Raises CommandFailed on a non-zero
        exit if `check`, TimedOut, ConnectionLost, LoginFailed (sudo), Refused (read-only, or sudo would log a secret).
        """
        ...

    def lines(self, command: Command) -> Iterator[str]:
        """Run and yield lines of standard output as they come, until it ends or is closed."""
        ...

    def stream(
        self,
        command: Command,
        stdin: BinaryIO | None,
        out: Callable[[bytes], None],
        err: Callable[[bytes], None],
    ) -> int:
        """Run without a deadline, pass on both outputs as they arrive, and return the exit code."""
        ...

    def hold(self, command: Command, stdin: bytes = b"") -> HeldCommand:
        """Start a command, wait for its first line of output, and keep the command running until it is closed."""
        ...

    def refuse_recorded(self) -> None:
        """Raise Refused if sudo would record a secret, as `run` does before it sends one. Asks the host once."""
        ...

    def dial(self, address: str, port: int, timeout: float) -> Tunnel:
        """Open a TCP connection *from* this host; OSError if it is refused or times out."""
        ...

    def relay(self, address: str, port: int) -> Tunnel:
        """Open a TCP connection through the host's bash, for when its sshd forbids `dial`.

        We must be the side that sends first. If the connection fails, the tunnel ends before its first byte.
        """
        ...

    def listen_back(self, address: str = "127.0.0.1") -> Listener:
        """Listen on a free port *of this host*; OSError if its sshd forbids forwarding."""
        ...


def dial_or_relay(
    host: Host, address: str, port: int, timeout: float, *, may_relay: bool = True
) -> tuple[Tunnel, bool]:
    """Connect through the host's sshd, or through its bash if sshd does not forward. The flag is True for bash."""
    try:
        return host.dial(address, port, timeout), False
    except PermissionError:
        if not may_relay:
            raise
        return host.relay(address, port), True
