"""Read a file that a person saved: up to a limit, in UTF-8, or in UTF-16 with a mark as Windows saves it."""

from __future__ import annotations

import codecs
import errno
from dataclasses import dataclass
from pathlib import Path

from ...quantities import size

_MARKS = (
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
    (codecs.BOM_UTF8, "utf-8"),
)


LARGEST = 16 << 20
"""Bytes of a list of revoked certificates; no key and no bundle of CAs comes near."""


def whole(path: Path, most: int = LARGEST) -> bytes:
    """Read a file that somebody named; OSError if it is far too big to be meant: a backup, or what has no end."""
    with path.open("rb") as file:
        content = file.read(most + 1)
    if len(content) > most:
        seen = size(max(path.stat().st_size, len(content)))
        raise OSError(errno.EFBIG, f"it has {seen}, and at most {size(most)} are read: is it another file?")
    return content


@dataclass(frozen=True)
class Encoding:
    """How a file was saved."""

    name: str = "utf-8"
    mark: bytes = b""

    def encode(self, text: str) -> bytes:
        """Return the text as this file has it."""
        return self.mark + text.encode(self.name)


def decoded(content: bytes) -> tuple[str, Encoding]:
    """Return the text without its mark, and how it was saved; UnicodeDecodeError if it is none."""
    for mark, name in _MARKS:
        if content.startswith(mark):
            return content[len(mark) :].decode(name), Encoding(name, mark)
    return content.decode(), Encoding()


def as_ascii(content: bytes) -> bytes:
    """Return what Windows saved as UTF-16 as the plain text it is: a request, certificates, sums. All else stays."""
    wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16", "replace").encode() if wide else content
