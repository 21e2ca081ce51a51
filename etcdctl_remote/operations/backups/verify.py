"""Restore once more what is stored: a disk that forgets is found before it is needed.

That a backup can be restored says nothing about who made it. So what is noted beside one is signed only where somebody
spoke for it before: one that was not signed stays so, and one that another key has signed keeps what that says.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from ...backups.drill import Restored, Unrestorable
from ...backups.manifest import Drill, Manifest
from ...backups.order import newest_first
from ...backups.shelf import look, note
from ...backups.store import Sent, Store
from ...backups.witness import Witness, witness
from ...desired.inventory.model import Version
from ...errors import Problem, Refused, UsageError
from ...observed.state import ClusterState
from ...plan.steps.snapshot import Damaged
from ..progress import LAPTOP, Doing
from ..session import Session
from .copies import some
from .drill import Range, told
from .fetch import Fetching
from .signing import vouched


@dataclass(frozen=True)
class Verified:
    """One backup in one store, and what came of it."""

    manifest: Manifest
    store: str
    problem: str = ""
    doubt: str = ""
    """Why nothing proves who made it; empty if something does."""


@dataclass(frozen=True)
class Verification:
    """What came of all of them."""

    backups: tuple[Verified, ...]
    silent: tuple[str, ...] = ()
    """Stores that did not answer, and why."""

    @property
    def well(self) -> bool:
        """Whether all that was asked for could be restored."""
        return not self.silent and not any(each.problem for each in self.backups)


def verify(
    session: Session, stores: Sequence[Store], folder: Path, name: str = "", *, everything: bool = False
) -> Verification:
    """Sum up and restore the newest backup of each store, or the one of that name, or all there are."""
    now = session.observe() if session.fleet.hosts else ClusterState({})
    by = witness(session.cluster)
    found: list[tuple[Store, Manifest]] = []
    silent: list[Problem] = []
    for store in stores:
        try:
            found += [(store, each) for each in _chosen(session, store, by, name, everything=everything)]
        except Problem as problem:
            silent.append(problem)
    if not found and silent:
        raise silent[0]
    if not found:
        raise UsageError(
            f"no store has {name or f'a backup of {session.cluster.name}'}",
            "`backup.list` shows what there is",
        )
    doing = Doing(session, len(found))
    verified = tuple(
        _noted(session, store, known, _verified(session, doing, now, store, known, folder), by)
        for store, known in found
    )
    return Verification(verified, tuple(problem.message for problem in silent))


def _chosen(
    session: Session, store: Store, by: Witness, name: str, *, everything: bool
) -> Sequence[Manifest]:
    """List the backups that are meant, the newest first; the newest is one that somebody speaks for, if there is any."""
    shelf = look(store, session.cluster.name, by)
    there = shelf.manifests
    if name in shelf.unknown:
        raise Refused(
            f"{store.url}: {name} is no backup: {shelf.unknown[name]}", "take another: `backup.list`"
        )
    if name:
        return [each for each in there if each.name == name]
    for line in some(f"{store.url}: {other} was passed over: {why}" for other, why in shelf.unknown.items()):
        session.ways.tell(line)
    if everything:
        return there
    dated = newest_first(
        (each for each in there if not each.ahead(datetime.now(UTC))), by.strange(shelf.doubts), by.made
    )
    return [each for each in dated if each.name not in shelf.doubts][:1] or dated[:1] or there[:1]


def _verified(
    session: Session, doing: Doing, now: ClusterState, store: Store, known: Manifest, folder: Path
) -> Verified:
    """Restore one. What is wrong with it is noted beside it; what is wrong with the way to it is only told."""
    at = datetime.now(UTC).replace(microsecond=0)
    try:
        with doing.stage(f"restore {known.name} from {store.url}", size=known.stored_size) as sent:
            restored = _restored(session, now, store, known, folder, sent)
    except (Damaged, Unrestorable) as error:
        drill = Drill(at, LAPTOP, ok=False, seconds=0.0, said=error.message)
        return Verified(known.after(drill), store.url, error.message)
    except Problem as error:
        return Verified(known, store.url, error.message)
    drill = Drill(at, restored.where, ok=True, seconds=restored.seconds)
    return Verified(replace(known, content=restored.content).after(drill), store.url)


def _noted(session: Session, store: Store, before: Manifest, found: Verified, by: Witness) -> Verified:
    """Lay what is known now beside a backup, with as much to speak for it as there was before."""
    doubt, known = by.doubt(before), found.manifest
    found = replace(found, doubt=doubt)
    if known == before:
        return found
    try:
        if doubt and known.signature:
            raise Refused(doubt)
        known = known if doubt else vouched(session, known)
        note(store, known)
    except Problem as error:
        session.ways.tell(f"{store.url}: what is known of {known.name} stays as it was: {error.message}")
    return replace(found, manifest=known)


def _by_any(session: Session, now: ClusterState, saved_by: Version, path: Path) -> Restored:
    """Restore with the release that saved it, or if nobody has that any more with what the cluster runs now."""
    newer = max(saved_by, session.cluster.version)
    try:
        return Range(session, now, saved_by).restore(path, lambda size: None)
    except Refused:
        if newer == saved_by:
            raise
        return Range(session, now, newer).restore(path, lambda size: None)


def _restored(
    session: Session, now: ClusterState, store: Store, known: Manifest, folder: Path, sent: Sent
) -> Restored:
    with TemporaryDirectory(dir=folder) as own:
        source = Fetching(session.cluster, (store,), Path(own), sent).take(known.name)
        if source.manifest != known:  # what comes out would be signed with what was known before
            raise Refused("its manifest was changed meanwhile; run it again")
        found = _by_any(session, now, Version.leading(known.version), source.path)
    if known.content and known.content != found.content:
        raise Damaged(f"it holds {told(found.content)}, and should hold {told(known.content)}")
    return found
