"""A host over SSH: commands, streams, held commands and tunnels on one connection.

A command is *ready* once its shell has printed the start mark: the login and sudo have passed, and our script runs.
A `limit` is the seconds after which the host kills a command; with None, the host sets no time limit.
"""

import io
import secrets
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import BinaryIO

from .. import scripts
from ..errors import CommandFailed, ConnectionLost, Failed, LoginFailed, Refused, SudoFailed, TimedOut
from ..local.debug_log import log, log_work
from .connection import Link
from .exchange import Channel, Feed, Late, hang_up, send_input
from .host import Command, HeldCommand, Listener, Result, Tunnel
from .resolver import Resolver
from .running_command import RunningCommand
from .sudo import (
    END_OF_INPUT,
    NOT_ALLOWED,
    Mode,
    SudoPassword,
    line,
    piece,
    script,
    stream_script,
    sudo_error,
)
from .sudo_log import RECORDS_OUTPUT, Recording, read_recording
from .tunnels import SshListener, SshTunnel

GRACE = 3.0
"""Seconds for the host to report that it killed a command that timed out."""
KILLED = 128 + 9
"""The exit code if the remote shell itself was killed, and cannot report the signal."""
RELAY_SECONDS = 30.0
"""A relay exits after this time, even if we were killed."""
FOREVER = 10 * 365 * 86400.0  # seconds until the deadline of a command that may run without end


@dataclass
class SshHost:
    """One node; the `Host` of `remote.host` over SSH. Safe to use from several threads."""

    name: str
    link: Link
    password: SudoPassword = field(default_factory=SudoPassword)
    read_only: bool = False
    sudo: bool = True
    """Whether root needs sudo here; False for a login as root."""
    _resolver: Resolver = field(default_factory=Resolver)
    _mode: Mode | None = None  # whether sudo needs a password (`password`) or not (`free`); None until known
    _recording: Recording | None = None  # what sudo records; None until known

    def run(
        self,
        command: Command,
        stdin: bytes | BinaryIO = b"",
        *,
        check: bool = True,
        sent: Callable[[int], None] | None = None,
    ) -> Result:
        with log_work(self.name, command.log_name) as outcome:
            result = self._run(command, stdin, check, sent)
            outcome.record_exit(result.exit)
            return result

    def _run(
        self, command: Command, stdin: bytes | BinaryIO, check: bool, sent: Callable[[int], None] | None
    ) -> Result:
        began = time.monotonic()
        running = self._begin(command, script(command), command.timeout)
        sender = send_input(running.channel, stdin, sent)
        try:
            running.until(lambda: False)  # read until the command ends
            self._require_input(command, sender)
            return self._finish(running, check, time.monotonic() - began)
        except Late as late:
            raise self._timeout_error(running) from late
        finally:
            hang_up(running.channel)
            sender.end()

    def lines(self, command: Command) -> Iterator[str]:
        with log_work(self.name, command.log_name) as outcome:
            yield from self._lines(command)
            outcome.record_exit(0)

    def _lines(self, command: Command) -> Iterator[str]:
        running = self._begin(command, stream_script(command), limit=None)
        try:
            with suppress(OSError, EOFError):  # the exit code reports the failure
                running.channel.sendall(END_OF_INPUT)
            running.deadline = time.monotonic() + FOREVER
            ended = False
            while not ended:
                ended = not running.until(lambda: running.ready and b"\n" in running.output.stdout)
                yield from running.take_lines(ended)
            self._finish(running, check=True, took=0.0)
        finally:
            hang_up(running.channel)

    def stream(
        self,
        command: Command,
        stdin: BinaryIO | None,
        out: Callable[[bytes], None],
        err: Callable[[bytes], None],
    ) -> int:
        """Pass on both outputs as they arrive; see `Host.stream`.

        The remote command is killed when we exit, or when the host notices a lost connection.
        """
        with log_work(self.name, command.log_name) as outcome:
            code = self._stream(command, stdin, out, err)
            outcome.record_exit(code)
            return code

    def _stream(
        self,
        command: Command,
        stdin: BinaryIO | None,
        out: Callable[[bytes], None],
        err: Callable[[bytes], None],
    ) -> int:
        running = self._begin(command, stream_script(command), limit=None)
        try:
            running.deadline = time.monotonic() + FOREVER
            sender = Feed(running.channel, stdin or io.BytesIO(), piece=piece, last=END_OF_INPUT)
            sender.start()  # not waited for: a terminal's pipe may never end
            ended = False
            while not ended:
                ended = not running.until(
                    lambda: running.ready and bool(running.output.stdout or running.output.stderr)
                )
                if running.ready:
                    running.pass_output(out, err)
            self._require_input(command, sender)
            return self._finish(running, check=False, took=0.0).exit
        finally:
            hang_up(running.channel)

    def hold(self, command: Command, stdin: bytes = b"") -> HeldCommand:
        with log_work(self.name, command.log_name) as outcome:
            held = self._hold(command, stdin)
            outcome.result = "answered, and is held"
            return held

    def _hold(self, command: Command, stdin: bytes) -> HeldCommand:
        running = self._begin(command, script(command), limit=None)
        try:
            with suppress(OSError, EOFError):
                running.channel.sendall(stdin)
            if running.until(lambda: running.ready and b"\n" in running.output.stdout):
                first_line, _, _ = bytes(running.output.stdout).partition(b"\n")
                return SshHeld(first_line.decode("utf-8", "replace"), running.channel, self.link)
            self._finish(running, check=True, took=0.0)
            raise CommandFailed(
                self.name, command.about, 0, "the command exited, but should have kept running"
            )
        except Late as late:
            hang_up(running.channel)
            raise self._timeout_error(running) from late
        except BaseException:
            hang_up(running.channel)
            raise

    def refuse_recorded(self) -> None:
        if (recording := self._read_recording()).records_input:
            raise Refused(f"{self.name}: {recording}", recording.fix)

    def _refuse_recorded_output(self) -> None:
        if (recording := self._read_recording()).records_output:
            raise Refused(f"{self.name}: {RECORDS_OUTPUT}", recording.fix)

    def _read_recording(self) -> Recording:
        if self._recording is None:
            self._recording = read_recording(self) if self.sudo else Recording()
        return self._recording

    def dial(self, address: str, port: int, timeout: float) -> Tunnel:
        with log_work(self.name, f"connect to {address} port {port}"):
            return SshTunnel(self.link.dial(self._resolver.target(self, address), port, timeout), self.name)

    def relay(self, address: str, port: int) -> Tunnel:
        """Have this host's bash carry a TCP connection; see `Host.relay`.

        It starts like any command, so it works in any login shell, and what that shell prints is dropped.
        """
        where = (address, str(port))
        about = f"connect to {address} port {port}"
        command = Command(scripts.load("ssh/relay"), where, about, root=False, writes=False)
        with log_work(self.name, f"relay to {address} port {port}"):
            running = self._begin(command, script(command), RELAY_SECONDS)
            self._read_until(running, lambda: running.ready)
        return SshTunnel(running.channel, self.name)

    def listen_back(self, address: str = "127.0.0.1") -> Listener:
        with log_work(self.name, f"listen on {address}"):
            return SshListener(self.link, address)

    def close(self) -> None:
        """Close the connection; what still runs on the host ends with it or by its own limit."""
        self.link.close()

    def _begin(self, command: Command, script_text: bytes, limit: float | None) -> RunningCommand:
        """Start a command, as root if it needs that. The first such command finds out whether sudo needs a password."""
        if self.read_only and command.writes:
            raise Refused(
                f"{self.name}: {command.about or command.script}: not allowed on a read-only connection",
                "this is a bug in etcdctl-remote: a dry run tried to write",
            )
        if not command.root or not self.sudo:
            return self._start(command, script_text, "plain", limit)
        if command.secret:
            self.refuse_recorded()
        if command.prints_secret:
            self._refuse_recorded_output()
        if self._mode == "free":
            return self._start(command, script_text, "free", limit)
        if self._mode == "password":
            return self._start_with_password(command, script_text, limit)
        running = self._start_without_password(command, script_text, limit)
        return running or self._start_with_password(command, script_text, limit)

    def _start(self, command: Command, script_text: bytes, mode: Mode, limit: float | None) -> RunningCommand:
        nonce = secrets.token_hex(8)
        deadline = time.monotonic() + command.timeout + GRACE
        command_line = line(mode, nonce, len(script_text), limit, detects_log=command.detects_log)
        running = RunningCommand(self.name, command, self.link.shell(command_line), nonce, deadline)
        if mode != "password":  # sudo would read the script as the password, so it is sent later
            with suppress(OSError, EOFError):  # the exit code reports the failure
                running.channel.sendall(script_text)
        return running

    def _start_without_password(
        self, command: Command, script_text: bytes, limit: float | None
    ) -> RunningCommand | None:
        """Start by `sudo -n`, which either works or runs nothing at all. None if it ran nothing: try with a password."""
        running = self._start(command, script_text, "free", limit)
        if self._read_until(running, lambda: running.ready):
            self._mode = "free"
            log(self.name, "sudo needs no password")
            return running
        hang_up(running.channel)
        status = self._read_exit_code(running)
        if status == 127:  # the shell did not find a command
            raise sudo_error(
                self.name, self.link.server.user, running.output_tail, missing=not self._has_sudo()
            )
        return None

    def _has_sudo(self) -> bool:
        """Whether sudo is installed. Exit code 127 may also come from the command that it was to run."""
        command = Command(scripts.load("ssh/has_sudo"), about="look for sudo", root=False, writes=False)
        return self.run(command, check=False).exit == 0

    def _start_with_password(
        self, command: Command, script_text: bytes, limit: float | None
    ) -> RunningCommand:
        """Start by `sudo --stdin`: the password goes out only after our own prompt was seen."""
        running = self._start(command, script_text, "password", limit)
        try:
            self._read_until(running, lambda: running.ready or running.password_prompts > 0)
            if running.password_prompts and not running.ready:
                self._type_password(running)
            if not running.ready:
                self._read_exit_code(running)
                raise sudo_error(self.name, self.link.server.user, running.output_tail, missing=False)
        except BaseException:
            hang_up(running.channel)
            raise
        self._mode = "password"
        with suppress(OSError, EOFError):
            running.channel.sendall(script_text)
        return running

    def _type_password(self, running: RunningCommand) -> None:
        if self.password.accepted:
            self._try_password(running)
            return
        with self.password.trial:  # one host at a time, until one has accepted the password
            self._try_password(running)

    def _try_password(self, running: RunningCommand) -> None:
        """Type the password once. A second prompt means that it was wrong; otherwise sudo says why it refuses."""
        try:
            secret = self.password.get()
        except LoginFailed as problem:
            raise SudoFailed(f"{self.name}: {problem.message}", problem.hint) from problem
        running.deadline = time.monotonic() + running.command.timeout + GRACE
        with suppress(OSError, EOFError):
            running.channel.sendall(secret.reveal + b"\n")
        self._read_until(running, lambda: running.ready or running.password_prompts > 1)
        if running.ready:
            self.password.accept()
            log(self.name, "sudo accepted the password")
            return
        user = self.link.server.user
        if running.password_prompts > 1:
            raise self.password.reject(self.name, f"sudo rejected the password of {user}")
        self._read_exit_code(running)
        if NOT_ALLOWED.search(running.output_tail):
            raise sudo_error(self.name, user, running.output_tail, missing=False)
        raise self.password.reject(
            self.name, f"sudo did not accept the password of {user} ({running.output_tail})"
        )

    def _read_until(self, running: RunningCommand, condition: Callable[[], bool]) -> bool:
        try:
            return running.until(condition)
        except BaseException as error:
            hang_up(running.channel)
            if isinstance(error, Late):
                raise self._timeout_error(running) from error
            raise

    def _require_input(self, command: Command, sender: Feed) -> None:
        """Fail if the local input could not be read. In that case we closed the channel, and the connection still works."""
        if sender.error:
            raise Failed(f"{self.name}: {command.about}: cannot read the data to send: {sender.error}")

    def _finish(self, running: RunningCommand, check: bool, took: float) -> Result:
        """Turn a finished command into a result, or raise its error. `took` is its seconds, or 0 if it had no `limit`."""
        status = self._read_exit_code(running)
        if not running.ready:
            raise LoginFailed(
                f"{self.name}: {self.link.server.user} can log in, but cannot run commands: "
                f"exit {status}: {running.output_tail}",
                "check the user's login shell, and ForceCommand in sshd_config",
            )
        if status in (124, KILLED) and took >= running.command.timeout:  # 124: ended by `timeout`
            raise self._timeout_error(running)
        result = Result(status, bytes(running.output.stdout), running.stderr)
        if check and status:
            raise CommandFailed(self.name, running.command.about or "a command", status, running.output_tail)
        return result

    def _read_exit_code(self, running: RunningCommand) -> int:
        """The exit code; ConnectionLost if the connection ended before the command did."""
        status = running.channel.recv_exit_status() if running.channel.status_event.is_set() else -1
        if status == -1:  # the host has sent no exit code
            self._require_connection(running)
            return KILLED
        return status

    def _require_connection(self, running: RunningCommand) -> None:
        """Raise ConnectionLost if the link broke. If only the process was killed, the host still sends an EOF."""
        if not self.link.alive or not running.channel.eof_received:
            raise self._lost_error(running)

    def _lost_error(self, running: RunningCommand) -> ConnectionLost:
        problem = self.link.give_up()
        return ConnectionLost(
            f"{problem.message}, during: {running.command.about or 'a command'}", problem.hint
        )

    def _timeout_error(self, running: RunningCommand) -> TimedOut:
        stderr = running.stderr.decode("utf-8", "replace").strip()
        return TimedOut(
            f"{self.name}: {running.command.about or 'a command'}: timed out after {running.command.timeout:g} s"
            + (f": {stderr[-500:]}" if stderr else ""),
            "check the host with `uptime` and `dmesg`, then run the task again",
            rerun=True,
        )


@dataclass
class SshHeld:
    """A command that keeps running; see `HeldCommand`."""

    first_line: str
    channel: Channel
    link: Link
    stderr: str = ""
    """What the command has written to standard error so far."""
    sending: threading.Lock = field(default_factory=threading.Lock)
    """Keeps a heartbeat out of a longer line."""

    def why_ended(self) -> str:
        if not self.link.alive:
            return f"the SSH connection was lost: {self.link.ending or 'it was closed'}"
        if self.channel.status_event.is_set():
            if self.channel.recv_stderr_ready():
                self.stderr += self.channel.recv_stderr(500).decode("utf-8", "replace")
            detail = f": {self.stderr.strip()}" if self.stderr else ""
            return f"the process that held it exited with {self.channel.recv_exit_status()}{detail}"
        return "its session was closed" if self.channel.closed else ""

    def beat(self) -> None:
        self._send("")

    def _send(self, line: str) -> None:
        with self.sending, suppress(Exception):  # `why_ended` reports why the command is gone
            self.channel.sendall(f"{line}\n".encode())

    def close_with(self, line: str, patience: float) -> str:
        self._send(line)
        has_exited = self.link.alive and self.channel.status_event.wait(patience)
        has_succeeded = has_exited and self.channel.recv_exit_status() == 0
        failure = "" if has_succeeded else self.why_ended() or f"no answer after {patience:g} s"
        self.close(0)
        return failure

    def close(self, patience: float = 2.0) -> None:
        """End the command by closing its input; see `HeldCommand.close`."""
        log(self.link.host, "closing a held script")
        with suppress(OSError, EOFError):
            self.channel.shutdown_write()
        if self.link.alive:
            self.channel.status_event.wait(patience)
        hang_up(self.channel)
