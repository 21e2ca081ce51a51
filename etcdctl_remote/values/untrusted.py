"""Check data from a host, a member or a backup location where it enters: by type, pattern and size.

A bad value raises `ValueError` or `TypeError`. The caller turns that into "unknown", or into an error that
names the host. Text that is only shown to a person is shortened and cleaned instead.
"""

import base64
import codecs
import ipaddress
import os
import re
import zlib
from itertools import groupby

MAX_UINT64 = (1 << 64) - 1
"""etcd's largest unsigned number: ids, log indexes."""
MAX_INT64 = (1 << 63) - 1
"""etcd's largest signed number: revisions, key counts, sizes."""
LINE = 2000
"""The most characters in a line of text that is shown to a person."""

MEMBER = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._:@+-]{0,254}")
"""A member's name that is safe in a unit or a command. etcd itself accepts any text."""
URL = re.compile(
    r"(?:https?|unixs?)://(?:[A-Za-z0-9._-]{1,253}|\[(?P<ipv6>[0-9A-Fa-f:.]{2,45})\])(?::(?P<port>[0-9]{1,5}))?"
)
"""An address of a member: no path, no user, nothing to be escaped."""
RELEASE = re.compile(r"[0-9]{1,4}\.[0-9]{1,4}\.[0-9]{1,4}(?:[-+][A-Za-z0-9.+-]{1,64})?")
SERVICE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._@-]{0,200}[.]service")
HEX = re.compile(r"[0-9a-f]{1,16}")
"""An etcd id in hex."""
SHA256 = re.compile(r"[0-9a-f]{64}")
EPOCH_SECONDS = re.compile(r"[0-9]{1,10}(?:\.[0-9]{1,9})?")
"""Up to the year 2286. Larger values may not fit a date."""
CONTROL = re.compile("[\x00-\x1f\x7f]")
"""Control characters: they end a line or have a special meaning in systemd, a shell or a terminal."""


def number(value: object, most: int = MAX_UINT64) -> int:
    """Return a whole number from 0 to `most`; TypeError or ValueError on anything else."""
    if type(value) is not int:  # `isinstance` would accept True
        raise TypeError(f"{line(repr(value), 80)} is not a whole number")
    if not 0 <= value <= most:
        raise ValueError(f"{line(value, 40)} is not between 0 and {most}")
    return value


def digits(text: str, most: int = MAX_UINT64) -> int:
    """Read a number that is written as plain digits; ValueError on anything else."""
    if not re.fullmatch(r"[0-9]{1,20}", text):
        raise ValueError(f"{line(repr(text), 80)} is not a whole number")
    return number(int(text), most)


def matching(pattern: re.Pattern[str], value: object) -> str:
    """Return the value if it is a text that fully matches the pattern, else ""."""
    return value if isinstance(value, str) and pattern.fullmatch(value) else ""


def member(name: object, id: int) -> str:
    """Return a member's name, or its hex id if the name has unsafe characters. Empty stays empty."""
    if name in ("", None):
        return ""
    return matching(MEMBER, name) or f"{id:x}"


def url(value: object) -> str:
    """Return the value if it is a valid member URL, else ""."""
    match = URL.fullmatch(value) if isinstance(value, str) else None
    if match is None:
        return ""
    try:
        ipaddress.IPv6Address(match["ipv6"] or "::")  # an absent part is replaced by a valid one
        digits(match["port"] or "0", 65535)
    except ValueError:
        return ""
    return match[0]


def seconds(text: str) -> float | None:
    """Parse seconds since 1970; None if the text is not valid."""
    return float(text) if EPOCH_SECONDS.fullmatch(text) else None


def from_base64(text: str | None) -> bytes | None:
    """Decode base64; None if it is absent or broken."""
    try:
        return None if text is None else base64.b64decode(text, validate=True)
    except ValueError:
        return None


def unpack_text(data: bytes) -> str:
    """Read data as text. With gzip's header, it is first decompressed to at most 16 MiB; empty if that fails."""
    try:
        if data[:2] == b"\x1f\x8b":
            data = zlib.decompressobj(16 + zlib.MAX_WBITS).decompress(data, 16 << 20)
    except zlib.error:
        return ""
    return data.decode("utf-8", "replace")


def line(value: object, most: int = LINE) -> str:
    """Return a text as one line for a person: only printable characters, cut to `most` characters."""
    runs = groupby(str(value)[: 4 * most], str.isprintable)  # the first cut only limits the work
    text = "".join("".join(run) if is_printable else " " for is_printable, run in runs).strip()
    return text if len(text) <= most else f"{text[: most - 1]}…"


def quotable(value: object, most: int = 200) -> str:
    """Return a text for a sentence of advice. Backticks are replaced, because in advice they mark commands."""
    return line(value, most).replace("`", "'")


def clean(value: object, most: int = LINE) -> str:
    """Return a short, printable text unchanged, outer spaces included. Pass anything else through `line`."""
    plain = isinstance(value, str) and value.isprintable() and len(value) <= most
    return str(value) if plain else line(value, most)


def key(name: bytes, most: int = 200) -> str:
    r"""Write the name of an etcd key as one word that is safe to show. Odd bytes become `\xNN`."""
    is_cut = len(name) > most
    # The cut may split a character. With `final=False`, this decoder drops that fragment instead of escaping it.
    text = codecs.getincrementaldecoder("utf-8")("surrogateescape").decode(name[:most], final=not is_cut)
    return "".join(map(_escape_character, text)) + ("…" if is_cut else "")


def _escape_character(character: str) -> str:
    if character.isprintable() and character not in " `\\":
        return character
    return "".join(f"\\x{byte:02x}" for byte in character.encode("utf-8", "surrogateescape"))


def typed_key(text: str) -> bytes:
    """Read an etcd key from the command line: the reverse of `key`, so its escapes become bytes."""
    return re.sub(rb"\\x([0-9a-f]{2})", lambda escape: bytes([int(escape[1], 16)]), os.fsencode(text))


def name_and_value(text: str, separator: str = "=") -> tuple[str, str]:
    """Split a text such as `--name=value` at the first separator. Without one, the value is empty."""
    name, _, value = text.partition(separator)
    return name, value
