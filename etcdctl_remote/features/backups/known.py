"""The one list of backups that `status`, `overview` and `backup.list` show: those in `backup.to`, and the hosts' own.

`status` asks no remote location. The journal stands in for each location that was not read.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...local.background import result_within, start_in_background
from ...plan.journal_entries import entries_of
from ...values.untrusted import line
from .baselines import FOLDER_SECONDS
from .list import Listings, StoreListing, read_listings
from .locations.folder import folder_of
from .stored.manifest import Manifest


@dataclass(frozen=True)
class KnownBackup:
    """A copy of a backup that has failed no drill, and whose data is not in doubt."""

    taken_at: datetime
    drilled: bool
    name: str = ""
    """What `restore --from` takes; empty if only the journal tells of it."""
    location: str = ""
    host: str = ""
    """The node whose timer took it and keeps it; empty for a backup in `backup.to`."""
    lost_keys: str = ""
    """Says that it lacks most keys of an earlier backup; empty if it does not."""
    copies_store: bool = False
    """Whether it has the certificate store, in a location outside the inventory's folder."""


def known_backups(cluster: ClusterSpec, now: datetime) -> list[KnownBackup]:
    """List the backups in `backup.to`, but read only the folders that answer soon."""
    folders = [folder_of(place, cluster.source) for place in cluster.backup.to if not is_address(place)]
    listings = result_within(FOLDER_SECONDS, start_in_background(read_listings, cluster, folders, now))
    return in_locations(cluster, listings, now)


def in_locations(cluster: ClusterSpec, listings: Listings | None, now: datetime) -> list[KnownBackup]:
    read = [place for place in listings.places if not place.problem] if listings else []
    backups = [backup for place in read for backup in _in_location(cluster, place)]
    if len(read) < len(cluster.backup.to):
        backups += _last_in_journal(cluster, now)
    return backups


def on_hosts(backups: Iterable[tuple[str, Manifest]]) -> list[KnownBackup]:
    """Describe the timers' backups, each given with its node. No timer runs a drill."""
    return [
        KnownBackup(backup.taken_at, drilled=False, name=f"{node}:{backup.name}", host=node)
        for node, backup in backups
    ]


def newest_first(backups: Iterable[KnownBackup]) -> tuple[KnownBackup, ...]:
    """Sort by date. Among the copies of one backup, one that shows a loss comes first, and then a drilled one."""
    return tuple(
        sorted(backups, key=lambda each: (each.taken_at, bool(each.lost_keys), each.drilled), reverse=True)
    )


def has_stored_before(cluster: ClusterSpec) -> bool:
    """Whether the journal has a backup."""
    return any(_in_journal(cluster))


def is_elsewhere(cluster: ClusterSpec, location: str) -> bool:
    """Whether a location outlives the inventory's folder."""
    return is_address(location) or not Path(location).resolve().is_relative_to(
        cluster.source.parent.resolve()
    )


def _in_location(cluster: ClusterSpec, place: StoreListing) -> Iterator[KnownBackup]:
    outlives_folder = is_elsewhere(cluster, place.url)
    for age_rank, backup in enumerate(place.sound):
        yield KnownBackup(
            backup.taken_at,
            backup.drilled,
            backup.name,
            place.url,
            lost_keys="" if age_rank else place.lost_keys,
            copies_store=bool(backup.pki) and outlives_folder,
        )


def _last_in_journal(cluster: ClusterSpec, now: datetime) -> Iterable[KnownBackup]:
    """Take the backups that no pruning deletes: the newest, the newest drilled, and the newest with the store."""
    backups = newest_first(backup for backup in _in_journal(cluster) if backup.taken_at <= now)
    drilled = [backup for backup in backups if backup.drilled]
    with_store = [backup for backup in backups if backup.copies_store]
    return dict.fromkeys((*backups[:1], *drilled[:1], *with_store[:1]))


def _in_journal(cluster: ClusterSpec) -> Iterator[KnownBackup]:
    for entry in entries_of(cluster.source, "stored"):
        yield KnownBackup(
            datetime.fromisoformat(entry["taken_at"]),
            entry["drilled"],
            lost_keys=line(entry["lost_keys"], 500),
            copies_store=entry["copies_store"],
        )
