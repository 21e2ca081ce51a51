"""Mark the backups that a rebuild concerns, in every location, so that all folders learn of it.

The marks are stored before the data changes, because a killed run may be finished by another task. A location that fails
only gives a warning: it must not hold up a repair.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress

from ...engine.rollout.restore_state import RestoreNote
from ...engine.session.session import Session
from ...errors import Problem
from .locations.open import open_backup_store
from .locations.store import BackupStore
from .stored.listing import Listing, read_listing
from .stored.manifest import Manifest
from .stored.marks import REPLACED, BackupMark, find_marks, marked, read_mark, store_mark
from .stored.order import newest_first
from .stored.provenance import read_provenance


def mark_passed_over(session: Session, note: RestoreNote, restored: Manifest | None) -> None:
    """Mark the backups that are newer than the restored data; all of them, if that has no date in this cluster's past.

    A mark names the first restore that has passed over its backup, so that the undo of a second one leaves it.
    """

    journal_order = read_provenance(session.cluster).journal_order

    def mark(store: BackupStore, listing: Listing) -> None:
        newer = _newer_than(restored, listing, journal_order)
        already = marked(find_marks(listing), BackupMark.PASSED_OVER)
        for backup in listing.manifests:
            if backup.sha256.startswith(
                note.source
            ):  # the restored data, perhaps from a file of another name
                if backup.name in already:
                    store.remove(BackupMark.PASSED_OVER.file_of(backup.name))
            elif backup.name not in already and backup.name in newer:
                store_mark(store, backup.name, BackupMark.PASSED_OVER, note.stamp)

    _in_each_location(session, mark, "`latest` may mean a backup with other data. Afterwards, run `backup`")


def _newer_than(restored: Manifest | None, listing: Listing, journal_order: Sequence[str]) -> set[str]:
    if restored is None or any(backup.cluster != restored.cluster for backup in listing.manifests):
        return {backup.name for backup in listing.manifests}
    others = (backup for backup in listing.manifests if backup.name != restored.name)
    ordered = newest_first((restored, *others), journal_order=journal_order)
    return {backup.name for backup in ordered[: ordered.index(restored)]}


def mark_undone(session: Session, note: RestoreNote) -> None:
    """Mark the backups that have the data which the undo of this run replaces, and clear those that it passed over."""

    def mark(store: BackupStore, listing: Listing) -> None:
        for backup in listing.manifests:
            if note.cluster_id and backup.cluster_id == note.cluster_id:
                store_mark(store, backup.name, BackupMark.UNDONE)
            elif backup.name == note.backup:
                store_mark(store, backup.name, BackupMark.RESTORE_UNDONE)
        for name in marked(find_marks(listing), BackupMark.PASSED_OVER):
            if read_mark(store, name, BackupMark.PASSED_OVER) == note.stamp:
                store.remove(BackupMark.PASSED_OVER.file_of(name))

    _in_each_location(session, mark, "its newest backup may have the undone data. Afterwards, run `backup`")


def mark_given_up(session: Session, name: str) -> None:
    """Mark the backup `name`, which is newer than the data that a recovery keeps."""

    def mark(store: BackupStore, listing: Listing) -> None:
        if any(backup.name == name for backup in listing.manifests):
            store_mark(store, name, BackupMark.GIVEN_UP)

    _in_each_location(session, mark, f"pruning may delete {name} there. Keep a copy of it")


def is_replaced(stores: Iterable[BackupStore], name: str) -> bool:
    """Whether an undo or a restore has replaced this backup's data on purpose. Skip a store that fails."""
    for store in stores:
        with suppress(Problem):
            if not store.sizes().keys().isdisjoint(mark.file_of(name) for mark in REPLACED):
                return True
    return False


def _in_each_location(session: Session, mark: Callable[[BackupStore, Listing], None], if_failed: str) -> None:
    cluster = session.cluster
    provenance = read_provenance(cluster)
    for place in cluster.backup.to:
        try:
            store = open_backup_store(place, cluster.source, session.ui.password)
            mark(store, read_listing(store, cluster.name, provenance))
        except Problem as problem:
            session.ui.warn(f"{problem.what}. This run is not recorded in that location, so {if_failed}")
