"""Move bytes through an SSH channel. Both outputs are read while the input is being sent.

Bytes stay bytes; nothing is decoded here. Memory stays flat for any input size.
"""

import io
import math
import select
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import BinaryIO, Protocol, cast

from ..local.background import start_thread

MAX_OUTPUT_BYTES = 16 << 20
"""The most bytes kept of each output. No real answer is that long, and a compromised host may never stop sending."""
PIECE = 1 << 18
"""Bytes given to the channel at a time: measured as fast as 1 MiB, and progress is smoother."""
MAX_READ_BYTES = 1 << 20
"""The most bytes read at once from a command that never pauses, so that the consumer gets its turn."""
INLINE = 1 << 18
"""Input up to this size is sent without a thread: it fits in the channel's window (2 MiB)."""
TICK = 0.25
"""Seconds between checks for deadlines, and for processes that exited without closing their output."""
SENDER_EXIT_SECONDS = 2.0
"""Seconds to wait for the sending thread once the channel is closed; it ends by itself."""
LINGER = 1.0
"""Seconds to go on reading after the process has ended, if a child that it left behind keeps its output open."""


class Closable(Protocol):
    """Any SSH channel."""

    def close(self) -> None: ...


class Channel(Protocol):
    """What we use of an SSH session channel."""

    @property
    def closed(self) -> bool: ...
    @property
    def eof_received(self) -> int: ...
    @property
    def status_event(self) -> threading.Event: ...

    def fileno(self) -> int: ...
    def recv(self, nbytes: int) -> bytes: ...
    def recv_ready(self) -> bool: ...
    def recv_stderr(self, nbytes: int) -> bytes: ...
    def recv_stderr_ready(self) -> bool: ...
    def sendall(self, s: bytes) -> None: ...
    def settimeout(self, timeout: float | None) -> None: ...
    def shutdown_write(self) -> None: ...
    def exit_status_ready(self) -> bool: ...
    def recv_exit_status(self) -> int: ...
    def close(self) -> None: ...


@dataclass
class ErrorTail:
    """The end of a command's standard error, which shows why it failed."""

    data: bytearray = field(default_factory=bytearray)

    def take(self, data: bytes) -> None:
        """Append new data, and keep only the last `INLINE` bytes."""
        self.data += data
        del self.data[:-INLINE]

    def __str__(self) -> str:
        return self.data.decode("utf-8", "replace").strip()


@dataclass
class CapturedOutput:
    stdout: bytearray = field(default_factory=bytearray)
    stderr: bytearray = field(default_factory=bytearray)


class Late(Exception):
    """The deadline passed."""


class Endless(Exception):
    """The output is longer than any real answer."""


def pump(channel: Channel, output: CapturedOutput, until: Callable[[], bool], deadline: float) -> bool:
    """Read both outputs until `until()` or the end of the channel; return whether the channel ended.

    Raises Late at the deadline (a `time.monotonic()` value), Endless once an output exceeds `MAX_OUTPUT_BYTES`.
    """
    poll = select.poll()
    poll.register(channel.fileno(), select.POLLIN)
    ended_at: float | None = None  # since when the process has been gone, without new output
    while True:
        if drain(channel, output, MAX_READ_BYTES):
            ended_at = None
        if max(len(output.stdout), len(output.stderr)) > MAX_OUTPUT_BYTES:
            raise Endless
        if until():
            return False
        if channel.closed:
            drain(channel, output)
            return True
        now = time.monotonic()
        if channel.exit_status_ready():
            ended_at = ended_at or now
            if channel.eof_received or now - ended_at > LINGER:
                drain(channel, output)
                return True
        if now > deadline:
            raise Late
        if channel.eof_received:  # only the exit code is missing; `poll` would return at once
            channel.status_event.wait(min(TICK, deadline - now))
        else:
            poll.poll(max(1.0, 1000 * min(TICK, deadline - now)))


def hang_up(channel: Closable) -> None:
    """Close a channel, and the pipe behind its `fileno()`, by which paramiko signals new data to `pump`.

    paramiko's own thread may be writing into that pipe for data that has just arrived, and would treat the error as the
    end of the whole connection. So the pipe is first marked as closed, under the locks that this thread writes under.
    """
    if pipe := getattr(channel, "_pipe", None):
        with channel.in_buffer._lock, channel.in_stderr_buffer._lock:  # type: ignore[attr-defined]
            pipe._closed = True
    with suppress(OSError, EOFError):  # the connection has ended, and paramiko has not noticed yet
        channel.close()


def drain(channel: Channel, output: CapturedOutput, max_bytes: float = math.inf) -> bool:
    """Read what has arrived, up to about `max_bytes`. Return whether there was anything."""
    before = len(output.stdout) + len(output.stderr)
    stdout_limit = before + max_bytes
    while len(output.stdout) < stdout_limit and channel.recv_ready():
        output.stdout += channel.recv(PIECE)
    stderr_limit = len(output.stderr) + max_bytes
    while len(output.stderr) < stderr_limit and channel.recv_stderr_ready():
        output.stderr += channel.recv_stderr(PIECE)
    return len(output.stdout) + len(output.stderr) > before


@dataclass
class Feed:
    """Input on its way to a command; `error` is set if the local `stream` could not be read."""

    channel: Channel
    stream: BinaryIO
    sent: Callable[[int], None] | None = None
    error: OSError | None = None
    thread: threading.Thread | None = None
    piece: Callable[[bytes], bytes] = bytes
    """Encodes a piece for sending; by default it stays as it is."""
    last: bytes = b""
    """The marker for the end of the input. Without one, the channel's input is closed instead."""

    def start(self) -> None:
        """Send from a thread of its own, so that outputs are read meanwhile."""
        self.thread = start_thread("ssh-stdin", self.run)

    def end(self) -> None:
        """Stop using the input, so that its owner may close it. The channel is closed already."""
        if self.thread:
            self.thread.join(SENDER_EXIT_SECONDS)

    def run(self) -> None:
        """Send piece by piece, then close the input.

        A command that stops reading early reports why in its exit code, so a closed channel
        is not an error here.
        """
        while data := self.read():
            try:
                # paramiko slices off what it has sent. That would copy the rest of plain bytes for each packet.
                self.channel.sendall(cast(bytes, memoryview(self.piece(data))))
            except OSError, EOFError:
                return
            if self.sent:
                self.sent(len(data))
        if self.error is None:
            with suppress(OSError, EOFError):
                if self.last:
                    self.channel.sendall(self.last)
                else:
                    self.channel.shutdown_write()

    def read(self) -> bytes:
        """Read one piece. If that fails, stop the command too: it must not act on half an input."""
        try:
            return self.stream.read(PIECE)
        except OSError as error:
            self.error = error
            hang_up(self.channel)
            return b""


def send_input(channel: Channel, stdin: bytes | BinaryIO, sent: Callable[[int], None] | None) -> Feed:
    """Send the input: at once if it is small, and otherwise from a thread while the outputs are read."""
    small = isinstance(stdin, bytes) and len(stdin) <= INLINE
    sender = Feed(channel, io.BytesIO(stdin) if isinstance(stdin, bytes) else stdin, sent)
    if small:
        sender.run()
    else:
        sender.start()
    return sender
