"""Passing a remote program's output through to the operator.

`passthrough(stream)` returns a function that writes bytes to that stream.
"""

import io
import os
import pty

from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.features.status.views.passthrough import passthrough

# Between a, b and c, escape sequences set the title and clear the screen.
# Then come a valid ä, an invalid byte, and an 8-bit control sequence.
HOSTILE = b"a\x1b]0;title\x07b\x1b[2Jc\r\n \xc3\xa4\xff \x9b31m\n"


def test_a_pipe_gets_every_byte() -> None:
    stream = io.TextIOWrapper(written := io.BytesIO())
    passthrough(stream)(HOSTILE)
    assert written.getvalue() == HOSTILE


def on_a_terminal(*pieces: bytes) -> bytes:
    """Return what a terminal is sent."""
    master, slave = pty.openpty()
    os.set_blocking(master, False)
    received = b""
    with os.fdopen(slave, "w", encoding="utf-8") as stream, os.fdopen(master, "rb", buffering=0) as screen:
        write = passthrough(stream)
        for piece in pieces:
            write(piece)
        while chunk := screen.read(65536):
            received += chunk
    return received


def test_a_terminal_gets_text_only() -> None:
    # U+FFFD replaces each invalid byte. The terminal itself turns a line feed into CR LF.
    assert on_a_terminal(HOSTILE).decode() == "abc\r\n ä\ufffd \ufffd31m\r\n"


@settings(max_examples=60, deadline=None)
@given(at=st.integers(0, len(HOSTILE)))
def test_escape_sequence_split_across_chunks_is_neutralised(at: int) -> None:
    received = on_a_terminal(HOSTILE[:at], HOSTILE[at:] + b".").decode()
    # No control character is left, 7-bit or 8-bit, except the line ends.
    assert not [char for char in received if (char < " " and char not in "\r\n") or "\x7f" <= char <= "\x9f"]
    assert "ä" in received
