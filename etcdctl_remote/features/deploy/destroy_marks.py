"""The mark that `destroy` leaves beside the backups and the shared store: all that is older was given up on purpose.

It cannot stay on the hosts, which may be reinstalled, or in the operator's folder, which may be thrown away. An undo or a
restore adds the opposite mark, because a location may forbid deletion. The last mark in any location counts, so one
location may miss it. A mark needs no signature: whoever can write one can do worse to the backups.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Literal

from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Problem
from ...local import spool
from ..backups.locations.folder import Folder
from ..backups.locations.open import open_backup_store
from ..backups.locations.store import BackupStore

Event = Literal["destroyed", "revived"]
_TIME = "%Y%m%dT%H%M%S.%fZ"


@dataclass(frozen=True)
class Location:
    """A backup location, or that of the shared store."""

    store: BackupStore
    files: tuple[str, ...]


def read_locations(session: Session) -> tuple[dict[str, Location], dict[str, Problem]]:
    """List `backup.to` and `pki.shared.at`. Return those that answer and why the others do not, by the inventory's text."""
    cluster = session.cluster
    shared = cluster.pki.shared
    locations = {}
    problems = {}
    for place in dict.fromkeys((*cluster.backup.to, *([shared.at] if shared else []))):
        try:
            store = open_backup_store(place, cluster.source, session.ui.password)
            locations[place] = Location(store, tuple(store.sizes()))
        except Problem as problem:
            problems[place] = problem
            continue
        if isinstance(store, Folder):
            store.for_git = place not in cluster.backup.to
    return locations, problems


def destroyed_at(cluster: str, locations: Iterable[Location]) -> datetime | None:
    """Say when the cluster was destroyed; None if it never was, or has come back since."""
    marks = sorted(mark for location in locations for mark in _marks(cluster, location))
    return next((time for time, event in marks[-1:] if event == "destroyed"), None)


def mark_destroyed(session: Session) -> None:
    """A failure only warns: the next `deploy` then asks once too often."""
    locations, problems = read_locations(session)
    for problem in (*problems.values(), *_leave_mark(session.cluster.name, locations.values(), "destroyed")):
        session.ui.warn(f"a location lacks the mark of this destroy: {problem.what}")


def mark_revived(session: Session) -> None:
    """End the mark of a destroy, if there is one."""
    name = session.cluster.name
    locations, _ = read_locations(session)
    if destroyed_at(name, locations.values()):
        for problem in _leave_mark(name, locations.values(), "revived"):
            session.ui.warn(f"a location still says that {name} is destroyed: {problem.what}")


def _leave_mark(cluster: str, locations: Iterable[Location], event: Event) -> list[Problem]:
    problems = []
    with work_folder() as folder:
        file = spool.write(folder / f"{cluster}-{datetime.now(UTC):{_TIME}}.{event}", f"{event}\n".encode())
        for location in locations:
            try:
                location.store.put(file.name, file, lambda count: None)
            except Problem as problem:
                problems.append(problem)
    return problems


def _marks(cluster: str, location: Location) -> Iterator[tuple[datetime, str]]:
    """Yield the time and the event of each mark. One from the future would cover the next cluster's backups too."""
    pattern = re.compile(rf"{re.escape(cluster)}-([0-9T.]+Z)\.(destroyed|revived)")
    for match in filter(None, map(pattern.fullmatch, location.files)):
        with suppress(ValueError):
            time = datetime.strptime(match[1], _TIME).replace(tzinfo=UTC)
            if time <= datetime.now(UTC):
                yield time, match[2]
