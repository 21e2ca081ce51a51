"""Find which revision was current at a given time. etcd does not keep that, so we need our own records.

Such a record is a *mark*. A backup's manifest gives one, and so does the journal entry of each run of `compact`. Marks
decide which history `compact` discards. So once a signing key exists, a backup of unproven origin does not count.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import accumulate

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.durations import duration
from ...desired.inventory.model import ClusterSpec
from ...errors import Problem, Refused
from ...plan.journal_entries import Entry
from ...values.untrusted import MAX_INT64
from ..backups.locations.open import open_backup_store
from ..backups.locations.store import BackupStore
from ..backups.stored.listing import read_listing
from ..backups.stored.provenance import read_provenance


@dataclass(frozen=True)
class Mark:
    """By this time a cluster had reached this revision."""

    at: datetime
    revision: int
    recorded_by: str
    """The backup or run that recorded it."""


def read_marks(
    cluster: ClusterSpec, cluster_id: int, past: Iterable[Entry] = (), current: int = MAX_INT64
) -> tuple[Mark, ...]:
    """List the marks of a cluster id, oldest first. Marks of another id are ignored, even with this cluster's name.

    `past` is the journal, and `current` the cluster's revision. A mark above it is from before a manual restore, so it is
    dropped with all earlier marks. Slow clocks are corrected: after revision 10 at 12:05, revision 20 at 12:00 gets 12:05.
    """
    folders = [
        open_backup_store(place, cluster.source) for place in cluster.backup.to if not is_address(place)
    ]
    marks = (*_backup_marks(cluster, folders, cluster_id), *_journal_marks(past, cluster_id))
    dropped_until = max(
        (mark.at for mark in marks if mark.revision > current), default=datetime.min.replace(tzinfo=UTC)
    )
    valid = sorted(
        (mark for mark in marks if mark.at > dropped_until), key=lambda mark: (mark.revision, mark.at)
    )
    corrected_times = accumulate((mark.at for mark in valid), max)  # the latest time so far
    return tuple(replace(mark, at=at) for mark, at in zip(valid, corrected_times, strict=True))


def _backup_marks(cluster: ClusterSpec, folders: Iterable[BackupStore], cluster_id: int) -> Iterator[Mark]:
    provenance = read_provenance(cluster)
    for folder in folders:
        with suppress(Problem):
            listing = read_listing(folder, cluster.name, provenance)
            unproven = provenance.unproven(listing.doubts)
            trusted = [manifest for manifest in listing.manifests if manifest.name not in unproven]
            for manifest in trusted:
                if manifest.content and manifest.cluster_id == cluster_id:  # `content` needs a test restore
                    finished_at = manifest.taken_at + timedelta(seconds=manifest.seconds)
                    yield Mark(finished_at, manifest.content.revision, f"the backup {manifest.name}")


def _journal_marks(past: Iterable[Entry], cluster_id: int) -> Iterator[Mark]:
    for entry in past:
        if entry.get("event") == "revision" and entry.get("cluster_id") == f"{cluster_id:x}":
            at = datetime.fromisoformat(str(entry["at"]))
            yield Mark(at, int(entry["revision"]), f"the run {entry['run']}")


def choose_mark(marks: Iterable[Mark], age: timedelta, now: datetime) -> Mark:
    """Return the newest mark of at least this age. If there is none, Refused says when there will be one."""
    candidates = list(marks)
    if old := [mark for mark in candidates if mark.at <= now - age]:
        return max(old, key=lambda mark: mark.revision)
    oldest = min(candidates, key=lambda mark: mark.at, default=None)
    retry_time = f"{(oldest.at if oldest else now) + age:%Y-%m-%d %H:%M} UTC"
    raise Refused(
        f"there is no record of which revision was current {duration(age)} ago, and etcd does not keep one; "
        "nothing was discarded",
        f"run the task again after {retry_time}. Every run of this task except a dry run records the current revision, and "
        "so does a drilled backup in a folder on this computer. To compact now, use `--revision N`",
    )
