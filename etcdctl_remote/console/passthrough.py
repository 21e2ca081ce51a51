"""Hand on what a program on a node says as it comes: byte for byte into a file or a pipe, made safe on a terminal."""

from __future__ import annotations

import codecs
from collections.abc import Callable
from typing import TextIO

from ..errors import Failed
from ..std_streams import abandon, describe
from .clean import clean


def passthrough(stream: TextIO) -> Callable[[bytes], None]:
    """Return what writes a piece at once.

    Whoever has the node, or may write a key, could else retitle a terminal, hide lines on it, or type into it.
    """
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    terminal = stream.isatty()

    def write(data: bytes) -> None:
        shown = clean(decoder.decode(data)).encode(stream.encoding, "replace") if terminal else data
        try:
            stream.buffer.write(shown)
            stream.flush()
        except BrokenPipeError:
            raise
        except OSError as error:
            abandon(stream)
            raise Failed(describe(error)) from error

    return write
