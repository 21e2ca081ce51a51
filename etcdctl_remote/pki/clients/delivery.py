"""Records of what applications were given: the folder of the files, and the CAs that came with them.

    given/0001/        given.json

Each record is written once and never changed. Nothing here is secret. Only an application's owner knows
whether the files got from that folder to the application.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from os.path import isdir
from pathlib import Path

from cryptography.hazmat.primitives import hashes

from ...errors import UsageError
from ...local import safe_write
from .. import chain, reading
from ..generation import Generation
from ..store import Store
from .applications import stem
from .issued import Issued, issued

FORMAT = 1
FOLDER = "given"
META = "given.json"


@dataclass(frozen=True)
class Delivery:
    """One certificate in one folder."""

    serial: str
    folder: str
    trusts: frozenset[str]
    """SHA-256 of the CAs in the file beside it."""


@dataclass(frozen=True)
class Holder:
    """What is known of an application: its certificate, the folder of its files, and the CAs it trusts."""

    one: Issued
    folder: str = ""
    """Empty if unknown: no files were written, or an older version wrote them without a record."""
    trusts: frozenset[str] = frozenset()

    def trusts_all(self, bundle: bytes) -> bool:
        """Whether its CA file has every CA of this bundle."""
        return _fingerprints(bundle) <= self.trusts

    @property
    def folder_exists(self) -> bool:
        """Whether its folder still exists. If not, the files were moved, and only its name identifies it."""
        return isdir(self.folder)  # noqa: PTH112 (Path raises where it may not look)

    @property
    def unwritable(self) -> bool:
        """Whether its folder exists but cannot be updated, for example because another user owns it now."""
        name = stem(self.one.name, self.one.kind)
        return self.folder_exists and not safe_write.replaceable(
            Path(self.folder), (f"{name}.crt", f"{name}.key", "ca.crt")
        )


def record(store: Store, one: Issued, folder: Path, bundle: bytes) -> None:
    """Record that a certificate's files were written."""
    enter(store, Delivery(one.leaf.serial, str(folder), _fingerprints(bundle)))


def enter(store: Store, new: Delivery) -> None:
    """Add a record, unless the last one for that certificate and folder is the same."""
    before = [
        each for each in deliveries(store.root) if (each.serial, each.folder) == (new.serial, new.folder)
    ]
    if before[-1:] != [new]:
        about = {"format": FORMAT, "serial": new.serial, "folder": new.folder, "trusts": sorted(new.trusts)}
        store.append({META: json.dumps(about, indent=1).encode() + b"\n"}, FOLDER)


def deliveries(root: Path) -> tuple[Delivery, ...]:
    """Read the records, oldest first; UsageError names what is damaged."""
    return tuple(_read(root / FOLDER / number / META) for number in reading.numbered(root / FOLDER))


def holders(root: Path, here: Generation, now: datetime) -> tuple[Holder, ...]:
    """List the applications from `certs.issue` whose certificates members accept at the moment.

    The newest certificate of a name replaces the older ones, except in folders that still exist: several
    applications may share a name. A folder that another user took over counts until newer files are written
    elsewhere, because that user copies them from there.
    """
    register = [one for one in issued(root) if one.accepted(here, now)]
    order = {one.leaf.serial: number for number, one in enumerate(register)}
    noted = [each for each in deliveries(root) if each.serial in order]
    placed: dict[tuple[str, str], Holder] = {}
    for each in noted:
        one = register[order[each.serial]]
        placed.pop((one.name, each.folder), None)  # the last that was written comes last
        placed[one.name, each.folder] = Holder(one, each.folder, each.trusts)
    kept = {each.serial for each in noted}
    found = [*(Holder(one) for one in register if one.leaf.serial not in kept), *placed.values()]
    newest = {each.one.name: each for each in sorted(found, key=lambda each: order[each.one.leaf.serial])}
    return tuple(
        each
        for number, each in enumerate(found, 1)
        if not each.one.declared
        and (newest[each.one.name] is each or (each.folder_exists and not _superseded(each, found[number:])))
    )


def _superseded(one: Holder, later: Iterable[Holder]) -> bool:
    """Whether a folder is no longer writable, and newer files of that name were written to another one."""
    return one.unwritable and any(
        each.one.name == one.one.name and each.folder_exists and not each.unwritable for each in later
    )


def _fingerprints(bundle: bytes) -> frozenset[str]:
    return frozenset(ca.fingerprint(hashes.SHA256()).hex() for ca in chain.load(bundle))


def _read(path: Path) -> Delivery:
    try:
        about = json.loads(path.read_bytes())
        if about["format"] != FORMAT:
            raise ValueError(f"format {about['format']!r}")
        return Delivery(str(about["serial"]), str(about["folder"]), frozenset(map(str, about["trusts"])))
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UsageError(
            f"{path} cannot be read: {error!r}",
            f"restore it from a backup, or move {path.parent} aside and give that application its files "
            "again",
        ) from error
