"""Handle a standard output that cannot be written to: its reader has exited, or its disk is full."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from types import TracebackType
from typing import TextIO

READER_GONE = 141
"""The exit code after SIGPIPE. `status | head -1` needs no error message."""


def describe_write_error(error: OSError) -> str:
    return f"cannot write to standard output: {error.strerror or error}"


def discard_buffer(stream: TextIO) -> None:
    """Point the stream at /dev/null, so that Python's flush at exit does not fail on what is still buffered."""
    with suppress(OSError, ValueError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def ensure_streams() -> None:
    """Replace a closed standard input, output or error (`>&-`) with /dev/null."""
    if sys.stdin is None:
        sys.stdin = open(os.devnull, encoding="utf-8")  # noqa: SIM115, PTH123 (stays open)
    for name in ("stdout", "stderr"):
        if getattr(sys, name) is None:
            setattr(sys, name, open(os.devnull, "w", encoding="utf-8"))  # noqa: SIM115, PTH123 (stays open)


@contextmanager
def handle_write_errors() -> Iterator[None]:
    """Exit with at most one line on a write error. This also covers Invoke's own help and lists."""
    ensure_streams()
    try:
        try:
            yield
        finally:
            _flush_stderr()
            sys.stdout.flush()
    except OSError as error:
        if not _is_from_stream(error):
            raise
        sys.exit(_give_up_stdout(error))


def note(line: str) -> None:
    """Write a line to standard error. A write error is ignored, so it changes no exit code."""
    with suppress(OSError):
        print(line, file=sys.stderr)


def _flush_stderr() -> None:
    try:
        sys.stderr.flush()
    except OSError:
        discard_buffer(sys.stderr)


def flush_at_exit() -> None:
    """Flush both streams, and report a write error. This is registered with `atexit`."""
    _flush_stderr()
    try:
        sys.stdout.flush()
    except OSError as error:
        _give_up_stdout(error)


def excepthook(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    """Report a write error in one line. This is `sys.excepthook` when the tasks run under `invoke`."""
    if isinstance(error, OSError) and _is_from_stream(error):
        _give_up_stdout(error)
    else:
        sys.__excepthook__(kind, error, trace)


def _is_from_stream(error: OSError) -> bool:
    """Whether the error is from a stream. Errors from files carry a file name."""
    return error.filename is None


def _give_up_stdout(error: OSError) -> int:
    """Report a write error unless the reader has gone, and return the exit code."""
    discard_buffer(sys.stdout)
    if isinstance(error, BrokenPipeError):
        return READER_GONE
    note(f"error: {describe_write_error(error)}")
    return 1
