"""Test-restore stored backups again, so that damage is found before they are needed.

A drill does not prove who made a backup. So its result is signed only if the backup's origin was proven before: an
unsigned manifest stays unsigned, and one that another key signed is left as it is.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from ...backups.drill import Restored, Unrestorable
from ...backups.listing import look, note
from ...backups.manifest import Drill, Manifest
from ...backups.order import newest_first
from ...backups.provenance import Provenance, read_provenance
from ...backups.store import BackupStore, Sent
from ...desired.inventory.model import Version
from ...errors import Damaged, Problem, Refused, UsageError
from ...observed.state import ClusterState
from ...values.codes import Coded
from ..rollout.stability import SHORT_SETTLE, settled
from ..session.progress import LAPTOP, StageReporter
from ..session.session import Session
from .copies import some
from .drill import DrillSite, describe
from .fetch import Fetcher
from .signing import sign_and_record


@dataclass(frozen=True)
class Verified:
    """The result for one backup in one store."""

    manifest: Manifest
    store: str
    problem: str = ""
    doubt: str = ""
    """Why its origin is not proven; empty if it is."""


@dataclass(frozen=True)
class Verification:
    """The results for all backups."""

    backups: tuple[Verified, ...]
    silent: tuple[str, ...] = ()
    """Stores that did not respond, and why."""

    @property
    def ok(self) -> bool:
        """Whether all that was asked for could be restored."""
        return not self.silent and not any(each.problem for each in self.backups)


def verify(
    session: Session, stores: Sequence[BackupStore], folder: Path, name: str = "", *, everything: bool = False
) -> Verification:
    """Check and test-restore the newest backup of each store, or the named one, or all of them."""
    state = settled(session, within=SHORT_SETTLE) if session.fleet.hosts else ClusterState({})
    run = _Run(session, state, read_provenance(session.cluster), folder)
    found: list[tuple[BackupStore, Manifest]] = []
    silent: list[Problem] = []
    for store in stores:
        try:
            found += [(store, each) for each in run.choose(store, name, everything=everything)]
        except Problem as problem:
            silent.append(problem)
    if not found and silent:
        raise silent[0]
    if not found:
        raise UsageError(
            f"no backup location has {name or f'a backup of {session.cluster.name}'}",
            "`backup.list` shows the available backups",
        )
    doing = StageReporter(session, len(found))
    verified = tuple(run.record(known, store, run.drill(known, store, doing)) for store, known in found)
    return Verification(verified, tuple(problem.message for problem in silent))


@dataclass(frozen=True)
class _Run:
    """What the verification of each backup works with."""

    session: Session
    now: ClusterState
    by: Provenance
    folder: Path

    def choose(self, store: BackupStore, name: str, *, everything: bool) -> Sequence[Manifest]:
        """List the backups to verify, newest first. By default the newest proven one is preferred to an unproven one."""
        listing = look(store, self.session.cluster.name, self.by)
        there = listing.manifests
        if name in listing.unknown:
            raise Refused(
                f"{store.url}: {name} is not a valid backup: {listing.unknown[name]}",
                "choose another backup from `backup.list`",
            )
        if name:
            return [each for each in there if each.name == name]
        for line in some(
            f"{store.url}: {other} was skipped: {why}" for other, why in listing.unknown.items()
        ):
            self.session.ui.tell(line)
        if everything:
            return there
        dated = newest_first(
            (each for each in there if not each.ahead(datetime.now(UTC))),
            self.by.unproven(listing.doubts),
            self.by.made,
        )
        return [each for each in dated if each.name not in listing.doubts][:1] or dated[:1] or there[:1]

    def drill(self, known: Manifest, store: BackupStore, doing: StageReporter) -> Verified:
        """Test-restore one backup. Damage is recorded in its manifest; any other failure is only reported."""
        at = datetime.now(UTC).replace(microsecond=0)
        try:
            site = self._site(Version.leading(known.version))
            with doing.stage(
                f"test restore of {known.name} from {store.url}", site.place, known.stored_size
            ) as sent:
                restored = self._fetch_and_restore(site, known, store, sent)
        except (Damaged, Unrestorable) as error:
            drill = Drill(at, LAPTOP, ok=False, seconds=0.0, said=error.message)
            return Verified(known.after(drill), store.url, Coded("backup-damaged", error.message))
        except Problem as error:
            return Verified(known, store.url, Coded("backup-untested", error.message))
        drill = Drill(at, restored.where, ok=True, seconds=restored.seconds)
        return Verified(replace(known, content=restored.content).after(drill), store.url)

    def record(self, before: Manifest, store: BackupStore, found: Verified) -> Verified:
        """Store the new manifest; it is signed only if the backup's origin was proven before."""
        doubt = self.by.doubt(before)
        known = found.manifest
        found = replace(found, doubt=doubt)
        if known == before:
            return found
        try:
            if doubt and known.signature:
                raise Refused(doubt)
            known = known if doubt else sign_and_record(self.session, known)
            note(store, known)
        except Problem as error:
            self.session.ui.tell(
                f"{store.url}: the manifest of {known.name} was not updated: {error.message}"
            )
        return replace(found, manifest=known)

    def _site(self, saved_by: Version) -> DrillSite:
        """Restore with the version that saved it, or with the cluster's if that version is gone."""
        site = DrillSite(self.session, self.now, saved_by)
        return site if site.possible else replace(site, version=max(saved_by, self.session.cluster.version))

    def _fetch_and_restore(
        self, site: DrillSite, known: Manifest, store: BackupStore, sent: Sent
    ) -> Restored:
        with TemporaryDirectory(dir=self.folder) as own:
            source = Fetcher(self.session.cluster, (store,), Path(own), sent).take(known.name)
            if source.manifest != known:  # otherwise the result would be signed into a different manifest
                raise Refused("its manifest changed during the check; run the task again")
            found = site.restore(source.path, lambda size: None)
        if known.content and known.content != found.content:
            raise Damaged(f"it holds {describe(found.content)}, but should hold {describe(known.content)}")
        return found
