"""A backup location as written in an inventory or on a command line: a folder or a URL."""

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from . import value_checks
from .model import KeepSpec
from .yamltree import InventoryFault

KINDS = {
    "sftp": "sftp://[user@]host[:port]/path",
    "s3": "s3://bucket/prefix",
    "gs": "gs://bucket/prefix",
    "az": "az://container/prefix",
}
"""The supported URL schemes, and the form of each."""
PKI = ".pki.age"
"""Follows the name of a backup in the name of the certificate store that was saved with it."""
OPTIONS = ("endpoint", "region")
"""The query options of an `s3://` URL, for reaching a store that is not Amazon's."""
ALL = f"a folder, {', '.join(KINDS.values())}"  # all forms, for messages

_SCHEME = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*)://")
_AS_SCP = re.compile(r"[A-Za-z0-9._-]+(@[A-Za-z0-9._-]+)?:")  # [user@]host: as scp takes it
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")
_ENDPOINT = re.compile(r"https?://[^\s/?#@]+/?")


@dataclass(frozen=True)
class StoreAddress:
    """The parts of a backup location's URL."""

    kind: str
    host: str
    """The server, or the bucket of an object store."""
    path: str
    """The path on a server, with its leading `/`; or the prefix in a bucket, without one."""
    user: str | None = None
    port: int | None = None
    options: Mapping[str, str] = field(default_factory=dict)


def is_address(text: str) -> bool:
    """Whether this is a URL rather than a folder."""
    return _SCHEME.match(text) is not None


def folder_path(text: str, inventory: Path) -> Path:
    """Return the folder that an inventory names: a relative one is relative to that file."""
    return Path(os.path.normpath(inventory.absolute().parent / Path(text).expanduser()))


def check_location(text: str) -> str:
    """Check one backup location; ValueError names the supported kinds."""
    if is_address(text):
        parse(text)
    elif not text or any(ord(char) < 32 for char in text):
        raise ValueError(f"{text!r} is not a backup location; expected {ALL}")
    elif _AS_SCP.match(text):
        host, _, path = text.partition(":")
        if host.lower() in KINDS:
            raise ValueError(f"{text!r} is missing a slash; expected {KINDS[host.lower()]}")
        url_path = path if path.startswith("/") else f"/~/{path}"
        raise ValueError(f"{text!r} uses scp syntax; expected sftp://{host}{url_path}")
    return text


def parse(text: str) -> StoreAddress:
    """Parse a URL; ValueError says what is wrong with it, and never shows a password."""
    scheme = _SCHEME.match(text)
    kind = scheme[1].lower() if scheme else ""
    if kind not in KINDS:
        raise ValueError(f"{kind or 'such'}:// URLs are not supported; expected {ALL}")
    if re.match(r"[^/?#]*:[^/?#]*@", text.partition("://")[2]):  # user:password@
        raise ValueError(f"the URL must not contain a password; expected {KINDS[kind]}")
    try:
        parts = urlsplit(text)
        port = parts.port
    except ValueError:
        raise ValueError(f"{text!r} is not a valid URL; expected {KINDS[kind]}") from None
    if kind == "sftp":
        return _check_server(
            text, StoreAddress(kind, parts.hostname or "", unquote(parts.path), parts.username, port)
        )
    if port or parts.username or not _NAME.fullmatch(parts.netloc) or parts.fragment:
        raise ValueError(f"{text!r} does not name a bucket; expected {KINDS[kind]}")
    options = dict(parse_qsl(parts.query, keep_blank_values=True))
    _refuse_other_options(kind, options)
    return StoreAddress(kind, parts.netloc, unquote(parts.path).strip("/"), options=options)


def _check_server(text: str, address: StoreAddress) -> StoreAddress:
    if not address.host or address.host.startswith("-") or "?" in text or "#" in text:
        raise ValueError(f"{text!r} does not name a server; expected {KINDS['sftp']}")
    if len(address.path) < 2:  # empty, or only the slash
        raise ValueError(
            f"{text!r} does not name a folder; expected {KINDS['sftp']}, with /~/path for one in the home directory"
        )
    return address


def _refuse_other_options(kind: str, options: Mapping[str, str]) -> None:
    allowed = OPTIONS if kind == "s3" else ()
    if unknown := [name for name in options if name not in allowed]:
        expected = f"only {' and '.join(allowed)}" if allowed else "no options"
        about_secrets = "; keys and tokens come from the environment" if "s3" in kind else ""
        raise ValueError(
            f"unknown option `{unknown[0]}` after the `?` of {kind}://…; expected {expected}{about_secrets}"
        )
    if "endpoint" in options and not _ENDPOINT.fullmatch(options["endpoint"]):
        raise ValueError(
            f"the endpoint {options['endpoint']!r} is not a valid URL; expected https://host[:port]"
        )


def copy_command(address: str, name: str) -> str:
    """Return the command that copies a file from a URL into the current folder, with that storage's own tool."""
    store = parse(address)
    if store.kind == "sftp":
        host = f"{store.user}@{store.host}" if store.user else store.host
        port = ("-P", str(store.port)) if store.port else ()
        return shlex.join(("scp", *port, f"{host}:{store.path.removeprefix('/~/').rstrip('/')}/{name}", "."))
    file = f"{store.path}/{name}".lstrip("/")
    if store.kind == "az":
        argv = ("az", "storage", "blob", "download", "-c", store.host, "-n", file, "-f", name)
        return f'{shlex.join(argv)} --account-name "$AZURE_STORAGE_ACCOUNT_NAME"'
    tool = ("aws", "s3") if store.kind == "s3" else ("gcloud", "storage")
    flags = {"endpoint": "--endpoint-url", "region": "--region"}
    options = [word for option, value in store.options.items() for word in (flags[option], value)]
    return shlex.join((*tool, "cp", f"{store.kind}://{store.host}/{file}", ".", *options))


def errors(backup: Mapping[str, object]) -> Iterator[InventoryFault]:
    """List contradictions under `backup`. Values of the wrong type are left to the schema."""
    keep = backup.get("keep")
    defaults = asdict(KeepSpec())
    if isinstance(keep, Mapping):
        counts = (keep.get(period, default) for period, default in defaults.items())
        if not any(map(value_checks.parse_number, counts)):
            text = "this would keep no backups; set at least one count above 0, such as `last: 7`"
            yield InventoryFault(("backup", "keep"), text, key=True)
    if backup.get("with_pki") is True and not backup.get("encrypt"):
        text = "the CA keys are stored only in encrypted form; add recipients to `backup.encrypt`"
        yield InventoryFault(("backup", "with_pki"), text, key=True)
    to = backup.get("to")
    locations = to if isinstance(to, list) else []
    for number, location in enumerate(locations):
        earlier = [str(other).rstrip("/") for other in locations[:number]]
        if isinstance(location, str) and location.rstrip("/") in earlier:
            yield InventoryFault(("backup", "to", number), f"{location} is given twice; remove one")
