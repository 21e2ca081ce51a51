"""Pass on a remote program's output as it arrives: unchanged to a file or pipe, cleaned on a terminal."""

import codecs
from collections.abc import Callable
from typing import TextIO

from ....console.terminal.clean import clean
from ....console.terminal.output import SIGN_OF_LIFE
from ....console.terminal.std_streams import describe_write_error, discard_buffer
from ....errors import Failed


def passthrough(stream: TextIO) -> Callable[[bytes], None]:
    """Return a function that writes each piece at once.

    Without cleaning, a hostile node, or a key stored in etcd, could retitle the terminal, hide lines, or type into it.
    """
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    is_tty = stream.isatty()

    def write(data: bytes) -> None:
        safe_data = clean(decoder.decode(data)).encode(stream.encoding, "replace") if is_tty else data
        try:
            with SIGN_OF_LIFE.hidden(stream):  # erases the "running for 5 s" line
                stream.buffer.write(safe_data)
                stream.flush()
        except BrokenPipeError:  # the reader has gone, as in `| head`: that is no failure
            raise
        except OSError as error:
            discard_buffer(stream)
            raise Failed(describe_write_error(error)) from error

    return write
