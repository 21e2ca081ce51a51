"""Encrypt backups for age recipients, and decrypt them. Both are streamed, so the size does not matter.

The result is an age file (https://age-encryption.org/v1): `age -d -i IDENTITY FILE` decrypts it, too.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from io import BufferedIOBase
from pathlib import Path
from typing import BinaryIO

import pyrage

from ....errors import Failed, UsageError
from ....pki.keyring import parse_recipient, read_identities
from ..locations.store import Check, Sent
from .local_files import PIECE, open_new_file

SUFFIX = ".age"


def seal(source: Path, into: Path, recipients: Iterable[str], sent: Sent) -> str:
    """Encrypt a file, and return the SHA-256 of the result in hex. On failure no file is left."""
    public_keys = [parse_recipient(text) for text in recipients]
    checksum = hashlib.sha256()
    with source.open("rb", buffering=PIECE) as plain, open_new_file(into) as file:
        streams = _Streams(plain, file, sent, on_write=checksum.update)
        try:
            pyrage.encrypt_io(streams, streams, public_keys)
        except pyrage.EncryptError as error:
            raise streams.error or Failed(f"{source}: cannot be encrypted: {error}") from error
    return checksum.hexdigest()


def unseal(source: Path, into: Path, identity: Path | None, sent: Sent, check: Check | None = None) -> None:
    """Decrypt a file. The result appears only once it is authenticated."""
    if identity is None:
        raise UsageError(
            f"{source.name} is encrypted, but the inventory names no key to decrypt it",
            "set `backup.identity` to the file of an age identity or an SSH private key",
        )
    private_keys = read_identities(identity)
    with source.open("rb", buffering=PIECE) as sealed, open_new_file(into) as file:
        streams = _Streams(sealed, file, sent, check)
        try:
            pyrage.decrypt_io(streams, streams, private_keys)
        except pyrage.DecryptError as error:
            raise streams.error or UsageError(
                f"{source.name} cannot be decrypted: it was not encrypted for {identity}, or is damaged ({error})",
                "set `backup.identity` to another identity, or choose another backup",
            ) from error
        except OSError as error:  # pyrage reports damaged content this way
            raise streams.error or Failed(
                f"{source.name} is damaged or incomplete: its content differs from what was encrypted",
                "choose another backup",
            ) from error


@dataclass
class _Streams:
    """Both the input and the output of pyrage. It keeps a read or write error, because pyrage passes on only the text."""

    source: BinaryIO
    file: BufferedIOBase
    sent: Sent
    on_write: Check | None = None
    error: BaseException | None = None

    def read(self, size: int = -1) -> bytes:
        try:
            piece = self.source.read(size)
            self.sent(len(piece))
        except BaseException as error:
            self.error = error
            raise
        return piece

    def write(self, data: bytes) -> int:
        try:
            if self.on_write:
                self.on_write(data)
            return self.file.write(data)
        except BaseException as error:
            self.error = error
            raise

    def flush(self) -> None:
        """Do nothing: pyrage calls this at the end, and `open_new_file` flushes."""
