"""Encrypt ("seal") and decrypt ("open") CA keys: age files, protected by a passphrase or an identity (a private key).

Passphrases and decrypted keys stay in memory until the run ends, so the operator is asked only once.
"""

import fcntl
import os
import shlex
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import pyrage
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization as keys

from ..desired.inventory.encoding import read_bounded
from ..desired.inventory.model import CaKeySpec
from ..errors import UsageError
from ..local import presence
from ..values.secret import Secret

Ask = Callable[[str], Secret]
"""Shows a prompt, and returns the passphrase that is typed."""
Opener = Callable[[bytes, str], Secret]
"""Decrypts the content of an age file; the path is for messages and prompts."""

HEADER = b"age-encryption.org/v1\n"
_SCRYPT = b"-> scrypt "
TRIES = 5
"""How often to try a decryption with a passphrase. The library gives up if this computer is busy."""
PAUSE = 1.0
"""The seconds between two of these tries."""
MIN_WORK_FACTOR = 15
"""The work factor (log2) that a passphrase should have at least. The library picks the factor by measuring this
computer, so it picks too little when the computer is busy."""
SEALINGS = 3
"""How often to encrypt, at most, to reach `MIN_WORK_FACTOR`."""
_INVENTORY_KEY = "`pki.ca_key.passphrase`"


@dataclass(frozen=True)
class Sealed:
    """The content of a `.key.age` file, and the function that decrypts it."""

    content: bytes = field(repr=False)
    place: str  # the file's path, for messages
    opener: Opener = field(repr=False, compare=False)

    def open(self) -> Secret:
        """Decrypt it; UsageError if the passphrase is wrong."""
        return self.opener(self.content, self.place)


def by_passphrase(content: bytes) -> bool:
    """Whether an age file is protected by a passphrase. Its header then has one entry, which begins with `scrypt`."""
    return content.startswith(HEADER + _SCRYPT)


def _require_age_file(content: bytes, place: str) -> None:
    """Refuse a file that age did not write, before asking for a passphrase."""
    if not content.startswith(HEADER):
        raise UsageError(
            f"{place} is not an age-encrypted file", "restore it from a backup, or give the right file"
        )


@dataclass
class Passphrase:
    """A passphrase from the source that the operator chose: a prompt, the environment or a file descriptor."""

    source: str = "ask"  # or env:NAME, or fd:NUMBER
    ask: Ask | None = None
    known: Secret | None = None  # the passphrase, once it has been read
    by: str = _INVENTORY_KEY
    """The inventory key or flag that sets the source; for messages."""
    noun: str = "passphrase"  # what messages call it
    descriptor_problem: str = field(init=False)
    """Why its file descriptor is unusable. Checked early, because this process may later reuse that number."""

    def __post_init__(self) -> None:
        kind, _, argument = self.source.partition(":")
        self.descriptor_problem = _why_unreadable(int(argument)) if kind == "fd" else ""

    def get(self, purpose: str, *, new: bool = False) -> Secret:
        """Read the passphrase, once per run. A new passphrase must be typed twice.

        `purpose` follows the noun in prompts and messages, such as "of FILE".
        """
        if self.known is None:
            self.known = self._read(purpose, new=new)
        if not self.known.reveal.strip():
            self.known = None
            raise UsageError.unchanged(
                f"the {self.noun} {purpose} is empty", f"give a {self.noun} that is not empty"
            )
        return self.known

    @property
    def obstacle(self) -> str:
        """Why it could not be read now; empty if it could."""
        kind, _, argument = self.source.partition(":")
        if self.known is not None:
            return ""
        if kind == "env":
            return "" if os.environ.get(argument) else f"${argument} is not set"
        if kind == "fd":
            return self.descriptor_problem and f"file descriptor {argument} cannot be read"
        return "" if self.ask else "there is no terminal to ask for it"

    def of_each(self, purpose: str) -> Secret:
        """Prompt for each file, as each may have its own passphrase. Other sources give one for all."""
        return replace(self, known=None).get(purpose) if self.source == "ask" else self.get(purpose)

    def _read(self, purpose: str, *, new: bool) -> Secret:
        kind, _, argument = self.source.partition(":")
        if kind == "env":
            if argument not in os.environ:
                raise UsageError(
                    f"the {self.noun} {purpose} should be in ${argument}, which is not set",
                    f"set it, or choose another source with {self.by}: ask, env:NAME or fd:NUMBER",
                )
            return Secret(os.environ[argument].encode())
        if kind == "fd":
            return self._from_descriptor(int(argument), purpose)
        if self.ask is None:
            raise UsageError(
                f"the {self.noun} {purpose} is required, but there is no terminal to ask for it",
                f"run the task from a terminal, or choose another source with {self.by}: env:NAME or fd:NUMBER",
            )
        typed = self.ask(f"{'New passphrase' if new else self.noun.capitalize()} {purpose}")
        if new and self.ask(f"Repeat the new passphrase {purpose}") != typed:
            raise UsageError.unchanged("the two passphrases differ", "run the task again")
        return typed

    def _from_descriptor(self, number: int, purpose: str) -> Secret:
        content = b""
        failure = self.descriptor_problem
        if not failure:
            try:
                with os.fdopen(number, "rb", closefd=False) as stream:
                    content = stream.read() or b""
            except OSError as error:
                failure = os.strerror(error.errno or 0)
        if failure:
            raise UsageError(
                f"the {self.noun} {purpose} cannot be read from file descriptor {number}: {failure}",
                f"for example: … {number}< FILE",
            )
        return Secret(content.removesuffix(b"\n").removesuffix(b"\r"))


def _why_unreadable(number: int) -> str:
    """Say why a descriptor cannot be read; nothing is read from it."""
    try:
        mode = fcntl.fcntl(number, fcntl.F_GETFL) & os.O_ACCMODE
    except OSError as error:
        return os.strerror(error.errno or 0)
    return "it is open for writing only" if mode == os.O_WRONLY else ""


@dataclass
class Keyring:
    """Encrypts and decrypts a cluster's CA keys. Create it before opening any file, which might take the `fd:NUMBER`."""

    spec: CaKeySpec = field(default_factory=CaKeySpec)
    ask: Ask | None = None
    opened: dict[bytes, Secret] = field(default_factory=dict)  # decrypted keys, by the encrypted content
    passphrase: Passphrase = field(init=False)

    def __post_init__(self) -> None:
        self.passphrase = Passphrase(self.spec.passphrase, self.ask)

    def open(self, content: bytes, place: str) -> Secret:
        """Decrypt a key file, once per run; UsageError if the passphrase or identity is wrong."""
        if content not in self.opened:
            self.opened[content] = self._open(content, place)
        return self.opened[content]

    def why_cannot_open(self, content: bytes) -> str:
        """Say what is missing to decrypt a key file, without trying; empty if nothing is."""
        if by_passphrase(content):
            return (
                self.passphrase.obstacle
                and f"the CA's key needs a passphrase, and {self.passphrase.obstacle}"
            )
        has_identity = self.spec.identity and os.access(self.spec.identity, os.R_OK)
        return (
            "" if has_identity else "the CA's key is encrypted, and `pki.ca_key.identity` cannot be read here"
        )

    def seal(self, key: Secret, purpose: str) -> bytes:
        """Encrypt a key as the inventory says. Encryption for recipients is tested by decrypting, which is cheap there."""
        if self.spec.protect == "passphrase":
            sealed = encrypt(key, self.passphrase.get(purpose, new=True))
        else:
            sealed = encrypt(key, self.spec.recipients)
            self.prove(sealed, key, purpose.removeprefix("for "))  # `purpose` is "for the CA keys of …"
        self.opened[sealed] = key
        return sealed

    def refuse_missing_secret(self, purpose: str) -> None:
        """Refuse if `seal` would lack its passphrase or its identity file. Asks for nothing, and decrypts nothing."""
        will_ask = self.passphrase.source == "ask" and self.ask is not None
        if self.spec.protect == "passphrase" and not will_ask:
            self.passphrase.get(purpose)
        if self.spec.protect == "age" and self.spec.identity:
            _read_identity_file(self.spec.identity)

    def prove(self, sealed: bytes, key: Secret, place: str) -> None:
        """Decrypt what was just encrypted; UsageError if the result is not the key."""
        if self._open(sealed, place) != key:
            raise UsageError.unchanged(f"{place}: a test decryption did not return the original key")

    def _open(self, content: bytes, place: str) -> Secret:
        _require_age_file(content, place)
        if by_passphrase(content):
            return decrypt(content, place, self.passphrase.get(f"of {place}"))
        if self.spec.identity is None:
            raise UsageError(
                f"cannot decrypt {place}: an age identity is required, but none is given",
                "set `pki.ca_key.identity` to the identity file (for a backup, you can also use --identity)",
            )
        return decrypt(content, place, self.spec.identity, self.ask)


def encrypt(content: Secret, to: Secret | Sequence[str]) -> bytes:
    """Encrypt for a passphrase (age's scrypt, about a second of work) or for recipients."""
    if isinstance(to, Secret):
        return _passphrase_encrypt(content, _decode(to))
    return bytes(pyrage.encrypt(content.reveal, [parse_recipient(recipient) for recipient in to]))


def _passphrase_encrypt(content: Secret, passphrase: str) -> bytes:
    """Encrypt for a passphrase; of several tries, keep the one with the highest work factor."""
    best = b""
    for _ in range(SEALINGS):
        best = max(best, bytes(pyrage.passphrase.encrypt(content.reveal, passphrase)), key=work_factor)
        if work_factor(best) >= MIN_WORK_FACTOR:
            break
    return best


def work_factor(content: bytes) -> int:
    """Return the work factor (log2) that an age file states for its passphrase; 0 if it has no passphrase."""
    if not by_passphrase(content):
        return 0
    stanza = content.split(b"\n", 2)[1]  # -> scrypt SALT FACTOR
    return int(stanza.split()[-1])


def decrypt(content: bytes, place: str, by: Secret | Path, ask: Ask | None = None) -> Secret:
    """Decrypt with a passphrase or an identity file; UsageError names the one that failed."""
    _require_age_file(content, place)
    try:
        if isinstance(by, Secret):
            return _passphrase_decrypt(content, place, _decode(by))
        return Secret(pyrage.decrypt(content, read_identities(by, ask)))
    except pyrage.DecryptError as error:
        how = "the passphrase" if isinstance(by, Secret) else f"the identity {by}"
        raise UsageError.unchanged(
            f"cannot decrypt {place}: {how} is wrong, or the file is damaged ({error})",
            "run the task again with the right passphrase or identity",
        ) from error


def _passphrase_decrypt(content: bytes, place: str, passphrase: str) -> Secret:
    """Decrypt with a passphrase. The library estimates the time first and gives up on a busy computer, so retry."""
    for _ in range(TRIES):
        try:
            return Secret(pyrage.passphrase.decrypt(content, passphrase))
        except pyrage.DecryptError as error:
            if "Excessive work" not in str(error):
                raise
            time.sleep(PAUSE)
    raise UsageError.unchanged(
        f"cannot decrypt {place}: this computer is too busy, "
        "or much slower than the one that encrypted the file",
        "run the task again when this computer is less busy",
    )


def _decode(passphrase: Secret) -> str:
    try:
        return passphrase.reveal.decode()
    except UnicodeDecodeError:
        raise UsageError.unchanged("the passphrase is not UTF-8 text") from None


def parse_recipient(text: str) -> object:
    """Parse an age recipient or an SSH public key; UsageError says what is expected."""
    kind = pyrage.x25519.Recipient if text.startswith("age1") else pyrage.ssh.Recipient
    try:
        return kind.from_str(text)
    except pyrage.RecipientError as error:
        raise UsageError(f"{text!r} is not a valid recipient: {error}", _recipient_hint(text)) from error


def _recipient_hint(text: str) -> str:
    """Explain what a recipient is. A common mistake is to give a file name instead of its content."""
    if presence.surely(presence.is_file, Path(text).expanduser()):
        return f'give the content of the file, not its name: "$(cat {shlex.quote(text)})"'
    return "give an age recipient (age1…, from `age-keygen -y`) or an SSH public key (ssh-ed25519 AAAA… or ssh-rsa AAAA…)"


def read_identities(path: Path, ask: Ask | None = None) -> list[object]:
    """Read a file as `age-keygen` writes it, or an SSH private key. Its passphrase is asked for, if it has one."""
    content = _read_identity_file(path)
    lines = content.decode("utf-8", "replace").splitlines()
    age_keys = [line.strip() for line in lines if line.strip().startswith("AGE-SECRET-KEY-")]
    try:
        if age_keys:
            return [pyrage.x25519.Identity.from_str(key) for key in age_keys]
        return [pyrage.ssh.Identity.from_buffer(_unlock_ssh_key(content, path, ask) if ask else content)]
    except pyrage.IdentityError as error:
        raise UsageError(
            f"{path} does not contain a usable identity: {error}",
            "give an age identity file, or an SSH private key (ed25519, RSA) without a passphrase",
        ) from error


def _read_identity_file(path: Path) -> bytes:
    try:
        return read_bounded(path)
    except OSError as error:
        raise UsageError(f"the identity {path} cannot be read: {error.strerror}") from error


def _unlock_ssh_key(content: bytes, path: Path, ask: Ask) -> bytes:
    """Decrypt an SSH private key that has a passphrase, because age's library cannot read such a key."""
    try:
        with suppress(ValueError, UnsupportedAlgorithm):  # age's library says what is wrong with it
            keys.load_ssh_private_key(content, password=None)
        return content
    except TypeError:  # the key is encrypted
        phrase = ask(f"Passphrase of {path}")
    try:
        key = keys.load_ssh_private_key(content, phrase.reveal)
    except ValueError, TypeError:
        raise UsageError(f"the passphrase of {path} is wrong", "run the task again") from None
    return key.private_bytes(keys.Encoding.PEM, keys.PrivateFormat.OpenSSH, keys.NoEncryption())
