"""Find which revision was current at a given time. etcd does not keep that, so we need our own records.

Backups record it in their manifests, and each run of `compact` in the journal. These records decide what is discarded.
So once we have a signing key, a backup that it has not signed does not count.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import accumulate

from ...backups.listing import look
from ...backups.open import store_of
from ...backups.provenance import read_provenance
from ...backups.store import BackupStore
from ...desired.inventory.durations import duration
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.places import is_address
from ...errors import Problem, Refused
from ...plan.entries import Entry
from ...values.untrusted import SIGNED


@dataclass(frozen=True)
class Mark:
    """By this time a cluster had reached this revision."""

    at: datetime
    revision: int
    by: str
    """The backup or run that recorded it."""


def known(
    cluster: ClusterSpec, cluster_id: int, past: Iterable[Entry] = (), current: int = SIGNED
) -> tuple[Mark, ...]:
    """List the marks of a cluster id, oldest first. Those of the same name but another id are ignored.

    A higher revision cannot be older than a lower one: such a mark came from a slow clock. A mark above the `current`
    revision is from before a manual restore, so it is dropped with all earlier marks.
    """
    folders = [store_of(place, cluster.source) for place in cluster.backup.to if not is_address(place)]
    noted = (*_backups(cluster, folders, cluster_id), *_noted(past, cluster_id))
    dropped = max(
        (mark.at for mark in noted if mark.revision > current), default=datetime.min.replace(tzinfo=UTC)
    )
    found = sorted((mark for mark in noted if mark.at > dropped), key=lambda mark: (mark.revision, mark.at))
    latest = accumulate((mark.at for mark in found), max)
    return tuple(replace(mark, at=at) for mark, at in zip(found, latest, strict=True))


def _backups(cluster: ClusterSpec, folders: Iterable[BackupStore], cluster_id: int) -> Iterator[Mark]:
    by = read_provenance(cluster)
    for folder in folders:
        with suppress(Problem):
            listing = look(folder, cluster.name, by)
            ours = [each for each in listing.manifests if each.name not in by.unproven(listing.doubts)]
            for found in ours:
                if found.content and found.cluster_id == cluster_id:
                    taken = found.taken_at + timedelta(seconds=found.seconds)
                    yield Mark(taken, found.content.revision, f"the backup {found.name}")


def _noted(past: Iterable[Entry], cluster_id: int) -> Iterator[Mark]:
    for entry in past:
        if entry.get("event") == "revision" and entry.get("cluster_id") == f"{cluster_id:x}":
            at = datetime.fromisoformat(str(entry["at"]))
            yield Mark(at, int(entry["revision"]), f"the run {entry['run']}")


def before(marks: Iterable[Mark], age: timedelta, now: datetime) -> Mark:
    """Return the newest mark of at least this age. If there is none, Refused says when there will be one."""
    found = list(marks)
    if old := [mark for mark in found if mark.at <= now - age]:
        return max(old, key=lambda mark: mark.revision)
    oldest = min(found, key=lambda mark: mark.at, default=None)
    ready = f"{(oldest.at if oldest else now) + age:%Y-%m-%d %H:%M} UTC"
    raise Refused(
        f"there is no record of which revision was current {duration(age)} ago, and etcd does not keep one; "
        "nothing was discarded",
        f"run the task again after {ready}. Every run of this task except a dry run records the current revision, and "
        "so does a drilled backup in a folder on this computer. To compact now, use `--revision N`",
    )
