"""Read certificates as CAs deliver them: PEM, DER or PKCS#7 (`.p7b`), in any order, with or without the root.

Windows' CA puts PKCS#7 between PEM certificate markers, and people concatenate files of different formats.
"""

import base64
import re
import warnings
from collections.abc import Iterator
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import pkcs7

from ..desired.inventory.encoding import as_ascii, read_bounded

_BLOCK = re.compile(
    rb"-----BEGIN (CERTIFICATE|X509 CERTIFICATE|PKCS7|CMS)-----(?P<base64>.+?)-----END \1-----", re.DOTALL
)
_NO_CERTIFICATE = (
    "contains no certificate in PEM, DER or PKCS#7 format (for a .p12 or .pfx file, extract the certificates "
    "with `openssl pkcs12 -in FILE -nokeys`)"
)

# openssl does not sort the certificates of a PKCS#7 file as DER demands. Such a file is still readable.
warnings.filterwarnings("ignore", "PKCS#7 certificates could not be parsed as DER")


def read(path: Path) -> tuple[x509.Certificate, ...]:
    """Read the certificates of a file; ValueError says why there are none."""
    try:
        return parse_certificates(read_bounded(path))
    except OSError as error:
        raise ValueError(f"cannot be read: {error.strerror}") from error


def parse_certificates(content: bytes) -> tuple[x509.Certificate, ...]:
    """Read every certificate, each once, in the order of the file; ValueError if there is none."""
    content = as_ascii(content)
    try:
        parsed = tuple(certificate for piece in _der_blocks(content) for certificate in _parse(piece))
    except (ValueError, UnsupportedAlgorithm) as error:
        raise ValueError(_NO_CERTIFICATE) from error
    if not parsed:
        raise ValueError(_NO_CERTIFICATE)
    return tuple(dict.fromkeys(parsed))


def _der_blocks(content: bytes) -> Iterator[bytes]:
    """Split concatenated blocks and yield each as DER; text between them is skipped."""
    while content := content.lstrip():
        if size := _der_length(content):
            yield content[:size]
            content = content[size:]
        elif block := _BLOCK.search(content):
            yield base64.b64decode(block["base64"])
            content = content[block.end() :]
        else:
            return


def _der_length(content: bytes) -> int:
    """Return the length of the DER sequence at the start of `content`.

    The result is 0 if there is none, or if it has fewer than 128 bytes, which is too short for a certificate.
    """
    # 0x30 starts a sequence, and 0x80 + N means that N bytes with its length follow.
    if len(content) < 2 or content[0] != 0x30 or not 0x80 <= content[1] <= 0x84:
        return 0
    length_bytes = content[1] - 0x80
    if length_bytes == 0:  # BER's indefinite length: take all the rest
        return len(content)
    header = 2 + length_bytes
    return header + int.from_bytes(content[2:header])


def _parse(piece: bytes) -> list[x509.Certificate]:
    try:
        return [x509.load_der_x509_certificate(piece)]
    except ValueError:
        return pkcs7.load_der_pkcs7_certificates(piece)
