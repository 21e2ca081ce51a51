"""Make a backup of a snapshot on this computer: encrypt it, sign its manifest, and put both into every store."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from ...backups import store as backups
from ...backups.manifest import SUFFIX, Manifest, pki_of
from ...backups.seal import SUFFIX as SEALED
from ...backups.seal import seal
from ...backups.spool import write
from ...desired.inventory.summary import recipient_key
from ...errors import Problem
from ...pki.history import CAS
from ...values.codes import Coded, coded
from ..session.progress import StageReporter
from ..session.session import Session
from .signing import sign_and_record


@dataclass(frozen=True)
class Saved:
    """The result of a backup."""

    manifest: Manifest
    stored: tuple[str, ...]
    """Where it was stored."""
    problems: tuple[Coded, ...] = ()
    """What is wrong with the backup or with a store: it is not tested, or not stored everywhere."""
    made: tuple[str, ...] = ()
    """Newly created folders, except those beside the inventory. A disk that should be mounted there may be missing."""
    warnings: tuple[Coded, ...] = ()
    """What the operator should know of a backup that may well be right."""


def publish(
    doing: StageReporter,
    stores: Sequence[backups.BackupStore],
    manifest: Manifest,
    path: Path,
    pki: bytes = b"",
) -> Saved:
    """Store the snapshot at `path`, and beside it the encrypted certificate store `pki`."""
    session = doing.session
    cluster = session.cluster
    problems = []
    removed = _removed_recipients(session)
    remaining = [recipient for recipient in cluster.backup.encrypt if recipient not in removed]
    if cluster.backup.encrypt:
        manifest, path = _sealed(manifest, path, remaining or removed)
    if removed:
        problems.append(_describe_removed(removed, remaining, with_pki=bool(pki)))
        pki = b""
    elif cluster.backup.encrypt and CAS in session.access.behind:
        session.ui.warn(
            "another folder has replaced the CAs. If a colleague has left, `backup.encrypt` here may still have their "
            "key, so that they can read this backup: get the newer inventory"
        )
    if pki and session.access.behind:
        session.ui.warn("the certificate store in this backup is an old copy: `status` says how to catch up")
    if pki:
        manifest = replace(manifest, pki=pki_of(path.name), pki_sha256=hashlib.sha256(pki).hexdigest())
    manifest = sign_and_record(session, manifest)
    stored, refused = _store(doing, stores, _files(manifest, path, pki))
    problems += coded("backup-not-stored", refused)
    home = cluster.source.parent.absolute()
    made = [store.url for store in stores if store.made and not Path(store.url).is_relative_to(home)]
    return Saved(manifest, stored, tuple(problems), tuple(made))


def _removed_recipients(session: Session) -> list[str]:
    """List the keys in `backup.encrypt` that some folder has removed from `pki.shared`."""
    last = session.records.last
    if last is None or not (last.recipients or session.cluster.pki.shared):
        return []
    removed = last.inventory.keys() - last.recipients
    return [recipient for recipient in session.cluster.backup.encrypt if recipient_key(recipient) in removed]


def _describe_removed(removed: Sequence[str], remaining: Sequence[str], *, with_pki: bool) -> Coded:
    effect = "This backup is encrypted only for the other keys"
    if not remaining:
        effect = "There is no other key, so its owner CAN READ this backup"
    if with_pki:
        effect += ", and the certificate store is left out"
    return Coded(
        "inventory-outdated",
        f"`backup.encrypt` has a key that was removed from `pki.shared`: {', '.join(removed)}. {effect}. "
        "Get the newer inventory, or remove the key from `backup.encrypt`",
    )


def _files(found: Manifest, path: Path, pki: bytes) -> list[Path]:
    """Write the files that go with a snapshot. The manifest comes last: without it, a file does not count as a backup."""
    certificates = [write(path.with_name(found.pki), pki)] if pki else []
    return [path, *certificates, write(path.with_name(f"{path.name}{SUFFIX}"), found.encode())]


def _store(
    doing: StageReporter, stores: Sequence[backups.BackupStore], files: Sequence[Path]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Put the files into every store; return the stores that took them, and what went wrong with the others."""
    whole = sum(file.stat().st_size for file in files)
    stored, problems = [], []
    with doing.stage("store the backup", size=whole * len(stores)) as sent:
        for store in stores:
            try:
                for file in files:
                    store.put(file.name, file, sent)
                stored.append(store.url)
            except Problem as problem:
                problems.append(f"the backup could not be stored in {store.url}: {problem}")
    return tuple(stored), tuple(problems)


def _sealed(found: Manifest, path: Path, recipients: Sequence[str]) -> tuple[Manifest, Path]:
    """Encrypt it. The unencrypted snapshot is deleted when the run ends."""
    sealed = path.with_name(f"{path.name}{SEALED}")
    sum_ = seal(path, sealed, recipients, lambda size: None)
    return replace(found, name=sealed.name, stored_size=sealed.stat().st_size, stored_sha256=sum_), sealed
