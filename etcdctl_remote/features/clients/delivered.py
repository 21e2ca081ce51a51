"""Read the files that we delivered to a client's directory, on a host or on this computer.

A *set* is a subdirectory with one version of all those files. The links `current` and `loaded` each name a set.
"""

import hashlib
import re
import stat
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from ... import scripts
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClientSpec
from ...errors import Failed, Refused
from ...local import presence
from ...observed.host.file_state import PathState
from ...remote.host import Command, Host
from ...values import untrusted
from ..monitoring import files as monitoring
from .files import CA, CERTIFICATE, CURRENT, ENDPOINTS, KEY, LOADED, SOURCE

_MONITORING = (monitoring.CONFIG, monitoring.TARGETS, monitoring.RULES)
_TEXTS = (SOURCE, ENDPOINTS, CA, CERTIFICATE, *_MONITORING)


@dataclass(frozen=True)
class Delivered:
    current: str = ""
    """The name of the set in use; empty if there is none."""
    loaded: str = ""  # the name of the set that the client last reloaded
    files: Mapping[str, PathState] = field(default_factory=dict)
    """The files of the set in use, by name. On this computer they have no owner or mode to compare."""
    texts: Mapping[str, bytes] = field(default_factory=dict)
    """The content of the files in `_TEXTS`, none of which is a secret."""
    addresses: frozenset[str] = frozenset()
    """The addresses of the client's host."""
    outdated_mount: bool = False
    """Whether a container has mounted an earlier set, which lacks the present files."""
    deleted_mount: bool = False
    """Whether a container has mounted files that no longer exist."""

    @property
    def endpoints(self) -> list[str]:
        return self.texts.get(ENDPOINTS, b"").decode("latin-1").replace(",", " ").split()

    @property
    def group(self) -> str | None:
        """The group that may read the key; None if only its owner may."""
        key = self.files.get(KEY)
        return key.group if key and key.mode & stat.S_IRGRP else None

    @property
    def monitoring_files(self) -> dict[str, bytes]:
        """Prometheus's files that depend on the members' settings."""
        return {name: self.texts[name] for name in _MONITORING if self.texts.get(name)}

    def has(self, file: FileSpec) -> bool:
        """Whether the set in use has this content under this name, with these rights."""
        present = self.files.get(file.path.rpartition("/")[2])
        if present is None or present.sha256 != file.sha256:
            return False
        if not present.owner:  # a file on this computer
            return True
        return (present.mode, present.owner, present.group) == (file.mode, file.owner, file.group)


def observe_on_host(host: Host, client: ClientSpec) -> Delivered:
    """Look at a client's directory; Refused if its files could not be put there."""
    words = (client.to, client.group or "root")
    about = f"look at {client.to}"
    command = Command(scripts.load("clients/observe"), words, about=about, writes=False)
    answer = scripts.sections(host.run(command).text)
    if "end" not in answer:
        raise Failed(f"{host.name}: {about}: the output ended early", "run the task again")
    if place := untrusted.line("".join(answer.get("open", ())), 200):  # a directory that is open to others
        hint = f"set `clients.{client.name}.to` to a directory that only root can change"
        raise Refused(f"{host.name}: another user than root can change {place}", hint)
    if not answer.get("group"):
        hint = f"install the application there first, or correct `clients.{client.name}.group`"
        raise Refused(f"{host.name}: there is no group {client.group}", hint)
    return read(answer)


def read(answer: Mapping[str, list[str]]) -> Delivered:
    """Read the sections of the script's output. Lines of another form are skipped."""

    def text(name: str) -> str:
        return "\n".join(answer.get(name, ()))

    sums = {name: digest for digest, name in re.findall(r"^([0-9a-f]{64})  (\S+)$", text("sums"), re.M)}
    files = {
        name: PathState("file", int(mode, 8), owner, group, sums.get(name))
        for name, mode, owner, group in re.findall(r"^(\S+) ([0-7]{1,4}) (\S+) (\S+)$", text("stat"), re.M)
    }
    texts = {name: untrusted.from_base64(text(name)) or b"" for name in _TEXTS}
    addresses = frozenset(re.findall(r" inet6? ([0-9a-f.:]{2,45})", text("addresses")))
    return Delivered(
        current=untrusted.line(text(CURRENT), 64),
        loaded=untrusted.line(text(LOADED), 64),
        files=files,
        texts=texts,
        addresses=addresses,
        outdated_mount=bool(text("outdated_mount")),
        deleted_mount=bool(text("deleted_mount")),
    )


def observe_on_this_computer(client: ClientSpec) -> Delivered:
    """Look at the folder of a client without hosts."""
    current = Path(client.to, CURRENT)
    loaded = Path(client.to, LOADED)
    try:
        if not presence.exists(current):
            return Delivered()
        contents = {path.name: path.read_bytes() for path in current.iterdir() if presence.is_file(path)}
        current_set = _linked_set(current)
        loaded_set = _linked_set(loaded)
    except OSError as error:
        raise Failed(
            f"{error.filename} cannot be read: {error.strerror}", "make yourself its owner"
        ) from error
    files = {
        name: PathState("file", sha256=hashlib.sha256(data).hexdigest()) for name, data in contents.items()
    }
    return Delivered(current_set, loaded_set, files, {name: contents.get(name, b"") for name in _TEXTS})


def _linked_set(link: Path) -> str:
    return str(link.readlink()) if presence.is_symlink(link) else "other"  # not a link: matches no set
