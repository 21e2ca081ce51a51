"""What the owner of a CA hands out: certificates as PEM, DER or PKCS#7 (`.p7b`), in any order, with or without the root.

Windows' CA writes PKCS#7 between the lines of a PEM certificate; and people put one file behind another, whatever it is.
"""

from __future__ import annotations

import base64
import re
import shlex
import warnings
from collections.abc import Iterator
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import pkcs7

from ..desired.inventory.encoding import as_ascii, whole

_BLOCK = re.compile(
    rb"-----BEGIN (CERTIFICATE|X509 CERTIFICATE|PKCS7|CMS)-----(.+?)-----END \1-----", re.DOTALL
)
_PKCS12 = re.compile(rb"\x30[\x80-\x84].{0,4}\x02\x01\x03\x30", re.DOTALL)

warnings.filterwarnings(
    "ignore", "PKCS#7 certificates could not be parsed as DER"
)  # openssl sorts them otherwise


def read(path: Path) -> tuple[x509.Certificate, ...]:
    """Read the certificates of a file; ValueError says why there are none."""
    try:
        return certificates(whole(path), shlex.quote(str(path)))
    except OSError as error:
        raise ValueError(f"cannot be read: {error.strerror}") from error


def certificates(content: bytes, source: str) -> tuple[x509.Certificate, ...]:
    """Read every certificate, each once, in the order of the file; ValueError says what is there instead.

    `source` is how the file is called in a line that mends it.
    """
    content = as_ascii(content)
    try:
        found = tuple(one for piece in _der_blocks(content) for one in _parsed(piece))
    except (ValueError, UnsupportedAlgorithm) as error:
        raise ValueError(_diagnosis(content, source)) from error
    if not found:
        raise ValueError(_diagnosis(content, source))
    return tuple(dict.fromkeys(found))


def _der_blocks(content: bytes) -> Iterator[bytes]:
    """Part what stands one behind the other, each as DER; text between is passed over."""
    while content := content.lstrip():
        size = _size(content)
        if size:
            yield content[:size]
            content = content[size:]
        elif block := _BLOCK.search(content):
            yield base64.b64decode(block[2])
            content = content[block.end() :]
        else:
            return


def _size(content: bytes) -> int:
    """The length of the DER sequence that begins here, 0 if none does: shorter than 128 bytes is no certificate."""
    if len(content) < 2 or content[0] != 0x30 or not 0x80 <= content[1] <= 0x84:
        return 0
    head = 2 + content[1] - 0x80
    return head + int.from_bytes(content[2:head]) if head > 2 else len(content)


def _parsed(piece: bytes) -> list[x509.Certificate]:
    try:
        return [x509.load_der_x509_certificate(piece)]
    except ValueError:
        return pkcs7.load_der_pkcs7_certificates(piece)


def _diagnosis(content: bytes, source: str) -> str:
    """Say what it is, as far as that can be seen, and what makes certificates of it."""
    if not content.strip():
        return "is empty"
    if _PKCS12.match(content):
        return f"is PKCS#12: `{pkcs12_command(source, '-nokeys', '.pem')}` takes the certificates out"
    if (
        b"-----BEGIN CERTIFICATE REQUEST-----" in content
        or b"-----BEGIN NEW CERTIFICATE REQUEST-----" in content
    ):
        return "is the request, which is still to be signed"
    if b"PRIVATE KEY-----" in content:
        return "holds a private key and no certificate"
    return "is no certificate: neither PEM, DER nor PKCS#7"


def pkcs12_command(source: str, part: str, suffix: str) -> str:
    """The line that takes a part out of a PKCS#12 file (`.p12`, `.pfx`); it asks for the passphrase."""
    return f"openssl pkcs12 -in {source} {part} -out {source.rpartition('.')[0] or source}{suffix}"


def is_pkcs12(content: bytes) -> bool:
    """Whether a file is PKCS#12, which holds a key beside its certificates."""
    return bool(_PKCS12.match(content))
