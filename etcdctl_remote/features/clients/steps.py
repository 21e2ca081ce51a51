"""Steps for a client: write its files on a host or on this computer, and reload it.

Each *set* of files is a directory that is named by 16 hex digits. The links `current` and `loaded` each select a set.
"""

import re
from dataclasses import dataclass, field
from pathlib import Path

from ... import scripts
from ...desired.inventory.client_checks import STATIC_POD
from ...desired.inventory.model import ClientSpec
from ...errors import CommandFailed
from ...local import disk, gitignore, presence
from ...plan.step import Progress
from ...plan.steps.node import Remove, WriteFiles
from ...remote.files import write
from ...remote.host import Command, Host
from .files import CURRENT, LOADED, ClientFiles

READY_SECONDS = 120
RELOAD_SECONDS = 300
NOT_READY = 69
"""Exit code of `clients/scripts/reload.sh` if `ready` does not succeed in time."""
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"


@dataclass(frozen=True)
class WriteClientFiles(WriteFiles):
    """Write a set of files on a host and switch the links to it. Containers with an earlier set get the files too."""

    to: str = field(kw_only=True)  # the client's directory on the host

    disturbs = None  # is about a client

    def run(self, host: Host, progress: Progress) -> None:
        write(host, self.files, self.dirs, self.links, by=Command(scripts.load("clients/write"), (self.to,)))


@dataclass(frozen=True)
class WriteFolder:
    """Write a set of files on this computer, and switch the links to it. Only the new set and the previous one are kept."""

    host: str
    title: str
    folder: Path
    files: ClientFiles = field(repr=False)
    links: tuple[str, ...]

    disturbs = None  # is about a client

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        new_set = self.folder / self.files.name
        links = [self.folder / name for name in self.links]
        with disk.explain_write_errors(
            "the client's files", self.folder, "choose a folder that you can write to"
        ):
            disk.make_directory(new_set)
            gitignore.ignore(self.folder, gitignore.CLIENT_FILES)
            for file in self.files.files:
                disk.put(Path(file.path), file.data)
            previous_set = links[0].resolve()  # the links are not switched yet
            sets_to_keep = {previous_set, new_set.resolve()}
            for link in links:
                disk.link(link, self.files.name)
            for old in _sets_in(self.folder):
                if old.resolve() not in sets_to_keep:
                    disk.remove(old)


def _sets_in(folder: Path) -> list[Path]:
    return [
        path for path in folder.iterdir() if re.fullmatch("[0-9a-f]{16}", path.name) and presence.is_dir(path)
    ]


@dataclass(frozen=True)
class RemoveClientFiles(Remove):
    """Remove a client's sets and links from a host. They are laid out like a node's certificates."""

    disturbs = None  # is about a client


@dataclass(frozen=True)
class RemoveFolder:
    """Remove a client's sets and links from this computer. Other files in its folder stay."""

    host: str
    title: str
    folder: Path

    disturbs = None  # is about a client

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        with disk.explain_write_errors("the client's folder", self.folder, "make yourself its owner"):
            for files in _sets_in(self.folder):
                disk.remove(files)
            for link in (LOADED, CURRENT):
                (self.folder / link).unlink(missing_ok=True)


@dataclass(frozen=True)
class Reload:
    """Run a client's `reload`, wait until its `ready` succeeds, and point the link `loaded` to the new set."""

    host: str
    client: ClientSpec = field(repr=False)
    files: str
    """The name of the set of files that the client uses afterwards."""

    disturbs = None  # is about a client

    def __str__(self) -> str:
        reload = self.client.reload
        first = ("update and restart the pod of", MANIFEST) if reload == STATIC_POD else ("run", reload)
        actions = (first, ("wait for", self.client.ready))
        return ", then ".join(f"{verb} '{target}'" for verb, target in actions if target)

    def run(self, host: Host, progress: Progress) -> None:
        client = self.client
        key = f"clients.{self.client.name}"
        reload = "" if client.reload == STATIC_POD else client.reload  # a static pod has its own script
        loaded = f"{client.to}/{LOADED}"
        link_on_host = loaded if client.hosts else ""
        words = (link_on_host, self.files, reload, client.ready, str(READY_SECONDS))
        timeout = RELOAD_SECONDS + READY_SECONDS
        try:
            if client.reload == STATIC_POD:
                pod = (f"{client.to}/{CURRENT}", MANIFEST, str(READY_SECONDS))
                host.run(Command(scripts.load("clients/static_pod"), pod, about=str(self), timeout=timeout))
            host.run(Command(scripts.load("clients/reload"), words, about=str(self), timeout=timeout))
        except CommandFailed as error:
            failed = (
                f"`{key}.ready` did not succeed in {READY_SECONDS} s"
                if error.exit_status == NOT_READY
                else f"`{key}.reload` failed"
            )
            error.hint = f"{failed}: fix the application or that command"
            raise
        if not client.hosts:  # this computer may lack the GNU tools with which the script writes that link
            with disk.explain_write_errors("the link", Path(loaded), "choose a folder that you can write to"):
                disk.link(Path(loaded), self.files)
