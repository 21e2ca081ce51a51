"""Where everything that is shown goes.

With `-o json` standard output holds exactly one document; all else goes to standard error.
Otherwise results go to standard output; progress, notes and warnings to standard error, so
that a pipe gets what was asked for and nothing else.

After some seconds without output, a terminal shows a "sign of life": `running for 5 s`.
"""

import json
import os
import sys
import termios
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Literal, Protocol, TextIO

from ...errors import Failed
from ...local.background import start_thread
from ...values.secret import redact, redact_all
from .clean import clean, escape_controls
from .commands import Commands
from .lines import soft_wrap
from .std_streams import READER_GONE, describe_write_error, discard_buffer
from .style import Paint, columns, is_terminal, painter

QUIET_SECONDS = 3.0  # without output, until the sign of life appears
TICK_SECONDS = 0.5
_DRAW = "\x1b7\x1b[?7l{}\x1b[?7h\x1b8"
"""Save the cursor, wrapping off, the text, wrapping on, restore the cursor. So the sign never covers a prompt."""
_ERASE_TO_LINE_END = "\x1b[K"


class SignOfLife:
    """Shows how long a task has run, while nothing else is shown. It is erased before the next output."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._writers = 0  # how many `hidden` blocks are running
        self._last_output = 0.0
        self._drawn_on: TextIO | None = None

    @contextmanager
    def shown_on(self, stream: TextIO, environ: Mapping[str, str]) -> Iterator[None]:
        """Watch for silence during a task, if the stream is a terminal."""
        ended = threading.Event()
        if is_terminal(stream, environ):
            self._last_output = time.monotonic()
            start_thread("sign of life", self._watch, stream, ended)
        try:
            yield
        finally:
            with self._lock:
                ended.set()
                self._erase()

    @contextmanager
    def hidden(self, stream: TextIO) -> Iterator[None]:
        """Hide the sign while the block uses a stream. A pipe counts too: its reader may write to the terminal."""
        is_tty = stream.isatty()
        with self._lock:
            self._erase()
            self._writers += 1
        try:
            yield
        finally:
            with self._lock:
                self._writers -= 1
                if is_tty:
                    self._last_output = time.monotonic()

    def _watch(self, stream: TextIO, ended: threading.Event) -> None:
        began = time.monotonic()
        while not ended.wait(TICK_SECONDS):
            with self._lock:
                now = time.monotonic()
                is_quiet = not self._writers and now - self._last_output >= QUIET_SECONDS
                if is_quiet and not ended.is_set() and _may_draw_on(stream):
                    self._drawn_on = stream
                    _write_codes(stream, _DRAW.format(f"running for {now - began:.0f} s"))

    def _erase(self) -> None:
        if self._drawn_on:
            _write_codes(self._drawn_on, _ERASE_TO_LINE_END)
            self._drawn_on = None


SIGN_OF_LIFE = SignOfLife()
"""One for the whole process: a task creates several `Output`s, but has one terminal."""


def _may_draw_on(terminal: TextIO) -> bool:
    """Whether we run in the foreground, and no pager or password prompt has switched off the terminal's echo."""
    try:
        descriptor = terminal.fileno()
        _, _, _, local_modes, *_ = termios.tcgetattr(descriptor)
        return bool(local_modes & termios.ECHO) and os.tcgetpgrp(descriptor) == os.getpgrp()
    except OSError, ValueError, termios.error:
        return False


def _write_codes(terminal: TextIO, codes: str) -> None:
    with suppress(OSError):
        terminal.write(codes)
        terminal.flush()


class Renderable(Protocol):
    """Something that renders itself for a terminal or for a file."""

    def text(self, paint: Paint, width: int | None) -> str: ...


@dataclass
class Output:
    """The two streams of one run. Safe to call from several threads."""

    format: Literal["text", "json"] = "text"
    stdout: TextIO = field(default_factory=lambda: sys.stdout)
    stderr: TextIO = field(default_factory=lambda: sys.stderr)
    environ: Mapping[str, str] = field(default_factory=lambda: os.environ)
    commands: Commands = field(default_factory=Commands)  # adds `-i PATH` to the commands in a text
    print_above: Callable[[str], None] | None = None
    """Set while a live display owns the terminal: prints a line above it."""
    release_terminal: Callable[[], None] | None = None
    """Set while a live display owns the terminal: makes it release the terminal for a question."""
    json_written: bool = False
    _lock: threading.RLock = field(default_factory=threading.RLock, repr=False)

    @property
    def terminal(self) -> bool:
        return is_terminal(self.stderr, self.environ)

    @property
    def paint(self) -> Paint:
        """The colours of the stream that results are written to."""
        return painter(self._results, self.environ)

    @property
    def width(self) -> int | None:
        """The width of the terminal that results are written to; None for a pipe or a file."""
        return columns(self._results, self.environ)

    @property
    def _results(self) -> TextIO:
        return self.stdout if self.format == "text" else self.stderr

    def emit(self, line: str) -> None:
        """Write a line of a host's log, which the caller has already cleaned and coloured."""
        if line:
            self._put(self._results, redact(line))

    def note(self, line: str, style: str = "") -> None:
        self._write(self.stderr, painter(self.stderr, self.environ)(clean(line), style))

    def warn(self, line: str) -> None:
        self.note(f"warning: {line}", "yellow")

    def show(self, content: str | Renderable) -> None:
        """Write a part of the result that has no JSON document of its own."""
        self._write(self._results, self._render(content, self._results))

    def inform(self, content: str | Renderable) -> None:
        """Render something on standard error, such as a plan before the question."""
        self._write(self.stderr, self._render(content, self.stderr))

    def result(self, content: str | Renderable, document: object) -> None:
        """Write the task's result: the text, or with JSON the document.

        A run writes only one document. A later result is shown as text on standard error.
        """
        if self.format == "text" or self.json_written:
            self.show(content)
            return
        self.json_written = True
        document = redact_all(self.commands.all_with_inventory(document))
        self._put(self.stdout, escape_controls(json.dumps(document, indent=2, ensure_ascii=False)))

    def _render(self, content: str | Renderable, stream: TextIO) -> str:
        if isinstance(content, str):
            return clean(content)
        return content.text(painter(stream, self.environ), columns(stream, self.environ))

    def _write(self, stream: TextIO, text: str) -> None:
        if text:
            redacted = redact(self.commands.with_inventory(text))
            self._put(stream, soft_wrap(redacted, columns(stream, self.environ)))

    def _put(self, stream: TextIO, text: str) -> None:
        """Write text as it is. The caller has already redacted the credentials in it."""
        with self._lock, SIGN_OF_LIFE.hidden(stream):
            if self.print_above and is_terminal(stream, self.environ):
                self.print_above(text)
            elif stream is self.stderr:
                _write_note(stream, text)
            else:
                _write_result(stream, text)


def _write_note(stream: TextIO, text: str) -> None:
    """Ignore write errors: a closed standard error must not stop a change half-way."""
    with suppress(OSError):
        _write_line(stream, text)


def _write_result(stream: TextIO, text: str) -> None:
    """Exit quietly if a pipe's reader has gone (`logs | head`), as on SIGPIPE. Report a full disk."""
    try:
        _write_line(stream, text)
    except BrokenPipeError:
        discard_buffer(stream)
        raise SystemExit(READER_GONE) from None
    except OSError as error:
        discard_buffer(stream)
        raise Failed(describe_write_error(error)) from error


def _write_line(stream: TextIO, text: str) -> None:
    try:
        stream.write(text + "\n")
    except UnicodeEncodeError:
        encoding = stream.encoding or "ascii"
        stream.write(text.encode(encoding, "replace").decode(encoding) + "\n")
    stream.flush()
