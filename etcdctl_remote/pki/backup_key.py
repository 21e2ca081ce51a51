"""The key that signs backups: `backups.key` in the certificate store, shared by all who share the store.

The first key in the file signs; a signature by any key in it is accepted. So if two computers have each created
a key, both accept all backups once both files contain both keys.
"""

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
from .reading import refuse_accessible_key

FILE = "backups.key"
_PEM = re.compile(rb"-----BEGIN .+?-----END [^\n]+", re.S)  # one key, from its BEGIN line to its END line


@dataclass(frozen=True)
class Signer:
    """The keys of one store; empty if nothing was signed yet."""

    keys: tuple[Ed25519PrivateKey, ...] = ()

    def sign(self, text: bytes) -> str:
        """Return the signature of a text, in hex."""
        return self.keys[0].sign(text).hex()

    def has_signed(self, text: bytes, signature: str) -> bool:
        """Whether this is a signature of the text by one of the keys."""
        return any(_signed_by(key, text, signature) for key in self.keys)


def _signed_by(key: Ed25519PrivateKey, text: bytes, signature: str) -> bool:
    try:
        key.public_key().verify(bytes.fromhex(signature), text)
    except InvalidSignature:
        return False
    return True


def read(root: Path) -> Signer:
    """Read the keys of a store; UsageError if the file is damaged or unreadable."""
    path = root / FILE
    fix = "restore the file from a backup of the certificate store; if you remove it, the next backup creates a new key"
    try:
        content = path.read_bytes()
        refuse_accessible_key(path, root)
        keys = [load_pem_private_key(block, password=None) for block in _PEM.findall(content)]
    except FileNotFoundError:
        return Signer()
    except (OSError, ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise UsageError(f"{path} cannot be read: {error}", fix) from error
    signing_keys = tuple(key for key in keys if isinstance(key, Ed25519PrivateKey))
    if not signing_keys or len(signing_keys) < len(keys):
        raise UsageError(f"{path} does not contain a valid key for signing backups", fix)
    return Signer(signing_keys)


def new() -> bytes:
    """Create a key, in the format of the file."""
    return Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
