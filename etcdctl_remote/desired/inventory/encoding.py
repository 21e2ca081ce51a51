"""Read a file that a person saved, up to a size limit: UTF-8, or UTF-16 with a byte order mark (Windows)."""

import codecs
import errno
from dataclasses import dataclass
from pathlib import Path

from ...values.quantities import size

_MARKS = (
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
    (codecs.BOM_UTF8, "utf-8"),
)


MAX_FILE_BYTES = 16 << 20  # enough for a revocation list; keys and CA bundles are much smaller


def read_bounded(path: Path, most: int = MAX_FILE_BYTES) -> bytes:
    """Read a file that the user named; OSError if it is far too large, like a backup or an endless device."""
    with path.open("rb") as file:
        content = file.read(most + 1)
    if len(content) > most:
        file_size = size(max(path.stat().st_size, len(content)))
        raise OSError(
            errno.EFBIG, f"the file is too large ({file_size}, the limit is {size(most)}); check the path"
        )
    return content


@dataclass(frozen=True)
class Encoding:
    """How a file was saved."""

    name: str = "utf-8"
    mark: bytes = b""  # the byte order mark

    def encode(self, text: str) -> bytes:
        return self.mark + text.encode(self.name)


def decode_text(content: bytes) -> tuple[str, Encoding]:
    """Return the text without its byte order mark, and its encoding; UnicodeDecodeError if it is not text."""
    for mark, name in _MARKS:
        if content.startswith(mark):
            return content[len(mark) :].decode(name), Encoding(name, mark)
    return content.decode(), Encoding()


def as_ascii(content: bytes) -> bytes:
    """Convert UTF-16, in which Windows may save a PEM file or a list of checksums, to UTF-8. Other content is unchanged."""
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16", "replace").encode() if is_utf16 else content
