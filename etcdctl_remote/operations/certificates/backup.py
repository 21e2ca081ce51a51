"""Save the whole store of certificates as one encrypted file, and put it back. Contacts no host."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from ...desired.inventory.encoding import whole
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...pki import disk
from ...pki.archive import LARGEST, Archive, Tree, pack, tree, unpack, write
from ...pki.backup_key import FILE
from ...pki.disk import PARTIAL, exclusive, writing
from ...pki.generation import refuse_other_nodes
from ...pki.keyring import Keyring, Passphrase, encrypt
from ...pki.store import Store

ASIDE = ".moved-aside."
"""What stands between the name of a store and the time at which it was moved aside."""
_MEND = "what was there is as it was; mend the disk and run it again"


def backup(
    cluster: ClusterSpec, store: Store, out: Path, recipients: Sequence[str], passphrase: Passphrase
) -> Archive:
    """Write the backup; for recipients if there are any, else for the passphrase."""
    if store.load() is None:
        raise Refused(
            f"there are no certificates of {cluster.name} here: nothing to back up",
            f"they would be in {store.root}",
        )
    if out.exists() or out.is_symlink():
        raise UsageError(f"{out} is there already; nothing was written", "choose another --out")
    if not out.parent.is_dir() or not os.access(out.parent, os.W_OK | os.X_OK):
        why = "cannot be written to" if out.parent.is_dir() else "is no folder"
        raise UsageError(
            f"--out {out}: {out.parent} {why}; nothing was written", "name a file in a folder of yours"
        )
    with exclusive(store.root / ".lock"):
        found = Archive(cluster.name, tree(store.root))
    to = recipients or passphrase.get(f"for {out.name}", new=True)
    content = encrypt(pack(found), to)
    with writing("the backup", out, _MEND):
        disk.put(out, content)
    return found


def restore(
    cluster: ClusterSpec, store: Store, source: Path, keys: Keyring, now: datetime, *, moving: bool = False
) -> str:
    """Put a backup in place; what was there is moved aside. Says what was done; empty: nothing to do.

    The key that signs backups stays where the copy has none: without it nobody would know the backups made since.
    Refused if it is that of other hosts, unless the cluster is `moving` to others.
    """
    found = unpack(keys.open(_read(source), str(source)), str(source))
    if found.cluster != cluster.name:
        raise UsageError(
            f"{source} is a backup of {found.cluster!r}, and the inventory is that of {cluster.name!r}; "
            "nothing was changed",
            "use its own inventory, or another backup",
        )
    found = replace(found, tree={**signing_key_file(store.root), **found.tree})
    if store.root.exists() and tree(store.root) == found.tree:
        return ""
    with staged(store) as restored:
        write(found, restored.root)
        _refuse_unfit(cluster, restored, source, moving=moving)
        return swap_in(store, restored.root, now)


@contextmanager
def staged(store: Store) -> Iterator[Store]:
    """Provide an empty store beside this one, to be filled and then swapped in; what is left of it is removed."""
    partial = store.root.with_name(f"{PARTIAL}restore-{store.root.name}")
    shutil.rmtree(partial, ignore_errors=True)
    try:
        with writing("the certificates", store.root, _MEND):
            yield replace(store, root=partial)
    finally:
        shutil.rmtree(partial, ignore_errors=True)


def signing_key_file(root: Path) -> Tree:
    """Return the file with the key that signs backups here, if there is one: a run that was killed has it moved aside."""
    places = (root, *sorted(root.parent.glob(f"{root.name}{ASIDE}*"), reverse=True))
    key = next((place / FILE for place in places if (place / FILE).is_file()), None)
    return {FILE: key.read_bytes()} if key else {}


def _read(source: Path) -> bytes:
    try:
        return whole(source, LARGEST)
    except OSError as error:
        raise UsageError(
            f"{source} cannot be read: {error.strerror}; nothing was changed",
            "name a file that `certs.backup` wrote",
        ) from error


def _refuse_unfit(cluster: ClusterSpec, restored: Store, source: Path, *, moving: bool) -> None:
    """See that what was unpacked is a whole store, and of the nodes of this inventory."""
    try:
        held = restored.load()
    except UsageError as error:
        raise UsageError(
            f"{source} holds a damaged store: {error.message}; nothing was changed", error.hint
        ) from error
    if held is None:
        raise UsageError(f"{source} holds no certificates; nothing was changed")
    if not moving:
        refuse_other_nodes(held, cluster)


def swap_in(store: Store, partial: Path, now: datetime) -> str:
    """Swap by two renames; killed between them, the next run has nothing to move aside and goes on."""
    root = store.root
    if not root.exists():
        partial.rename(root)
        disk.sync(root.parent)
        return f"{root} restored"
    aside = root.with_name(f"{root.name}{ASIDE}{now:%Y%m%dT%H%M%S}")
    with exclusive(root / ".lock"):
        root.rename(aside)
        partial.rename(root)
        disk.sync(root.parent)
    return f"{root} restored; what was there is in {aside.name}"
