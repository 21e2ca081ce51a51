"""When a store is replaced, copy the records of its applications' certificates, so that they can be revoked by name."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from ...errors import UsageError
from ...pki.clients import delivery, issued
from ...pki.clients.issued import Issued
from ...pki.generation import Generation
from ...pki.store import Store, moved_aside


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
