"""Delete the backups that the policy does not keep. Only this cluster's backups with a valid manifest are deleted.

The policy reads only manifests, and a file can be damaged after its drill. So before anything is deleted in a store,
the best backup that stays there is read, and so are the best certificates.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from ...backups.manifest import Manifest
from ...backups.spool import refuse_full
from ...backups.store import BackupStore, at_most
from ...engine.session.cache import work_folder
from ...engine.session.consent import Declined
from ...errors import Damaged, Problem
from ...plan.events import Listener, StepDone, StepFailed, StepStarted
from .copies import newest_lines
from .list import Listings, StoreListing


@dataclass(frozen=True)
class PruneResult:
    """What was deleted, and which stores failed."""

    deleted: tuple[tuple[str, Manifest], ...]
    """The store's address, and the backup."""
    problems: tuple[Problem, ...]


def prune(
    report: Listings, stores: Iterable[BackupStore], agreed: Callable[[], bool], tell: Listener
) -> PruneResult:
    """Delete the backups after confirmation. A store that fails does not stop the others."""
    if any(place.to_delete for place in report.places) and not agreed():
        raise Declined("not confirmed; nothing was deleted")
    places = {place.url: place for place in report.places}
    deleted: list[tuple[str, Manifest]] = []
    problems = list(report.silent.values())
    for store in stores:
        try:
            _refuse_damaged(store, places[store.url])
            for backup in _delete_expired(store, places[store.url], tell):
                deleted.append((store.url, backup))
        except Problem as problem:
            problems.append(problem)
    return PruneResult(tuple(deleted), tuple(problems))


def describe_unknown_files(report: Listings) -> Iterator[str]:
    """Name the files that are kept because their manifest is damaged or not written yet."""
    for place in report.places:
        yield from newest_lines(
            f"{place.url}: keeping {name}: {why}" for name, why in place.listing.unknown.items()
        )


def _refuse_damaged(store: BackupStore, place: StoreListing) -> None:
    """Refuse to delete anything if the best backup or the best certificates that stay have changed."""
    if not place.to_delete:
        return
    staying = _staying_best_first(place)
    best = next((backup for backup in staying if not backup.failed), None)
    if best and not _is_intact(store, best.name, best.stored_sha256):
        raise _damaged(store, best.name, "run `backup.verify --all`, so that good backups stay in its place")
    holder = next((backup for backup in staying if backup.pki_sha256), None)
    if holder and not _is_intact(store, holder.pki, holder.pki_sha256):
        raise _damaged(store, holder.pki, "save the certificates again with `backup --with-pki`")


def _staying_best_first(place: StoreListing) -> list[Manifest]:
    """Order the backups that stay: proven before unproven, then drilled before undrilled, then the newest first."""
    staying = [decision.manifest for decision in place.verdicts if decision.reasons and not decision.ahead]
    return sorted(staying, key=lambda backup: (backup.name in place.unproven, not backup.counts))


def _is_intact(store: BackupStore, name: str, sha256: str) -> bool:
    """Whether a stored file exists and has this checksum. It is not decrypted."""
    size = store.sizes().get(name)
    if size is None:
        return False
    checksum = hashlib.sha256()
    with work_folder() as folder:
        refuse_full(folder, size)
        store.get(name, folder / name, at_most(size, name, lambda count: None), checksum.update)
    return checksum.hexdigest() == sha256


def _damaged(store: BackupStore, name: str, fix: str) -> Damaged:
    return Damaged(f"{store.url}: {name} is no longer as it was stored, so nothing was deleted there", fix)


def _delete_expired(store: BackupStore, place: StoreListing, tell: Listener) -> Iterator[Manifest]:
    """Delete the backups that the policy does not keep, and yield each one when it is gone.

    The manifests go last, so that the next run still recognises a backup that a killed run has left.
    """
    for backup in place.to_delete:
        step = f"delete {backup.name}"
        began = time.monotonic()
        tell(StepStarted(store.url, step))
        try:
            manifests = place.listing.manifest_files[backup.name]
            if backup.pki:
                store.remove(backup.pki)
            store.remove(backup.name)
            for name in manifests:
                store.remove(name)
        except Problem as problem:
            tell(StepFailed(store.url, step, problem.message))
            raise
        tell(StepDone(store.url, step, time.monotonic() - began))
        yield backup
