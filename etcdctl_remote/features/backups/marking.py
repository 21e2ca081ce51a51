"""Mark the backups that a rebuild concerns, in every location, so that all folders learn of it.

The marks are stored before the data changes, because a killed run may be finished by another task. A location that fails
only gives a warning: it must not hold up a repair.
"""

from collections.abc import Callable

from ...engine.rollout.restore_state import RestoreNote
from ...engine.session.session import Session
from ...errors import Problem
from .locations.open import open_backup_store
from .stored.listing import read_listing
from .stored.manifest import Manifest
from .stored.marks import BackupMark, store_mark
from .stored.provenance import read_provenance


def mark_undone(session: Session, note: RestoreNote) -> None:
    """Mark the backups that have the data which the undo of this run replaces."""

    def mark_of(backup: Manifest) -> BackupMark | None:
        if note.cluster_id and backup.cluster_id == note.cluster_id:
            return BackupMark.UNDONE
        return BackupMark.RESTORE_UNDONE if backup.name == note.backup else None

    _mark(session, mark_of, "its newest backup may have the undone data. Afterwards, run `backup`")


def mark_given_up(session: Session, name: str) -> None:
    """Mark the backup `name`, which is newer than the data that a recovery keeps."""

    def mark_of(backup: Manifest) -> BackupMark | None:
        return BackupMark.GIVEN_UP if backup.name == name else None

    _mark(session, mark_of, f"pruning may delete {name} there. Keep a copy of it")


def _mark(session: Session, mark_of: Callable[[Manifest], BackupMark | None], if_failed: str) -> None:
    cluster = session.cluster
    provenance = read_provenance(cluster)
    for place in cluster.backup.to:
        try:
            store = open_backup_store(place, cluster.source, session.ui.password)
            for backup in read_listing(store, cluster.name, provenance).manifests:
                if mark := mark_of(backup):
                    store_mark(store, backup.name, mark)
        except Problem as problem:
            session.ui.warn(f"{problem.what}. This run is not recorded in that location, so {if_failed}")
