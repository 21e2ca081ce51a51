"""Where everything that is shown goes.

With `-o json` standard output holds exactly one document; all else goes to standard error.
Otherwise results go to standard output; progress, notes and warnings to standard error, so
that a pipe gets what was asked for and nothing else.
"""

from __future__ import annotations

import json
import os
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Literal, Protocol, TextIO

from ...errors import Failed
from ...values.secret import redacted, redacted_all
from .clean import clean, escaped
from .commands import Commands
from .lines import fitted
from .std_streams import READER_GONE, abandon, describe
from .style import Paint, columns, is_terminal, painter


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
    commands: Commands = field(default_factory=Commands)
    above: Callable[[str], None] | None = None
    """Set while a live display owns the terminal: prints a line above it."""
    leave: Callable[[], None] | None = None
    """Set while a live display owns the terminal: makes it release the terminal for a question."""
    documented: bool = False
    """Whether the run's JSON document has been written."""
    _lock: threading.RLock = field(default_factory=threading.RLock, repr=False)

    @property
    def terminal(self) -> bool:
        """Whether a person watches standard error."""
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
            self._put(self._results, redacted(line))

    def note(self, line: str, style: str = "") -> None:
        """Write a line for the person who watches."""
        self._write(self.stderr, painter(self.stderr, self.environ)(clean(line), style))

    def warn(self, line: str) -> None:
        """Write a warning."""
        self.note(f"warning: {line}", "yellow")

    def show(self, content: str | Renderable) -> None:
        """Render something as part of the result, without a document of its own."""
        self._write(self._results, self._render(content, self._results))

    def inform(self, content: str | Renderable) -> None:
        """Render something for the person who watches: a plan before the question."""
        self._write(self.stderr, self._render(content, self.stderr))

    def result(self, content: str | Renderable, document: object) -> None:
        """Write the task's result: the text, or with JSON the document.

        A run writes only one document. A later result is shown as text on standard error.
        """
        if self.format == "text" or self.documented:
            self.show(content)
            return
        self.documented = True
        document = redacted_all(self.commands.completed_all(document))
        self._put(self.stdout, escaped(json.dumps(document, indent=2, ensure_ascii=False)))

    def _render(self, content: str | Renderable, stream: TextIO) -> str:
        if isinstance(content, str):
            return clean(content)
        return content.text(painter(stream, self.environ), columns(stream, self.environ))

    def _write(self, stream: TextIO, text: str) -> None:
        if text:
            self._put(stream, fitted(redacted(self.commands.completed(text)), columns(stream, self.environ)))

    def _put(self, stream: TextIO, text: str) -> None:
        """Write text whose logins are already redacted."""
        with self._lock:
            if self.above and is_terminal(stream, self.environ):
                self.above(text)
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
        abandon(stream)
        raise SystemExit(READER_GONE) from None
    except OSError as error:
        abandon(stream)
        raise Failed(describe(error)) from error


def _write_line(stream: TextIO, text: str) -> None:
    try:
        stream.write(text + "\n")
    except UnicodeEncodeError:
        encoding = stream.encoding or "ascii"
        stream.write(text.encode(encoding, "replace").decode(encoding) + "\n")
    stream.flush()
