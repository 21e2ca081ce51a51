"""What must never be shown: secret bytes, and logins inside URLs."""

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
    user: str
    password: Secret


HIDDEN = "…"
"""Replaces a secret."""

# The login in a URL, from `://` to `@`: `://bob:pa/ss@` or `://token@`, but not a port, as in `://host:2379/a@b`.
_LOGIN = re.compile(
    r"(?:://|(?<=http):/|(?<=https):/)"  # a URL that was read as a path has only one slash
    r"(?!/|user:password@)(?:"  # the literal `user:password@` is the example in our hints, and stays
    r"[^\s/?#@\[\],:]*:(?!\d{1,5}(?:[\s/?#,;'\"`)]|$))[^\s]{0,300}"  # user:password, also one that is not escaped
    r"|(?P<user>[^\s/?#@,'\"`]+)"  # or only a user
    r")@"
)
_SIGNED = re.compile(
    r"(?i)(?<=[?&])([a-z0-9_-]*(?:sig|signature|token|secret|password|credential)=)[^\s&'\"`]+"
)
"""A secret query parameter, such as `&X-Amz-Signature=…`. The group is its name with the `=`."""
_QUOTED = re.compile(r"(['\"][^'\"@:]*(?:://[^'\"@:]*)?):(?!//)[^'\"]*@")
"""A login inside quotes, with or without a scheme. The group is the part before the password."""
_PUBLIC_USER_SCHEMES = ("sftp", "ssh", "scp")
"""Schemes whose user name is not a secret. In other URLs the user may be a token."""


def redact(text: str) -> str:
    """Return a text without the logins and signatures of the addresses in it."""
    if ":/" not in text:
        return text

    def hide(match: re.Match[str]) -> str:
        scheme = text[max(0, match.start() - 4) : match.start()].lower()  # its last four letters
        is_public = match["user"] and scheme.endswith(_PUBLIC_USER_SCHEMES)
        return match[0] if is_public else f"://{HIDDEN}@"

    return _SIGNED.sub(rf"\1{HIDDEN}", _LOGIN.sub(hide, text))


def redact_quotes(text: str) -> str:
    """Redact a message, including its quoted parts that are not whole URLs: `'user:password@host'`."""
    return _QUOTED.sub(rf"\1:{HIDDEN}@", redact(text))


def redact_all(value: object) -> object:
    """Return a document of texts, lists and maps without the logins in it."""
    if isinstance(value, str):
        return redact(value)
    if isinstance(value, dict):
        return {key: redact_all(item) for key, item in value.items()}
    return [redact_all(item) for item in value] if isinstance(value, list | tuple) else value


def split_login(address: str) -> tuple[str, Login | None]:
    """Split a URL into the part that may be shown and its login."""
    scheme, slashes, rest = address.partition("://")
    host = re.split("[/?#]", rest, maxsplit=1)[0]
    credentials, at, _ = host.rpartition("@")
    if not at:
        return address, None
    user, _, password = credentials.partition(":")
    login = Login(unquote(user), Secret(unquote(password).encode()))
    return scheme + slashes + rest[len(credentials) + 1 :], login
