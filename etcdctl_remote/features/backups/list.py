"""List the stored backups, and check them against `backup.keep` and `backup.max_age`: the *policy*. Contacts no node."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

from ...desired.inventory.model import ClusterSpec, Version
from ...engine.session import prometheus
from ...engine.session.prometheus import Sample
from ...errors import Problem
from ...remote.fleet import Fleet
from .latest_doubts import describe_lost_keys, kept_history
from .locations.store import BackupStore
from .locations.versioned_buckets import HiddenBackup, hidden_backups, keeps_deleted
from .stored.damaged_files import without_damaged
from .stored.listing import Listing, read_listing
from .stored.losses import describe_fewer_keys, recent_losses
from .stored.manifest import Manifest
from .stored.marks import IN_DOUBT, BackupMark, find_marks, marks_of, since_acceptance
from .stored.provenance import Provenance, read_provenance
from .stored.retention import Decision, decide_retention

_HELP = {
    "backup_store_up": "1 if the backup location could be read, else 0.",
    "backup_count": "Number of backups of the cluster in the backup location.",
    "backup_bytes": "Total size of those backups.",
    "backup_newest_timestamp_seconds": "When the newest backup was taken; 0 if there is none.",
    "backup_newest_drilled_timestamp_seconds": "When the newest backup that passed a test restore was taken; 0 if none.",
    "backup_max_age_seconds": "Maximum age of the newest drilled backup, as set in the inventory.",
    "backup_last_look_timestamp_seconds": "When the backup locations were last read.",
}


@dataclass(frozen=True)
class StoreListing:
    """One store: its backups of the cluster, or why it could not be read."""

    url: str
    listing: Listing = field(default_factory=Listing)
    verdicts: tuple[Decision, ...] = ()
    """Whether the policy keeps each backup. Those dated in the future come first, then the others from the newest."""
    problem: Problem | None = None
    unproven: frozenset[str] = frozenset()
    """The backups that do not count because our key has not signed them. Empty if there is no key."""
    hidden: tuple[HiddenBackup, ...] = ()
    """The deleted backups that a versioned bucket still stores, newest first."""
    versioned: bool = False
    """Whether the bucket keeps deleted files, so that pruning would free no space."""
    too_new: Manifest | None = None
    """The newest backup that passed its drill (test restore), if the inventory's etcd version is too old to restore it.

    `restore` then refuses, and does not fall back to an older backup.
    """

    @property
    def newest(self) -> Manifest | None:
        """The newest backup whose age is known."""
        return max(self._dated_and_trusted(), key=_timestamp, default=None)

    @property
    def newest_drilled(self) -> Manifest | None:
        """The newest backup of known age that passed its drill; None if it cannot be restored."""
        if self.too_new:
            return None
        counting = (backup for backup in self._dated_and_trusted() if backup.counts)
        return max(counting, key=_timestamp, default=None)

    @property
    def doubt_mark(self) -> BackupMark | None:
        """The mark that keeps the newest drilled backup from being the `latest`, if it has one."""
        marks = marks_of(self.listing, self.newest_drilled.name) if self.newest_drilled else ()
        return next((mark for mark in marks if mark in IN_DOUBT), None)

    def latest_of(self, cluster_id: int | None) -> Manifest | None:
        """Return the newest drilled backup, unless it is in doubt or has another cluster ID. None stands for any ID."""
        newest = self.newest_drilled
        return newest if newest and not self.doubt_mark and cluster_id in (None, newest.cluster_id) else None

    @property
    def sound(self) -> list[Manifest]:
        """The backups of known age that have failed no drill, and whose data is not in doubt; the newest first."""
        history = kept_history(list(self._dated_and_trusted()), find_marks(self.listing))
        return [backup for backup in history if not (backup.failed or backup.objection)]

    @property
    def lost_keys(self) -> str:
        """Say that the newest sound backup lacks most keys of an earlier one, unless that was accepted."""
        return describe_lost_keys(self.sound, find_marks(self.listing))

    def _dated_and_trusted(self) -> Iterator[Manifest]:
        """Yield the backups that are neither dated in the future nor `unproven`."""
        for decision in self.verdicts:
            if not decision.ahead and decision.manifest.name not in self.unproven:
                yield decision.manifest

    def fewer_keys(self, now: datetime) -> dict[str, str]:
        """Describe the recent backups that have less than half the keys of the one before, unless that was accepted."""
        marks = find_marks(self.listing)
        history = kept_history(list(self._dated_and_trusted()), marks)
        descriptions = {}
        for loss in recent_losses(list(since_acceptance(history, marks)), now):
            if description := describe_fewer_keys(loss.before, loss.after):
                descriptions[loss.after.name] = description
        return descriptions

    @property
    def to_delete(self) -> tuple[Manifest, ...]:
        """What the policy does not keep, the oldest first."""
        return tuple(decision.manifest for decision in reversed(self.verdicts) if not decision.reasons)


@dataclass(frozen=True)
class Listings:
    """All backup locations of an inventory."""

    cluster: str
    read_at: datetime
    max_age: timedelta
    places: tuple[StoreListing, ...]

    def late(self, place: StoreListing) -> bool:
        """Whether a location has no drilled backup that is as recent as the policy requires."""
        return place.newest_drilled is None or self.read_at - place.newest_drilled.taken_at > self.max_age

    @property
    def age(self) -> timedelta | None:
        """How old the newest drilled backup is, in any location; None if none was seen."""
        newest = (place.newest_drilled or place.too_new for place in self.places)
        return min((self.read_at - backup.taken_at for backup in newest if backup), default=None)

    def for_running(self, versions: Collection[Version]) -> Listings:
        """Judge the backups by the members' versions too. An inventory that has missed an upgrade makes none too new."""

        def judge(place: StoreListing) -> StoreListing:
            was_downgraded = place.too_new and versions and place.too_new.too_new_for(max(versions))
            return place if was_downgraded else replace(place, too_new=None)

        return replace(self, places=tuple(map(judge, self.places)))

    @property
    def store_errors(self) -> Mapping[str, Problem]:
        """The places that could not be read, and why."""
        return {place.url: place.problem for place in self.places if place.problem}

    @property
    def ok(self) -> bool:
        """Whether every place has what the policy asks for."""
        return not any(self.late(place) for place in self.places)


def read_listings(
    cluster: ClusterSpec,
    stores: Iterable[BackupStore],
    now: datetime,
    *,
    check_files: bool = False,
    provenance: Provenance | None = None,
) -> Listings:
    """Read all stores in parallel. One that does not respond does not hide the others.

    A caller that deletes backups must pass `check_files`, so that a damaged backup is not kept in place of a sound one.
    """
    stores_by_url = {store.url: store for store in stores}
    provenance = provenance or read_provenance(cluster)

    def read(store: BackupStore) -> StoreListing:
        listing = read_listing(store, cluster.name, provenance)
        unproven = provenance.unproven(listing.doubts)
        decide = partial(
            decide_retention,
            keep=cluster.backup.keep,
            now=now,
            unproven=unproven,
            journal_order=provenance.journal_order,
            version=cluster.version,
            marks=find_marks(listing),
        )
        if check_files:
            listing = without_damaged(store, listing, decide)
        verdicts = decide(listing.manifests)
        place = StoreListing(
            store.url, listing, verdicts, unproven=unproven, hidden=hidden_backups(store, cluster.name)
        )
        if place.newest_drilled and place.newest_drilled.too_new_for(cluster.version):
            place = replace(place, too_new=place.newest_drilled)
        versioned = bool(place.to_delete) and keeps_deleted(store, place.to_delete[-1].name)  # one sample
        return replace(place, versioned=versioned)

    places = []
    for url, answer in Fleet({}).spread(stores_by_url, read).items():  # no hosts: only its threads are used
        if isinstance(answer, StoreListing):
            places.append(answer)
        elif isinstance(answer, Problem):
            places.append(StoreListing(url, problem=answer))
        else:
            raise answer
    return Listings(cluster.name, now, cluster.backup.max_age, tuple(places))


def write_metrics(path: Path, report: Listings) -> None:
    """Write the textfile for Prometheus."""
    prometheus.write(path, exposition(report))


def exposition(report: Listings) -> str:
    return prometheus.render(_HELP, report.cluster, _samples(report))


def _samples(report: Listings) -> Iterator[Sample]:
    for place in report.places:
        labels = {"store": place.url}
        yield "backup_store_up", labels, float(place.problem is None)
        if place.problem is None:
            backups = [decision.manifest for decision in place.verdicts]
            yield "backup_count", labels, len(backups)
            yield "backup_bytes", labels, sum(backup.stored_size for backup in backups)
            yield "backup_newest_timestamp_seconds", labels, _timestamp(place.newest)
            yield "backup_newest_drilled_timestamp_seconds", labels, _timestamp(place.newest_drilled)
    yield "backup_max_age_seconds", {}, report.max_age.total_seconds()
    yield "backup_last_look_timestamp_seconds", {}, report.read_at.timestamp()


def _timestamp(backup: Manifest | None) -> float:
    return backup.taken_at.timestamp() if backup else 0.0
