"""Which revision was current at a time: etcd does not keep that, so it is known only where somebody noted both.

Backups do, in their manifests; and each run of `compact` notes in the journal where the cluster is. What is discarded
goes by that: so a backup that our key has not signed does not count, once there is one.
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
from ...backups.store import Store
from ...desired.inventory.durations import duration
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.places import is_address
from ...errors import Problem, Refused
from ...plan.entries import Entry
from ...untrusted import SIGNED


@dataclass(frozen=True)
class Mark:
    """By this time a cluster had reached this revision."""

    at: datetime
    revision: int
    by: str
    """Who noted it."""


def known(
    cluster: ClusterSpec, cluster_id: int, past: Iterable[Entry] = (), current: int = SIGNED
) -> tuple[Mark, ...]:
    """List what is known of a cluster, oldest first; another one of the same name, before a restore say, is no matter.

    No revision is older than a lower one: whoever says so had a clock that was behind. One above the `current` is of what
    there was before somebody restored the cluster by hand, and so is all that was noted earlier.
    """
    folders = [store_of(place, cluster.source) for place in cluster.backup.to if not is_address(place)]
    noted = (*_backups(cluster, folders, cluster_id), *_noted(past, cluster_id))
    fallen = max(
        (mark.at for mark in noted if mark.revision > current), default=datetime.min.replace(tzinfo=UTC)
    )
    found = sorted((mark for mark in noted if mark.at > fallen), key=lambda mark: (mark.revision, mark.at))
    latest = accumulate((mark.at for mark in found), max)
    return tuple(replace(mark, at=at) for mark, at in zip(found, latest, strict=True))


def _backups(cluster: ClusterSpec, folders: Iterable[Store], cluster_id: int) -> Iterator[Mark]:
    by = read_provenance(cluster)
    for folder in folders:
        with suppress(Problem):
            listing = look(folder, cluster.name, by)
            ours = [each for each in listing.manifests if each.name not in by.strange(listing.doubts)]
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
    """Return the newest mark that is as old; Refused with when there will be one."""
    found = list(marks)
    old = [mark for mark in found if mark.at <= now - age]
    if old:
        return max(old, key=lambda mark: mark.revision)
    oldest = min(found, key=lambda mark: mark.at, default=None)
    ready = f"{(oldest.at if oldest else now) + age:%Y-%m-%d %H:%M} UTC"
    raise Refused(
        f"nobody noted which revision was current {duration(age)} ago, and etcd does not know; nothing was discarded",
        f"run it again after {ready}: each run but a dry one notes where the cluster is, and backups note it, too. "
        "`--revision N` needs no age",
    )
