"""Read the public key (the *blob*, in SSH's wire format) that belongs to a key file. That needs no passphrase."""

import base64
from pathlib import Path

from ..desired.inventory.encoding import read_bounded
from ..local import presence

MAGIC = b"openssh-key-v1\0"  # the first bytes of a private key in OpenSSH's format


def may_exist(path: Path) -> bool:
    """False only if the file is certainly missing. An error, such as a denied permission, is reported when it is read."""
    try:
        return presence.exists(path)
    except OSError:
        return True


def wants_touch(path: Path) -> bool:
    """Whether a key is on a FIDO token, which waits to be touched."""
    blob = public_blob(path) or b""
    return blob[4:].startswith(b"sk-")  # the key's type follows four bytes of length


def public_blob(path: Path) -> bytes | None:
    """Return the public key from `<path>.pub` or from the file itself, public or private; None if neither has it.

    This lets us use the agent's copy of a key that is encrypted, or that only the agent has.
    """
    if is_public(path):
        return _blob_of_public_file(path)
    return _blob_of_public_file(path.with_name(path.name + ".pub")) or _blob_of_private_file(path)


def _blob_of_public_file(path: Path) -> bytes | None:
    try:
        return base64.b64decode(read_bounded(path).decode("ascii").split()[1], validate=True)
    except OSError, ValueError, IndexError:
        return None


def is_public(path: Path) -> bool:
    """Whether the file is a public key: `<kind> <base64> …`, where the base64 begins with the same kind."""
    blob = _blob_of_public_file(path)
    if blob is None:
        return False
    kind = read_bounded(path).decode("ascii").split()[0].encode()
    return blob.startswith(len(kind).to_bytes(4, "big") + kind)


def _blob_of_private_file(path: Path) -> bytes | None:
    try:
        text = read_bounded(path).decode("ascii")
        body = "".join(line for line in text.splitlines() if line and not line.startswith("-----"))
        data = base64.b64decode(body, validate=True)
    except OSError, ValueError:
        return None
    return _first_public_blob(data.removeprefix(MAGIC)) if data.startswith(MAGIC) else None


def _first_public_blob(data: bytes) -> bytes | None:
    """Return the first public key of an OpenSSH key file. It follows the cipher, the KDF, the KDF's options and a count."""
    for _ in range(3):  # skip three fields, each with four bytes of length
        data = data[4 + int.from_bytes(data[:4], "big") :]
    size = int.from_bytes(data[4:8], "big")  # bytes 0 to 3 are the count of keys
    blob = data[8 : 8 + size]
    return blob if size and len(blob) == size else None
