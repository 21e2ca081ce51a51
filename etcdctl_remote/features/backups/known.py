"""What this computer knows of the backups without asking a remote location: its folders, and its journal for the others."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...local.background import result_within, start_in_background
from ...plan.journal_entries import entries_of
from ...values.untrusted import line
from .baselines import FOLDER_SECONDS
from .list import StoreListing, read_listings
from .locations.folder import folder_of


@dataclass(frozen=True)
class KnownBackup:
    """A backup that has failed no drill, and whose data is not in doubt."""

    taken_at: datetime
    drilled: bool
    host: str = ""
    """The node whose timer took it and keeps it; empty for a backup in `backup.to`."""
    lost_keys: str = ""
    """Says that it lacks most keys of an earlier backup; empty if it does not."""
    copies_store: bool = False
    """Whether it has the certificate store, in a location outside the inventory's folder."""


def known_backups(cluster: ClusterSpec, now: datetime) -> list[KnownBackup]:
    """List the backups. The journal stands in for remote locations, and for a folder that cannot be read."""
    folders = [folder_of(place, cluster.source) for place in cluster.backup.to if not is_address(place)]
    listings = result_within(FOLDER_SECONDS, start_in_background(read_listings, cluster, folders, now))
    read = [place for place in listings.places if not place.problem] if listings else []
    backups = [backup for place in read for backup in _in_folder(cluster, place)]
    if len(read) < len(cluster.backup.to):
        backups += (backup for backup in _in_journal(cluster) if backup.taken_at <= now)
    return backups


def has_stored_before(cluster: ClusterSpec) -> bool:
    """Whether the journal has a backup."""
    return any(_in_journal(cluster))


def is_elsewhere(cluster: ClusterSpec, location: str) -> bool:
    """Whether a location outlives the inventory's folder."""
    return is_address(location) or not Path(location).resolve().is_relative_to(
        cluster.source.parent.resolve()
    )


def _in_folder(cluster: ClusterSpec, place: StoreListing) -> Iterator[KnownBackup]:
    outlives_folder = is_elsewhere(cluster, place.url)
    for age_rank, backup in enumerate(place.sound):
        yield KnownBackup(
            backup.taken_at,
            backup.drilled,
            lost_keys="" if age_rank else place.lost_keys,
            copies_store=bool(backup.pki) and outlives_folder,
        )


def _in_journal(cluster: ClusterSpec) -> Iterator[KnownBackup]:
    for entry in entries_of(cluster.source, "stored"):
        yield KnownBackup(
            datetime.fromisoformat(entry["taken_at"]),
            entry["drilled"],
            lost_keys=line(entry["lost_keys"], 500),
            copies_store=entry["copies_store"],
        )
