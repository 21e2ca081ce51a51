"""Read a host's certificates and keys as leniently as Go does. Pure.

Our libraries are stricter than Go, so etcd may accept a file that they cannot parse. It counts as unknown, not as broken.
"""

import base64
import re
import ssl
import warnings
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_der_private_key,
)
from cryptography.utils import CryptographyDeprecationWarning

from ...pki.authority import Credential
from ...pki.inspect import Leaf, read_leaf, without_extensions
from ...values.secret import Secret

# A host's certificates may break rules that Go ignores. Debian's bundle has CAs with the serial number 0.
warnings.filterwarnings("ignore", category=CryptographyDeprecationWarning)

_BEGIN = b"-----BEGIN "
_HEADERS = rb"(?:\r?\n(?:[^\n:]*:[^\n]*\n)+)?"  # lines such as `Comment: text`, before the base64
_BLOCK = re.compile(_BEGIN + rb"([A-Z0-9 ]+)-----" + _HEADERS + rb"([^-]+)-----END \1-----")
_UNREADABLE = (
    ValueError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
"""Everything that parsing a certificate may raise: a host's file can contain anything."""


@dataclass(frozen=True)
class CertificateFile:
    """The certificates of one file. Some may be readable only by OpenSSL, or by `cryptography` only in part."""

    pem: bytes = b""
    """All certificates that a TLS connection can use, even those that we cannot parse. Empty if the file has none."""
    leaves: tuple[Leaf, ...] = ()
    """Empty unless we can parse all certificates, because a rule must not judge only a part of the file."""
    dated: tuple[Leaf, ...] = ()
    """The certificates whose subject and dates we can read. Their names and usages may be missing."""

    @property
    def is_unknown(self) -> bool:
        return bool(self.pem) and not self.leaves

    def has_key(self, key: PrivateKeyTypes) -> bool:
        """Whether a key belongs to the first certificate. True also if no certificate can be read."""
        return not self.dated or key.public_key() == self.dated[0].certificate.public_key()

    def with_key(self, key: PrivateKeyTypes) -> Credential:
        key_pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return Credential(self.pem, Secret(key_pem))


def read_certificate_file(content: bytes | None) -> CertificateFile:
    """Read the chain that a program presents. Go takes only the blocks with the usual label for that."""
    return _certificate_file(list(filter(_is_usable, _certificate_blocks(content, b"CERTIFICATE"))))


def read_ca_file(content: bytes | None) -> CertificateFile:
    """Read the CAs that etcd trusts. It ignores their labels, but rejects the data that `openssl -addtrust` appends."""
    usual = set(_certificate_blocks(content, b"CERTIFICATE"))
    blocks = [
        block
        for block in _certificate_blocks(content, b".*CERTIFICATE")
        if (_is_usable(block) if block in usual else _parse_dates(block))
    ]
    file = _certificate_file(blocks)
    has_other_blocks = (content or b"").count(_BEGIN) > len(blocks)  # etcd may find a CA in them
    return replace(file, leaves=()) if has_other_blocks else file


def _certificate_file(blocks: Sequence[bytes]) -> CertificateFile:
    leaves = tuple(filter(None, map(_parse, blocks)))
    dated = tuple(filter(None, (_parse(block) or _parse_dates(block) for block in blocks)))
    all_parsed = len(leaves) == len(blocks)
    return CertificateFile(b"".join(blocks), leaves if all_parsed else (), dated)


def parse_bundle(content: bytes | None) -> tuple[Leaf, ...]:
    """Read every certificate of a file; unreadable ones are skipped."""
    return tuple(filter(None, map(_parse, _certificate_blocks(content, b".*CERTIFICATE"))))


def read_key(content: Secret) -> PrivateKeyTypes | None:
    """Read a file's first unencrypted key, whatever its type and PEM label; None if there is none."""
    for der in _blocks(content.reveal, b".*PRIVATE KEY"):
        with suppress(ValueError, TypeError, UnsupportedAlgorithm):
            return load_der_private_key(der, password=None, unsafe_skip_rsa_key_validation=True)
    return None


def _blocks(content: bytes, labels: bytes) -> Iterator[bytes]:
    """Decode the blocks whose label matches. Like Go, ignore all white space in them, and skip what is not base64."""
    for label, text in _BLOCK.findall(content):
        if re.fullmatch(labels, label):
            with suppress(ValueError):
                yield base64.b64decode(b"".join(text.split()), validate=True)


def _certificate_blocks(content: bytes | None, labels: bytes) -> list[bytes]:
    return [ssl.DER_cert_to_PEM_cert(der).encode() for der in _blocks(content or b"", labels)]


def _is_usable(block: bytes) -> bool:
    return bool(_parse(block)) or _is_read_by_openssl(block)


def _parse(block: bytes) -> Leaf | None:
    with suppress(*_UNREADABLE):
        return read_leaf(block)
    return None


def _parse_dates(block: bytes) -> Leaf | None:
    with suppress(*_UNREADABLE):
        return without_extensions(x509.load_pem_x509_certificate(block))
    return None


def _is_read_by_openssl(block: bytes) -> bool:
    with suppress(ssl.SSLError, ValueError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=block.decode())
        return True
    return False
