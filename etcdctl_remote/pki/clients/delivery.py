"""Records of what applications were given: the folder of the files, and the CAs that came with them.

    given/0001/        given.json

Each record is written once and never changed. Nothing here is secret. Only an application's owner knows
whether the files got from that folder to the application.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from cryptography.hazmat.primitives import hashes

from ...errors import UsageError
from ...local import presence, shared_files
from .. import chain, reading
from ..generation import Generation
from ..store import Store
from .applications import stem
from .issued import Issued, read_register

FORMAT = 1
FOLDER = "given"
META = "given.json"


@dataclass(frozen=True)
class Delivery:
    """One certificate in one folder."""

    serial: str
    folder: str
    trusts: frozenset[str]
    """The SHA-256 fingerprints of the CAs in the folder's `ca.crt`."""


@dataclass(frozen=True)
class Holder:
    """What is known of an application: its certificate, the folder of its files, and the CAs it trusts."""

    entry: Issued
    folder: str = ""
    """Empty if unknown: no files were written, or an older version wrote them without a record."""
    trusts: frozenset[str] = frozenset()

    def trusts_all(self, bundle: bytes) -> bool:
        """Whether its `ca.crt` has every CA of this PEM text."""
        return _fingerprints(bundle) <= self.trusts

    @property
    def folder_exists(self) -> bool:
        """Whether its folder still exists. If not, the files were moved, and the application is known only by name."""
        return bool(self.folder) and presence.surely(presence.is_dir, Path(self.folder))

    @property
    def unwritable(self) -> bool:
        """Whether its folder exists but cannot be updated, for example because another user owns it now."""
        name = stem(self.entry.name, self.entry.kind)
        return self.folder_exists and not shared_files.replaceable(
            Path(self.folder), (f"{name}.crt", f"{name}.key", "ca.crt")
        )


def record(store: Store, entry: Issued, folder: Path, bundle: bytes) -> None:
    """Record that a certificate's files were written to `folder`, with `bundle` as their `ca.crt`."""
    enter(store, Delivery(entry.leaf.serial, str(folder), _fingerprints(bundle)))


def enter(store: Store, new: Delivery) -> None:
    """Add a record, unless the last one for that certificate and folder is the same."""
    earlier = [old for old in deliveries(store.root) if (old.serial, old.folder) == (new.serial, new.folder)]
    if not earlier or earlier[-1] != new:
        fields = {"format": FORMAT, "serial": new.serial, "folder": new.folder, "trusts": sorted(new.trusts)}
        store.append({META: json.dumps(fields, indent=1).encode() + b"\n"}, FOLDER)


def deliveries(root: Path) -> tuple[Delivery, ...]:
    """Read the records, oldest first; UsageError names what is damaged."""
    return tuple(_read(root / FOLDER / number / META) for number in reading.list_numbered(root / FOLDER))


def holders(root: Path, generation: Generation, now: datetime) -> tuple[Holder, ...]:
    """List the applications from `certs.issue` whose certificates members accept at the moment.

    For each name, the holder of the newest certificate is listed. So is any other holder whose folder still exists,
    because several applications may share a name. But a folder that we can no longer write to is left out once
    newer files were written to another folder: its owner copies them from there.
    """
    register = [entry for entry in read_register(root) if entry.accepted(generation, now)]
    position = {entry.leaf.serial: number for number, entry in enumerate(register)}
    candidates = _all_holders(register, deliveries(root))
    oldest_first = sorted(candidates, key=lambda holder: position[holder.entry.leaf.serial])
    newest = {holder.entry.name: holder for holder in oldest_first}
    current = []
    for index, holder in enumerate(candidates):
        if holder.entry.from_inventory:
            continue
        is_newest = newest[holder.entry.name] is holder
        if is_newest or (holder.folder_exists and not _is_superseded(holder, later=candidates[index + 1 :])):
            current.append(holder)
    return tuple(current)


def _all_holders(register: Sequence[Issued], records: Sequence[Delivery]) -> list[Holder]:
    """List the entries without a recorded folder, then the last delivery for each name and folder, oldest first."""
    by_serial = {entry.leaf.serial: entry for entry in register}
    with_folder: dict[tuple[str, str], Holder] = {}
    for delivery in records:
        if entry := by_serial.get(delivery.serial):
            place = (entry.name, delivery.folder)
            with_folder.pop(place, None)  # a later delivery moves its place to the end
            with_folder[place] = Holder(entry, delivery.folder, delivery.trusts)
    delivered = {delivery.serial for delivery in records}
    without_folder = [Holder(entry) for entry in register if entry.leaf.serial not in delivered]
    return [*without_folder, *with_folder.values()]


def _is_superseded(holder: Holder, later: Iterable[Holder]) -> bool:
    """Whether a holder's folder is no longer writable, and newer files of its name were written to another folder."""
    return holder.unwritable and any(
        other.entry.name == holder.entry.name and other.folder_exists and not other.unwritable
        for other in later
    )


def _fingerprints(bundle: bytes) -> frozenset[str]:
    return frozenset(ca.fingerprint(hashes.SHA256()).hex() for ca in chain.load(bundle))


def _read(path: Path) -> Delivery:
    try:
        fields = json.loads(path.read_bytes())
        if fields["format"] != FORMAT:
            raise ValueError(f"format {fields['format']!r}")
        return Delivery(str(fields["serial"]), str(fields["folder"]), frozenset(map(str, fields["trusts"])))
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UsageError(
            f"{path} cannot be read: {error!r}",
            f"restore it from a backup, or move {path.parent} aside and give that application its files "
            "again",
        ) from error
