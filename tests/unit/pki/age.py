"""Encrypt with a passphrase in age's format, with a scrypt cost that takes only milliseconds.

The file states its cost, so the tests decrypt it with the real library. The format: https://age-encryption.org/v1.
"""

import base64
import os

import pyrage
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hmac import HMAC
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.kdf.scrypt import Scrypt

REAL_ENCRYPT = pyrage.passphrase.encrypt
COST = 4
"""The base-2 logarithm of scrypt's work factor."""
CHUNK = 1 << 16


def encrypt(content: bytes, passphrase: str) -> bytes:
    """Encrypt, as a replacement for `pyrage.passphrase.encrypt`."""
    key = os.urandom(16)
    salt = os.urandom(16)
    nonce = os.urandom(16)

    # The header has the file's key, encrypted with the passphrase.
    label = b"age-encryption.org/v1/scrypt"
    wrap = Scrypt(salt=label + salt, length=32, n=1 << COST, r=8, p=1).derive(passphrase.encode())
    wrapped = ChaCha20Poly1305(wrap).encrypt(bytes(12), key, None)
    stanza = b"-> scrypt %s %d\n%s\n" % (_base64(salt), COST, _base64(wrapped))
    header = b"age-encryption.org/v1\n" + stanza + b"---"
    mac = HMAC(_derive_key(key, b"", b"header"), hashes.SHA256())
    mac.update(header)

    # The payload is encrypted in chunks.
    stream = ChaCha20Poly1305(_derive_key(key, nonce, b"payload"))
    chunks = [content[at : at + CHUNK] for at in range(0, len(content), CHUNK)] or [b""]
    sealed = []
    for number, chunk in enumerate(chunks):
        is_last = number == len(chunks) - 1
        chunk_nonce = number.to_bytes(11) + bytes([is_last])
        sealed.append(stream.encrypt(chunk_nonce, chunk, None))
    return b"%s %s\n" % (header, _base64(mac.finalize())) + nonce + b"".join(sealed)


def _derive_key(key: bytes, salt: bytes, info: bytes) -> bytes:
    return HKDF(hashes.SHA256(), 32, salt, info).derive(key)


def _base64(content: bytes) -> bytes:
    return base64.b64encode(content).rstrip(b"=")
