"""Decide whether a server's host key may be trusted, as OpenSSH would.

known_hosts files are read line by line: a line that cannot be read is skipped, never
fatal, because the file is the operator's and other programs write to it too.
"""

import base64
import fcntl
import hashlib
import hmac
import os
import re
import shlex
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from ..errors import HostKeyRefused
from ..local import durable, presence
from .ssh_config import KnownKey, Server

_appending = threading.Lock()  # makes looking a key up and recording it one step


@dataclass(frozen=True)
class OfferedKey:
    """A host key whose private half the server has proved to hold."""

    kind: str
    blob: bytes

    @property
    def fingerprint(self) -> str:
        return fingerprint(self.blob)


def fingerprint(blob: bytes) -> str:
    """SHA256 fingerprint in OpenSSH's form."""
    return "SHA256:" + base64.b64encode(hashlib.sha256(blob).digest()).decode().rstrip("=")


def covers(key: KnownKey, name: str) -> bool:
    """Whether a known_hosts line applies to `name`: by hash (`|1|…`), or by patterns, where a `!pattern` vetoes."""
    if key.names.startswith("|1|"):
        return matches_hash(key.names, name)
    patterns = key.names.lower().split(",")
    if any(matches(pattern[1:], name) for pattern in patterns if pattern.startswith("!")):
        return False
    return any(matches(pattern, name) for pattern in patterns if not pattern.startswith("!"))


def matches(pattern: str, name: str) -> bool:
    """Match with `*` and `?` only: brackets are literal in `[host]:port`."""
    expression = "".join({"*": ".*", "?": "."}.get(char, re.escape(char)) for char in pattern)
    return re.fullmatch(expression, name) is not None


def matches_hash(hashed: str, name: str) -> bool:
    """Match a hashed name, `|1|salt|HMAC-SHA1`."""
    try:
        salt, digest = (base64.b64decode(part, validate=True) for part in hashed[3:].split("|"))
    except ValueError:
        return False
    return hmac.compare_digest(hmac.digest(salt, name.encode(), "sha1"), digest)


def read(file: Path) -> Iterator[KnownKey]:
    """Yield the usable lines of one file; a file that is not there has none."""
    try:
        text = file.read_text("utf-8", "replace")
    except OSError:
        return
    for number, line in enumerate(text.splitlines(), 1):
        key = parse(line, file, number)
        if key is not None:
            yield key


def parse(line: str, file: Path, number: int) -> KnownKey | None:
    """Read one line; None for comments, certificate authorities and garbage."""
    fields = line.split()
    if not fields or fields[0].startswith("#") or fields[0] == "@cert-authority":
        return None
    revoked = fields[0] == "@revoked"
    if revoked:
        fields = fields[1:]
    elif fields[0].startswith("@"):
        return None
    if len(fields) < 3:
        return None
    names, kind, encoded = fields[:3]  # [@revoked] NAMES KIND BASE64 [COMMENT]
    try:
        blob = base64.b64decode(encoded, validate=True)
    except ValueError:
        return None
    if not is_complete_key(kind, blob):
        return None
    return KnownKey(names, kind, blob, revoked=revoked, file=file, line=number)


def is_complete_key(kind: str, blob: bytes) -> bool:
    """Whether a key blob names its own kind, and its fields fill it exactly."""
    fields = []
    while blob:  # each field is four bytes of length, then its data
        size = int.from_bytes(blob[:4], "big")
        if len(blob) < 4 + size:
            return False
        fields.append(blob[4 : 4 + size])
        blob = blob[4 + size :]
    return len(fields) > 1 and fields[0] == kind.encode()


def known_keys(server: Server) -> list[KnownKey]:
    """Return the server's keys from its known_hosts files, in their order, and then those in memory."""
    stored = [key for file in server.known_hosts for key in read(file) if covers(key, server.key_name)]
    return stored + [key for key in server.keys_in_memory or () if key.names == server.key_name]


def known_kinds(server: Server) -> tuple[str, ...]:
    """The kinds of key to ask the server for first: those we could verify."""
    return tuple(dict.fromkeys(key.kind for key in known_keys(server) if not key.revoked))


def verify(server: Server, offered: OfferedKey, host: str) -> None:
    """Accept a known key, and record a new one if new keys are accepted. Raise HostKeyRefused for any other.

    `host` is the name that the operator sees in messages.
    """
    if server.revocations:  # this refusal makes the caller try ssh, and is shown only if ssh fails too
        raise HostKeyRefused(
            f"{host}: RevokedHostKeys is set for {server}. Only ssh can check that file, and ssh could not log in",
            f"run `{server.ssh_command}` to see why",
        )
    with _appending:
        stored_keys = known_keys(server)
        refuse_revoked(stored_keys, offered, server, host)
        if any(key.blob == offered.blob and not key.revoked for key in stored_keys):
            return
        if valid_keys := [key for key in stored_keys if not key.revoked]:
            raise changed_key_error(valid_keys, offered, server, host)
        if is_known_without_port(server, offered):
            return
        if not server.accept_new:
            raise unknown_key_error(offered, server, host)
        if server.keys_in_memory is None:  # not a read-only run
            append(server, offered, host)
        else:
            new_key = KnownKey(
                server.key_name,
                offered.kind,
                offered.blob,
                revoked=False,
                file=Path("(seen just now)"),
                line=0,
            )
            server.keys_in_memory.append(new_key)


def refuse_revoked(stored_keys: Iterable[KnownKey], offered: OfferedKey, server: Server, host: str) -> None:
    for key in stored_keys:
        if key.revoked and key.blob == offered.blob:
            raise HostKeyRefused(
                f"{host}: {server} offers a host key that is marked as revoked: {offered.kind} {offered.fingerprint} "
                f"({key.file}:{key.line})",
                "do not connect: another machine may be posing as the host. Give the host a new host key",
            )


def is_known_without_port(server: Server, offered: OfferedKey) -> bool:
    """Whether the offered key is stored under the host's name without a port. OpenSSH accepts it then for any port."""
    if server.alias or server.port == 22:
        return False
    name = server.host.lower()
    stored_keys = [key for file in server.known_hosts for key in read(file) if covers(key, name)]
    matching = [key for key in stored_keys if key.blob == offered.blob]
    return bool(matching) and not any(key.revoked for key in matching)


def append(server: Server, offered: OfferedKey, host: str) -> None:
    """Add a key to the first known_hosts file, under a lock that other processes honour too."""
    file = server.known_hosts[0]
    try:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        handle = os.open(file, os.O_RDWR | os.O_APPEND | os.O_CREAT, 0o600)
    except OSError as error:
        raise HostKeyRefused(
            f"{host}: cannot save the new host key of {server} in {file}: {error.strerror}",
            f"make {file} writable, or set `ssh.known_hosts` to another file",
        ) from error
    with os.fdopen(handle, "ab") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        added_meanwhile = [key for key in read(file) if covers(key, server.key_name)]  # by another process
        if added_meanwhile and all(key.blob != offered.blob for key in added_meanwhile):
            raise changed_key_error(added_meanwhile, offered, server, host)
        if not added_meanwhile:
            stream.write(line_for(file, server, offered))
            stream.flush()
            if presence.is_file(file):  # it may be /dev/null
                durable.sync(stream.fileno())


def line_for(file: Path, server: Server, offered: OfferedKey) -> bytes:
    """The line to add. It starts with a newline if the file does not end with one."""
    with file.open("rb") as stream:
        size = stream.seek(0, os.SEEK_END) if presence.is_file(file) else 0  # it may be /dev/null
        stream.seek(max(0, size - 1))
        gap = b"\n" if size and stream.read(1) != b"\n" else b""
    key = base64.b64encode(offered.blob).decode()
    return gap + f"{server.key_name} {offered.kind} {key}\n".encode()


def unknown_key_error(offered: OfferedKey, server: Server, host: str) -> HostKeyRefused:
    """Say what was offered, where we looked, and the ways to trust it."""
    files = ", ".join(str(file) for file in server.known_hosts)
    folder = server.known_hosts[0].parent
    make_folder = (
        "" if presence.surely(presence.is_dir, folder) else f"mkdir -p -m 700 {shlex.quote(str(folder))} && "
    )
    scan = f"{make_folder}ssh-keyscan -p {server.port} {server.host} >> {shlex.quote(str(server.known_hosts[0]))}"
    or_scan = f", or (without a jump host) run `{scan}`"
    if server.alias or server.proxy_command:
        or_scan = ""  # ssh-keyscan would record another name, or not reach the server
    return HostKeyRefused(
        f"{host}: the host key of {server} is unknown. The host offers {offered.kind} {offered.fingerprint}, and "
        f"{server.key_name} is not in {files}",
        f"{_how_to_compare(offered)}. If the fingerprint matches, "
        f"log in once with `{server.ssh_command}`{or_scan}. "
        "To trust new hosts automatically, set `ssh: {host_keys: accept-new}`",
    )


def changed_key_error(
    stored_keys: list[KnownKey], offered: OfferedKey, server: Server, host: str
) -> HostKeyRefused:
    """Show both fingerprints, where the old key is stored, and what to do."""
    old = next((key for key in stored_keys if key.kind == offered.kind), stored_keys[0])
    return HostKeyRefused(
        f"{host}: the host key of {server} has changed: the known key is {old.kind} {fingerprint(old.blob)} "
        f"({old.file}:{old.line}), but the host offers {offered.kind} {offered.fingerprint}",
        f"an attacker may be intercepting the connection. First {_how_to_compare(offered)}. Only if that shows the offered "
        f"fingerprint, run `ssh-keygen -R '{server.key_name}' -f {old.file}`, log in once with `{server.ssh_command}`, "
        "then run the task again",
    )


def _how_to_compare(offered: OfferedKey) -> str:
    """Give the command that prints the host's own fingerprint of the offered type; other types would not match."""
    kind = next((kind for kind in ("ecdsa", "rsa") if kind in offered.kind), "ed25519")
    return f"run `ssh-keygen -lf /etc/ssh/ssh_host_{kind}_key.pub` on the host's console"
