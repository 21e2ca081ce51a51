"""What must never be shown: bytes that hide themselves, and logins that stand in addresses."""

from __future__ import annotations

import re
from dataclasses import dataclass
from urllib.parse import unquote


@dataclass(frozen=True)
class Secret:
    """Private key material or a password; its `repr` and `str` are redacted."""

    reveal: bytes

    def __repr__(self) -> str:
        return "Secret(…)"

    __str__ = __repr__


@dataclass(frozen=True)
class Login:
    """A user and a password."""

    user: str
    password: Secret


HIDDEN = "…"
"""Stands where a secret was."""

_LOGIN = re.compile(
    r"(?:://|(?<=http):/|(?<=https):/)(?!/|user:password@)(?:"  # taken for a path it has one slash; so we explain it
    r"[^\s/?#@\[\],:]*:(?!\d{1,5}(?:[\s/?#,;'\"`)]|$))[^\s]{0,300}"  # user:password, also one that is not escaped
    r"|(?P<user>[^\s/?#@,'\"`]+)"
    r")@"
)
_SIGNED = re.compile(
    r"(?i)(?<=[?&])([a-z0-9_-]*(?:sig|signature|token|secret|password|credential)=)[^\s&'\"`]+"
)
"""What signs an address: of a cloud's store, say."""
_QUOTED = re.compile(r"(['\"][^'\"@:]*(?:://[^'\"@:]*)?):(?!//)[^'\"]*@")
_OPEN = ("sftp", "ssh", "scp")
"""Addresses whose user alone is no secret; elsewhere a token may stand in its place."""


def redacted(text: str) -> str:
    """Return a text without the logins and signatures of the addresses in it."""
    if ":/" not in text:
        return text

    def hide(found: re.Match[str]) -> str:
        known = found["user"] and text[max(0, found.start() - 4) : found.start()].lower().endswith(_OPEN)
        return found[0] if known else f"://{HIDDEN}@"

    return _SIGNED.sub(rf"\1{HIDDEN}", _LOGIN.sub(hide, text))


def redacted_quotes(text: str) -> str:
    """Do the same to what a message quotes, also where it is no whole address: `'user:password@host'`."""
    return _QUOTED.sub(rf"\1:{HIDDEN}@", redacted(text))


def redacted_all(value: object) -> object:
    """Return a document of texts, lists and maps without the logins in it."""
    if isinstance(value, str):
        return redacted(value)
    if isinstance(value, dict):
        return {key: redacted_all(each) for key, each in value.items()}
    return [redacted_all(each) for each in value] if isinstance(value, list | tuple) else value


def split_login(address: str) -> tuple[str, Login | None]:
    """Part an address of the web into what may be shown, and the login in it."""
    scheme, slashes, rest = address.partition("://")
    host = re.split("[/?#]", rest, maxsplit=1)[0]
    given, at, _ = host.rpartition("@")
    if not at:
        return address, None
    user, _, password = given.partition(":")
    login = Login(unquote(user), Secret(unquote(password).encode()))
    return scheme + slashes + rest[len(given) + 1 :], login
