"""Encrypt backups for age recipients, and open them: piece by piece, whatever their size.

What comes out is an age file (https://age-encryption.org/v1): `age -d -i IDENTITY FILE` opens it, too.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from io import BufferedIOBase
from pathlib import Path

from ..errors import Failed, UsageError
from ..pki.keyring import identities, recipient
from .atomic_file import writing
from .store import Sent

SUFFIX = ".age"


def seal(source: Path, into: Path, recipients: Iterable[str], sent: Sent) -> str:
    """Encrypt a file for recipients; the SHA-256 of what was written, in hex. All of it, or nothing is there."""
    import pyrage

    to = [recipient(each) for each in recipients]
    with source.open("rb") as plain, writing(into) as file:
        ends = _Ends(plain, file, sent)
        try:
            pyrage.encrypt_io(ends, ends, to)
        except pyrage.EncryptError as error:
            raise ends.error or Failed(f"{source}: cannot be encrypted: {error}") from error
    return ends.total.hexdigest()


def unseal(source: Path, into: Path, identity: Path | None, sent: Sent) -> str:
    """Decrypt a file; the SHA-256 of what was in it, in hex. Nothing is there until all of it was seen to be genuine."""
    import pyrage

    if identity is None:
        raise UsageError(
            f"{source.name} is encrypted, and nothing is named that opens it",
            "name the file of an age identity or an SSH private key under `backup.identity`",
        )
    by = identities(identity)
    with source.open("rb") as sealed, writing(into) as file:
        ends = _Ends(sealed, file, sent)
        try:
            pyrage.decrypt_io(ends, ends, by)
        except pyrage.DecryptError as error:
            raise ends.error or UsageError(
                f"{source.name} does not open: it was not encrypted for {identity}, or is damaged ({error})",
                "name another identity under `backup.identity`, or take another backup",
            ) from error
        except OSError as error:
            raise ends.error or Failed(
                f"{source.name} is damaged, or cut off: what it holds is not what was encrypted",
                "take another backup",
            ) from error
    return ends.total.hexdigest()


@dataclass
class _Ends:
    """Where the bytes come from and go to. Keeps what went wrong there: of that pyrage tells only the text."""

    source: BufferedIOBase
    file: BufferedIOBase
    sent: Sent
    total: hashlib._Hash = field(default_factory=hashlib.sha256)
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
            self.total.update(data)
            return self.file.write(data)
        except BaseException as error:
            self.error = error
            raise

    def flush(self) -> None:
        """Asked for at the end; `writing` does it."""
