"""The dangers of a first deploy, which founds an empty cluster with new certificates.

Blank hosts do not show that there never was a cluster: they may have been reinstalled. Its backups and its shared store
do, unless they are older than the mark of a `destroy`. A failed first deploy leaves neither a backup nor a store that
records a running cluster, so it can be repeated.
"""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ...desired.host import schedule
from ...desired.inventory.model import SharedSpec
from ...engine.session.cache import work_folder
from ...engine.session.checkout import new_key_dangers
from ...engine.session.session import Session
from ...errors import Failed, Problem, Refused
from ...pki import archive, history, reading
from ...pki.keyring import decrypt
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger
from ...values.fix import Fix, run, see, steps, when
from ..backups.locations.store import at_most
from ..backups.locations.timer_folder import read_timer_folder
from ..backups.stored.listing import backup_pattern
from ..backups.stored.manifest import STAMP
from .destroy_marks import Location, destroyed_at, read_locations

_TO_RESTORE = when("to get its data back", see("backup.list").then(run("restore", from_="latest")))
_TO_READ = when("to find out", "make that location readable, and run the task again")


@dataclass(frozen=True)
class _Sign:
    """A reason to think that the cluster has run before."""

    text: str
    fix: Fix


def founding_dangers(session: Session) -> Plan:
    """Return a plan that has only the dangers."""
    cluster = session.cluster
    plan = Plan("").with_dangers(new_key_dangers(cluster))
    signs = list(_find_signs(session))
    if not signs:
        return plan
    harm = f"{cluster.name} would start as a new, empty cluster, but {'; '.join(sign.text for sign in signs)}"
    danger = Danger(Circumstance.STARTS_EMPTY, harm)
    safe_way = steps(*dict.fromkeys(sign.fix for sign in signs))
    return plan.with_dangers([danger]).with_objection(Refused.unchanged(danger, safe_way))


def _find_signs(session: Session) -> Iterator[_Sign]:
    cluster = session.cluster
    locations, problems = read_locations(session)
    timers, failures = session.fleet.ask_all(
        lambda host: read_timer_folder(host, schedule.folder(cluster)), "list backups"
    )
    destroyed = destroyed_at(cluster.name, locations.values())
    since = f"{destroyed:{STAMP}}" if destroyed else ""

    for location in locations.values():
        if backups := _newer(since, filter(backup_pattern(cluster.name).fullmatch, location.files)):
            yield _Sign(f"{location.store.url} has its backup {backups[0]}", _TO_RESTORE)
    for node, timer in timers.items():
        if backups := _newer(since, filter(backup_pattern(cluster.name).fullmatch, timer.files)):
            fix = when("to get the data of that host back", run("restore", from_=f"{node}:{backups[0]}"))
            yield _Sign(f"{node} has its backup {backups[0]}", fix)
            break
    if (shared := cluster.pki.shared) and shared.at in locations:
        yield from _signs_in_shared_store(session, shared, locations[shared.at], since)
    yield from map(_unknown, (*problems.values(), *failures.values()))


def _unknown(problem: Problem) -> _Sign:
    return _Sign(f"what may show an earlier cluster cannot be read ({problem.what})", _TO_READ)


def _newer(since: str, names: Iterable[str]) -> list[str]:
    """Pick the files whose names have a later time than `since`, the newest first. Such times sort as text."""
    times = {name: re.findall("[0-9]{8}T[0-9]{6}Z", name)[-1] for name in names}
    return sorted((name for name, time in times.items() if time > since), reverse=True)


def _signs_in_shared_store(
    session: Session, shared: SharedSpec, location: Location, since: str
) -> Iterator[_Sign]:
    """Name the newest copy that records a running cluster. This folder's store speaks for those that it descends from."""
    pattern = re.compile(rf"{re.escape(session.cluster.name)}-store-[0-9]{{8}}T[0-9]{{6}}Z-\w+\.tar\.age")
    known = history.read(session.certs.store().root).copies
    for name in _newer(since, filter(pattern.fullmatch, set(location.files) - known)):
        try:
            has_formed = _records_cluster(name, _open_copy(session, shared, location, name))
        except Problem as problem:
            yield _unknown(problem)
            return
        if has_formed:
            yield _Sign(f"the shared store {name} says that it has run", _TO_RESTORE)
            return


def _open_copy(session: Session, shared: SharedSpec, location: Location, name: str) -> archive.Tree:
    """No host vouches for this file, so it stays in memory. A forged one can only cause a question."""
    with work_folder() as folder:
        location.store.get(name, folder / name, at_most(archive.MAX_BYTES, name, lambda size: None))
        sealed = (folder / name).read_bytes()
    return archive.unpack(decrypt(sealed, name, shared.identity, session.ui.password), name).tree


def _records_cluster(name: str, store: archive.Tree) -> bool:
    """Whether a store has seen the cluster with its current token running. `destroy` replaces that token."""
    try:
        token = json.loads(store[f"{store['current']!s}/{reading.META}"])["token"]
    except (LookupError, ValueError, TypeError, RecursionError) as error:
        raise Failed(f"{name} is not a whole certificate store") from error
    return f"formed/{token}/{reading.FORMED}" in store
