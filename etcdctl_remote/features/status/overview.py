"""Find the inventories in a folder, and sum up each cluster's status and backups, for a table of all. Only observes."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from ...desired.inventory.reader import ExampleInventory, load
from ...engine.session.session import Session
from ...errors import Problem, Unreachable, UsageError
from ..backups.known import KnownBackup, in_locations, newest_first
from ..backups.list import Listings, read_listings
from ..backups.locations.open import open_backup_stores
from .report import Status
from .status import status

_KEYS = re.compile(rb"^[\"']?(cluster|nodes)[\"']? *:", re.M)  # a top-level key, quoted or not


@dataclass(frozen=True)
class Summary:
    """One cluster, or why it could not be looked at."""

    inventory: Path
    status: Status | None = None
    backups: Listings | None = None
    problem: Problem | None = None
    known: tuple[KnownBackup, ...] = ()
    """The backups of all locations and hosts, the newest first."""
    at: datetime = field(default_factory=lambda: datetime.now(UTC))

    @property
    def exit_code(self) -> int:
        """0 only for a healthy cluster."""
        if self.status is None:
            return self.problem.exit_code if self.problem else 1
        return {"healthy": 0, "unknown": Unreachable.exit_code}.get(self.status.state, 1)


def summary(session: Session, inventory: Path) -> Summary:
    """Look at a cluster and at its backups."""
    cluster_status = status(session)
    backups = None
    with suppress(Problem):
        backups = read_listings(session.cluster, open_backup_stores(session.cluster), datetime.now(UTC))
    stored = in_locations(session.cluster, backups, datetime.now(UTC))
    of_status = cluster_status.protection.backups if cluster_status.protection else ()
    known = newest_first((*stored, *(backup for backup in of_status if backup.host)))
    return Summary(inventory, cluster_status, backups, known=known)


def inventories(folder: Path) -> Iterator[Path]:
    """Find the inventories in a folder, also those with mistakes, but no example."""
    for path in sorted((*folder.glob("*.yaml"), *folder.glob("*.yml"))):
        try:
            load(path)
            yield path
        except ExampleInventory:
            continue
        except UsageError:  # an inventory with mistakes, or some other YAML file
            with suppress(OSError), path.open("rb") as file:
                if len(set(_KEYS.findall(file.read(1 << 20)))) == 2:  # it has both `cluster:` and `nodes:`
                    yield path
