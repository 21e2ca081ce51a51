"""Restore the certificate store from a backup, and move the existing store aside. Contacts no host.

Every task that replaces the store does so with `staging_store` and `swap_in`.
"""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from ...desired.inventory.encoding import read_bounded
from ...desired.inventory.model import ClusterSpec
from ...errors import UsageError
from ...local import disk, durable, gitignore, presence
from ...pki import backup_key
from ...pki.archive import MAX_BYTES, Tree, tree, unpack, write
from ...pki.clients import delivery, issued
from ...pki.clients.issued import Issued
from ...pki.generation import Generation
from ...pki.keyring import Keyring
from ...pki.renewal import refuse_other_nodes
from ...pki.resealing import plain_copy_warnings
from ...pki.store import ASIDE, Store, moved_aside
from .backup import DISK_HINT


def restore(
    cluster: ClusterSpec, store: Store, source: Path, keys: Keyring, now: datetime, *, moving: bool = False
) -> str:
    """Restore a backup and move the existing store aside. Return what was done; empty if the store was the same.

    If the backup has no key for signing backups, the existing one is kept: newer backups cannot be verified
    without it. A backup for other hosts is refused, unless the cluster is `moving` to other hosts.
    """
    archive = unpack(keys.open(_read_backup(source), str(source)), str(source))
    if archive.cluster != cluster.name:
        raise UsageError.unchanged(
            f"{source} is a backup of {archive.cluster!r}, but the inventory is for {cluster.name!r}",
            "use that cluster's inventory, or another backup",
        )
    archive = replace(archive, tree={**signing_key_file(store.root), **archive.tree})
    if presence.exists(store.root) and tree(store.root) == archive.tree:
        return ""
    with staging_store(store) as restored:
        write(archive, restored.root)
        _refuse_unfit(cluster, restored, source, moving=moving)
        return swap_in(store, restored.root, now)


@contextmanager
def staging_store(store: Store) -> Iterator[Store]:
    """Provide an empty store next to this one, to be filled and swapped in. Leftovers are removed."""
    partial = store.root.with_name(f"{disk.PARTIAL}restore-{store.root.name}")
    with disk.explain_write_errors("the certificates", store.root, DISK_HINT):
        disk.make_directory(partial.parent)
        with disk.one_at_a_time(partial.parent):
            shutil.rmtree(partial, ignore_errors=True)
            try:
                yield replace(store, root=partial)
            finally:
                shutil.rmtree(partial, ignore_errors=True)


def signing_key_file(root: Path) -> Tree:
    """Return the key file that signs backups, if there is one.

    Stores that were moved aside are searched too: a killed run may have left nothing at `root`.
    """
    candidates = (store / backup_key.FILE for store in (root, *moved_aside(root)))
    key = next(filter(presence.is_file, candidates), None)
    return {backup_key.FILE: key.read_bytes()} if key else {}


def _read_backup(source: Path) -> bytes:
    try:
        return read_bounded(source, MAX_BYTES)
    except OSError as error:
        raise UsageError.unchanged(
            f"{source} cannot be read: {error.strerror}", "give a file that `certs.backup` wrote"
        ) from error


def _refuse_unfit(cluster: ClusterSpec, restored: Store, source: Path, *, moving: bool) -> None:
    """Check that the unpacked store is complete and belongs to this inventory's nodes."""
    try:
        generation = restored.load()
    except UsageError as error:
        raise UsageError.unchanged(
            f"{source} contains a damaged certificate store: {error.message}", error.hint
        ) from error
    if generation is None:
        raise UsageError.unchanged(f"{source} contains no certificates")
    if not moving:
        refuse_other_nodes(generation, cluster)


def swap_in(store: Store, partial: Path, now: datetime) -> str:
    """Replace the store by the one in `partial`, which first gets the old one's client certificates. Say what was done."""
    carried_over = carry_over(store.root, replace(store, root=partial), now)
    if carried_over and presence.exists(store.root) and tree(store.root) == tree(partial):
        return ""  # those certificates were the only difference
    summary = _rename(store, partial, now)
    return ". ".join((summary, *carried_over, *plain_copy_warnings(store)))


def _rename(store: Store, partial: Path, now: datetime) -> str:
    """Swap with two renames. If the run is killed between them, the next finds no store, and only does the second."""
    root = store.root
    if not presence.exists(root):
        partial.rename(root)
        durable.sync_folder(root.parent)
        return f"{root} restored"
    aside = root.with_name(f"{root.name}{ASIDE}{now:%Y%m%dT%H%M%S}")
    while presence.exists(aside):  # another store was moved aside in the same second
        aside = aside.with_name(f"{aside.name}+")
    with disk.hold_lock(root / ".lock"):
        gitignore.ignore(root)
        root.rename(aside)
        partial.rename(root)
        durable.sync_folder(root.parent)
    return f"{root} restored; the previous folder was moved to {aside.name}"


def carry_over(old: Path, new: Store, now: datetime) -> list[str]:
    """Copy from `old` the certificates that still work with the CAs of `new`, but are not in it. Return a note for each.

    Stores that were moved aside are searched too: a killed run may have left nothing at `old`.
    """
    generation = new.load()
    if generation is None:
        return []
    serials = {entry.leaf.serial for entry in issued.read_register(new.root)}
    notes = []
    for root in (old, *moved_aside(old)):
        for entry in _readable_entries(root, serials):
            if entry.accepted(generation, now):
                _copy(entry, root, new)
                serials.add(entry.leaf.serial)
                notes.append(_describe(entry, generation))
    return notes


def _readable_entries(root: Path, serials: set[str]) -> Iterator[Issued]:
    """Yield the readable entries whose serial is not among `serials`.

    A damaged store must not prevent its own replacement.
    """
    with suppress(OSError):
        yield from issued.read_entries_except(root, serials)


def _copy(entry: Issued, root: Path, new: Store) -> None:
    new.append(issued.entry_files(replace(entry, carried_over=True)))
    with suppress(UsageError):  # also copy the records of where its files were written, unless damaged
        for record in delivery.deliveries(root):
            if record.serial == entry.leaf.serial:
                delivery.enter(new, record)


def _describe(entry: Issued, generation: Generation) -> str:
    serial = entry.leaf.serial
    note = f"Only this folder knows the certificate {serial} of {entry.name}, which stays on record"
    if all(revoked.name != entry.name for revoked in generation.revocations.entries):
        return note
    return (
        f"{note}. It STILL WORKS, although another one of {entry.name} is revoked: to revoke it too, "
        f"run `certs.revoke --serial {serial}`"
    )
