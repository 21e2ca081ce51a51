"""The key that signs backups: `backups.key` in the store of certificates, for whoever shares that.

The first key in the file signs; what any of them has signed is ours. So two computers that have each made one know the
backups of both once each file has both keys.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from ..errors import UsageError
from .reading import refuse_open

FILE = "backups.key"
_PEM = re.compile(rb"-----BEGIN .+?-----END [^\n]+", re.S)


@dataclass(frozen=True)
class Signer:
    """The keys of one store; none, where nothing was signed yet."""

    keys: tuple[Ed25519PrivateKey, ...] = ()

    def sign(self, text: bytes) -> str:
        """Return the signature of a text, in hex."""
        return self.keys[0].sign(text).hex()

    def signed(self, text: bytes, signature: str) -> bool:
        """Whether one of the keys made this signature, of this text."""
        return any(_made(key, text, signature) for key in self.keys)


def _made(key: Ed25519PrivateKey, text: bytes, signature: str) -> bool:
    try:
        key.public_key().verify(bytes.fromhex(signature), text)
    except InvalidSignature:
        return False
    return True


def read(root: Path) -> Signer:
    """Read the keys of a store; UsageError if the file is damaged, or not ours to read."""
    place = root / FILE
    way = "put the file back from a backup of this directory; without it the next backup makes another key"
    try:
        content = place.read_bytes()
        refuse_open(place, root)
        keys = [load_pem_private_key(each, None) for each in _PEM.findall(content)]
    except FileNotFoundError:
        return Signer()
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise UsageError(f"{place} cannot be read: {error}", way) from error
    ours = tuple(key for key in keys if isinstance(key, Ed25519PrivateKey))
    if not ours or len(ours) < len(keys):
        raise UsageError(f"{place} holds no key that signs backups", way)
    return Signer(ours)


def new() -> bytes:
    """Make a key, as the file holds it."""
    return Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
