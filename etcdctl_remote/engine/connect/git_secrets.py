"""Keep the secrets in a cluster's folders out of git, and report those that git tracks already."""

import os
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...errors import UsageError
from ...local import gitignore, presence
from ...pki.clients import delivery
from ...pki.clients.applications import stem
from ...pki.clients.issued import read_register
from ...pki.store import Store
from ...values import untrusted
from ...values.quantities import pluralize
from ..session.user_interface import UserInterface

SECONDS = 5.0  # the timeout for git
_DATA_REMEDY = "change the secrets that your applications keep in etcd"


@dataclass(frozen=True)
class SecretFolder:
    """A folder on this computer that our tasks write secrets to."""

    path: Path
    patterns: Sequence[str]  # for .gitignore: all that we put there
    secrets: Sequence[str]
    """Patterns for our files that are not encrypted, at any depth."""
    remedy: str  # what to do if those files have leaked


def guard(cluster: ClusterSpec, ui: UserInterface) -> None:
    """Add a .gitignore where an older release has written none. Warn if git tracks secret files already."""
    for folder in _folders(cluster):
        gitignore.ignore(folder.path, folder.patterns)
        if files := _tracked_secrets(folder):
            patterns = folder.patterns if folder.patterns == gitignore.EVERYTHING else folder.secrets
            untrack = shlex.join(
                ["git", "-C", str(folder.path), "rm", "-qf", "--cached", "--ignore-unmatch", *patterns]
            )
            ui.warn(
                f"git tracks {pluralize(len(files), 'secret file')}, such as {untrusted.line(folder.path / files[0])}. Run "
                f"`{untrack}`. A pull of that change DELETES them in other clones, so copy them aside there first. If "
                f"they were ever committed, the history keeps them: {folder.remedy}"
            )


def _folders(cluster: ClusterSpec) -> Iterator[SecretFolder]:
    root = Store.beside(cluster).root.absolute()
    passwords = " and `rotate-certs --passwords`" if cluster.auth else ""
    for store in (root, *root.parent.glob(f"{root.name}.moved-aside.*")):
        remedy = f"run `rotate-certs --ca`{passwords}, and delete backups.key in the certificate store"
        yield SecretFolder(store, gitignore.EVERYTHING, secrets=("*.key",), remedy=remedy)
    inventory_folder = root.parents[1]  # `root` is FOLDER/certs/CLUSTER
    snapshots = inventory_folder / "snapshots" / cluster.name  # where releases up to 0.7.0 saved them
    yield SecretFolder(snapshots, gitignore.EVERYTHING, secrets=("*.db",), remedy=_DATA_REMEDY)
    for place in cluster.backup.to:
        if not is_address(place):  # a folder, not a URL; a plain backup's name ends in its UTC time and .db
            yield SecretFolder(inventory_folder / place, gitignore.BACKUPS, ("*Z.db",), _DATA_REMEDY)
    for client in cluster.clients:
        if client.hosts:  # its files are not on this computer
            continue
        remedy = f"run `certs.revoke --name {client.name}`, then `rotate-certs`{passwords}"
        yield SecretFolder(
            Path(client.to), gitignore.CLIENT_FILES, ("*/client.key", "*/password", "*/patroni.yml"), remedy
        )
    with suppress(UsageError, OSError):  # a damaged or unreadable store is reported by what needs it
        yield from _application_folders(root)


def _application_folders(root: Path) -> Iterator[SecretFolder]:
    """Yield the folders into which `certs.issue` or `certs.export` has written a key that is still there."""
    deliveries = delivery.deliveries(root)
    register = read_register(root) if deliveries else ()
    with_key = {entry.leaf.serial: entry for entry in register if entry.key_pem}
    for folder in dict.fromkeys(record.folder for record in deliveries):
        serials = [record.serial for record in deliveries if record.folder == folder]
        in_folder = [with_key[serial] for serial in serials if serial in with_key]
        keys = sorted({f"{stem(entry.name, entry.kind)}.key" for entry in in_folder})
        revoke = " and ".join(sorted({f"`certs.revoke --name {entry.name}`" for entry in in_folder}))
        if any(os.path.lexists(f"{folder}/{key}") for key in keys):
            yield SecretFolder(Path(folder), ("*.key",), keys, f"run {revoke}, then issue new certificates")


def _tracked_secrets(folder: SecretFolder) -> list[str]:
    with suppress(OSError, subprocess.TimeoutExpired):
        place = folder.path.resolve(strict=True)
        if any(presence.exists(above / ".git") for above in (place, *place.parents)):
            git = ["git", "-C", str(place), "-c", "core.fsmonitor="]  # run no repository's fsmonitor hook
            argv = [*git, "ls-files", "-z", "--", *folder.secrets]
            process = subprocess.run(argv, capture_output=True, timeout=SECONDS, check=False)  # noqa: S603 (no shell)
            return os.fsdecode(process.stdout).split("\0")[:-1]  # a NUL follows each name
    return []
