"""Delete the backups that `list.py` has marked as `to_delete`: only this cluster's, and only with a valid manifest."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from ...engine.session.consent import Declined
from ...errors import Problem
from ...plan.events import Listener, as_step
from .copies import newest_lines
from .list import Listings, StoreListing
from .locations.store import BackupStore
from .stored.manifest import Manifest
from .stored.marks import marks_of


@dataclass(frozen=True)
class PruneResult:
    deleted: tuple[tuple[str, Manifest], ...]  # pairs of a store's address and a backup
    problems: tuple[Problem, ...]


def prune(
    report: Listings, stores: Iterable[BackupStore], agreed: Callable[[], bool], tell: Listener
) -> PruneResult:
    """Delete the backups after confirmation. A store that fails does not stop the others."""
    if any(place.to_delete for place in report.places) and not agreed():
        raise Declined("not confirmed; nothing was deleted")
    listings_by_url = {place.url: place for place in report.places}
    deleted: list[tuple[str, Manifest]] = []
    problems = list(report.store_errors.values())
    for store in stores:
        try:
            for backup in _delete_expired(store, listings_by_url[store.url], tell):
                deleted.append((store.url, backup))
        except Problem as problem:
            problems.append(problem)
    return PruneResult(tuple(deleted), tuple(problems))


def describe_unknown_files(report: Listings) -> Iterator[str]:
    """Name the files that are kept because they are no valid backup: damaged, or with a damaged or missing manifest."""
    for place in report.places:
        yield from newest_lines(
            f"{place.url}: keeping {name}: {why}" for name, why in place.listing.unknown.items()
        )


def _delete_expired(store: BackupStore, place: StoreListing, tell: Listener) -> Iterator[Manifest]:
    """Delete the backups that the policy does not keep, and yield each one when it is gone.

    The manifests go last, so that the next run still recognises a backup that a killed run has left.
    """
    for backup in place.to_delete:
        with as_step(tell, store.url, f"delete {backup.name}"):
            manifests = place.listing.manifest_files[backup.name]
            if backup.pki:  # the file with the encrypted certificate store
                store.remove(backup.pki)
            store.remove(backup.name)
            marks = (mark.file_of(backup.name) for mark in marks_of(place.listing, backup.name))
            for name in (*marks, *manifests):
                store.remove(name)
        yield backup
