"""Turn a local snapshot into a backup: encrypt it, sign its manifest, and put both into every store."""

import hashlib
import shutil
from collections.abc import Iterator, Sequence
from concurrent.futures import CancelledError, Future, wait
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from threading import Event

from ...engine.session.progress import StageReporter
from ...engine.session.session import Session
from ...errors import Problem
from ...local.background import start_in_background
from ...local.spool import write
from ...pki.history import AUTHORITIES
from ...values.finding import Finding
from ...values.fix import by_hand
from .deployed_rules import recipients, remaining_recipients, removed_recipients
from .locations import store as backups
from .locations.folder import Folder
from .signing import sign_and_record
from .stored.manifest import SUFFIX, Manifest, pki_of
from .stored.seal import SUFFIX as SEALED
from .stored.seal import seal
from .trial_member import ROOM


@dataclass(frozen=True)
class SavedBackup:
    manifest: Manifest
    stored_in: tuple[str, ...]
    """The addresses of the stores that took the backup."""
    problems: tuple[Finding, ...] = ()
    """What is wrong with the backup or with a store: it is not tested, or not stored everywhere."""
    created_folders: tuple[str, ...] = ()
    """Newly created folders, except those beside the inventory. A disk that should be mounted there may be missing."""
    warnings: tuple[Finding, ...] = ()
    """Warnings that do not make the backup wrong, such as a large drop in the number of keys."""


@dataclass
class SnapshotFile:
    """A snapshot in a private folder, which is encrypted for the stores if the inventory says so."""

    session: Session
    path: Path
    _encryption: Future[str] | None = None  # its result is the SHA-256 of the encrypted file

    @contextmanager
    def encrypting(self) -> Iterator[None]:
        """Encrypt in the background during the block, if that leaves enough disk space for a test restore."""
        needed = 2 * (self.path.stat().st_size + ROOM)  # for the encrypted and the restored copy
        if not self.session.cluster.backup.encrypt or shutil.disk_usage(self.path.parent).free < needed:
            yield
            return
        cancelled = Event()

        def stop_if_cancelled(size: int) -> None:
            if cancelled.is_set():
                raise CancelledError

        self._encryption = start_in_background(self._encrypt, stop_if_cancelled)
        try:
            yield
            wait([self._encryption])
        finally:
            cancelled.set()
            wait([self._encryption])

    def prepare_for_stores(self, manifest: Manifest) -> Manifest:
        """Encrypt the snapshot if that is still needed. The result names the file to store, beside the snapshot."""
        if not self.session.cluster.backup.encrypt:
            return manifest
        sha256 = self._encryption.result() if self._encryption else self._encrypt(lambda size: None)
        sealed = self._sealed
        return replace(manifest, name=sealed.name, stored_size=sealed.stat().st_size, stored_sha256=sha256)

    @property
    def _sealed(self) -> Path:
        return self.path.with_name(f"{self.path.name}{SEALED}")

    def _encrypt(self, sent: backups.Sent) -> str:
        return seal(self.path, self._sealed, recipients(self.session), sent)


def publish(
    reporter: StageReporter,
    stores: Sequence[backups.BackupStore],
    manifest: Manifest,
    snapshot: SnapshotFile,
    pki: bytes = b"",
) -> SavedBackup:
    """Store the snapshot, and beside it the encrypted certificate store `pki`."""
    session = reporter.session
    cluster = session.cluster
    problems = []
    manifest = snapshot.prepare_for_stores(manifest)
    path = snapshot.path.with_name(manifest.name)
    if removed := removed_recipients(session):
        problems.append(_describe_removed(removed, remaining_recipients(session), with_pki=bool(pki)))
        pki = b""
    elif cluster.backup.encrypt and AUTHORITIES in session.access.outdated_parts:
        session.ui.warn(
            "another folder has replaced the CAs. If a colleague has left, `backup.encrypt` here may still have their "
            "key, so that they can read this backup: get the newer inventory"
        )
    if pki and session.access.outdated_parts:
        session.ui.warn("the certificate store in this backup is an old copy: `status` says how to catch up")
    if pki:
        manifest = replace(manifest, pki=pki_of(path.name), pki_sha256=hashlib.sha256(pki).hexdigest())
    manifest = sign_and_record(session, manifest)
    files = _write_files(manifest, path, pki)
    stored, store_errors = _store(reporter, stores, files, manifest.stored_sha256)
    problems += (Finding("backup-not-stored", error) for error in store_errors)
    home = cluster.source.parent.absolute()
    new_folders = [
        store.url for store in stores if store.newly_created and not Path(store.url).is_relative_to(home)
    ]
    return SavedBackup(manifest, stored, tuple(problems), tuple(new_folders))


def _describe_removed(removed: Sequence[str], remaining: Sequence[str], *, with_pki: bool) -> Finding:
    effect = "This backup is encrypted only for the other keys"
    if not remaining:
        effect = "There is no other key, so its owner CAN READ this backup"
    if with_pki:
        effect += ", and the certificate store is left out"
    problem = f"`backup.encrypt` has a key that was removed from `pki.shared`: {', '.join(removed)}"
    fix = by_hand("get the newer inventory").or_else("remove the key from `backup.encrypt`")
    return Finding("inventory-outdated", problem, fix, details=(effect,))


def _write_files(manifest: Manifest, path: Path, pki: bytes) -> list[Path]:
    """Write the files that go with a snapshot. The manifest comes last: without it, a file does not count as a backup."""
    certificates = [write(path.with_name(manifest.pki), pki)] if pki else []
    manifest_file = write(path.with_name(f"{path.name}{SUFFIX}"), manifest.encode())
    return [path, *certificates, manifest_file]


def _store(
    reporter: StageReporter, stores: Sequence[backups.BackupStore], files: Sequence[Path], sha256: str
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Put the files into every store; return the stores that took them, and what went wrong with the others.

    The first file is the snapshot, with this `sha256`. Only the last store may use `Folder.take_over`, which drops the
    file from the page cache: a later store would then read it from the disk, and get a damaged copy if that disk is bad.
    """
    snapshot, *small_files = files
    total_size = sum(file.stat().st_size for file in files)
    stored = []
    problems = []
    with reporter.stage("store the backup", size=total_size * len(stores)) as sent:
        for store in stores:
            try:
                if store is stores[-1] and isinstance(store, Folder):
                    store.take_over(snapshot, sha256, sent)
                else:
                    store.put(snapshot.name, snapshot, sent)
                for file in small_files:
                    store.put(file.name, file, sent)
                stored.append(store.url)
            except Problem as problem:
                problems.append(f"the backup could not be stored in {store.url}: {problem}")
    return tuple(stored), tuple(problems)
