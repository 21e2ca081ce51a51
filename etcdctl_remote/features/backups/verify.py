"""Test-restore stored backups again, so that damage is found before they are needed.

The result of this *drill* goes into the manifest. A drill does not prove who made a backup. So the new manifest is signed
only if the backup was *proven* to be ours before, by our signature or by the journal.
Otherwise an unsigned manifest stays unsigned, and one that another key signed is left as it is.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from ...desired.inventory.model import Version
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.progress import LAPTOP, StageReporter
from ...engine.session.session import Session
from ...errors import Damaged, Problem, Refused, UsageError
from ...observed.state import ClusterState
from ...values.codes import Coded
from .copies import newest_lines
from .drill import DrillSite, describe
from .fetch import Fetcher
from .locations.store import BackupStore, Sent
from .signing import sign_and_record
from .stored.listing import Listing, read_listing, store_manifest
from .stored.manifest import Drill, Manifest
from .stored.order import newest_first
from .stored.provenance import Provenance, read_provenance
from .trial_member import DrillResult, Unrestorable


@dataclass(frozen=True)
class VerifyResult:
    """The result for one backup in one store."""

    manifest: Manifest
    store: str
    problem: str = ""
    doubt: str = ""  # why its origin is not proven; empty if it is


@dataclass(frozen=True)
class Verification:
    backups: tuple[VerifyResult, ...]
    store_errors: tuple[str, ...] = ()
    """Stores that did not respond, and why."""
    skipped: tuple[str, ...] = ()
    """The backups that were asked for, but have a damaged manifest."""

    @property
    def ok(self) -> bool:
        return not (self.store_errors or self.skipped or any(backup.problem for backup in self.backups))


def verify(
    session: Session, stores: Sequence[BackupStore], folder: Path, name: str = "", *, everything: bool = False
) -> Verification:
    """Check and test-restore the newest backup of each store, or the named one, or all of them."""
    state = observe_stable(session, within=SHORT_SETTLE) if session.fleet.hosts else ClusterState({})
    verifier = _Verifier(session, state, read_provenance(session.cluster), folder)
    chosen: list[tuple[BackupStore, Manifest]] = []
    skipped: list[str] = []
    store_problems: list[Problem] = []
    for store in stores:
        try:
            listing = read_listing(store, session.cluster.name, verifier.provenance)
            backups = verifier.choose(store, listing, name, everything=everything)
        except Problem as problem:
            store_problems.append(problem)
            continue
        chosen += [(store, backup) for backup in backups]
        skipped += [] if name else _skipped(listing, newer_than=() if everything else backups)
    if not chosen and store_problems:
        raise store_problems[0]
    if not chosen:
        missing = name or f"a backup of {session.cluster.name}"
        raise UsageError(f"no backup location has {missing}", "`backup.list` shows the available backups")
    reporter = StageReporter(session, len(chosen))
    verified = []
    for store, manifest in chosen:
        result = verifier.drill(manifest, store, reporter)
        verified.append(verifier.record(manifest, store, result))
    return Verification(tuple(verified), tuple(problem.message for problem in store_problems), tuple(skipped))


def _skipped(listing: Listing, newer_than: Sequence[Manifest]) -> list[str]:
    """Name the backups with a damaged manifest. A file without any is no backup: another run may be storing it now."""
    damaged = (name for name in listing.unknown if listing.manifest_files[name])
    return [name for name in damaged if all(name > backup.name for backup in newer_than)]


@dataclass(frozen=True)
class _Verifier:
    """One run of `backup.verify`: it chooses backups, test-restores each, and records the result."""

    session: Session
    state: ClusterState
    provenance: Provenance
    folder: Path

    def choose(
        self, store: BackupStore, listing: Listing, name: str, *, everything: bool
    ) -> Sequence[Manifest]:
        """List the backups to verify, newest first. By default the newest proven one is preferred to an unproven one."""
        backups = listing.manifests
        if name in listing.unknown:
            raise Refused(
                f"{store.url}: {name} is not a valid backup: {listing.unknown[name]}",
                "choose another backup from `backup.list`",
            )
        if name:
            return [backup for backup in backups if backup.name == name]
        skipped = (f"{store.url}: {other} was skipped: {why}" for other, why in listing.unknown.items())
        for line in newest_lines(skipped):
            self.session.ui.tell(line)
        if everything:
            return backups
        not_in_future = newest_first(
            (backup for backup in backups if not backup.ahead(datetime.now(UTC))),
            self.provenance.unproven(listing.doubts),
            self.provenance.journal_order,
        )
        proven = [backup for backup in not_in_future if backup.name not in listing.doubts]
        candidates = proven or not_in_future or backups
        return candidates[:1]

    def drill(self, manifest: Manifest, store: BackupStore, reporter: StageReporter) -> VerifyResult:
        """Test-restore one backup. Damage is recorded in its manifest; any other failure is only reported."""
        at = datetime.now(UTC).replace(microsecond=0)
        try:
            site = self._site(Version.parse_leading(manifest.version))
            title = f"test restore of {manifest.name} from {store.url}"
            with reporter.stage(title, site.place, manifest.stored_size) as sent:
                restored = self._fetch_and_restore(site, manifest, store, sent)
        except (Damaged, Unrestorable) as error:
            drill = Drill(at, LAPTOP, ok=False, seconds=0.0, said=error.message)
            return VerifyResult(manifest.after(drill), store.url, Coded("backup-damaged", error.message))
        except Problem as error:
            return VerifyResult(manifest, store.url, Coded("backup-untested", error.message))
        drill = Drill(at, restored.where, ok=True, seconds=restored.seconds)
        return VerifyResult(
            manifest.with_content(restored.content, restored.canary_keys).after(drill), store.url
        )

    def record(self, before: Manifest, store: BackupStore, result: VerifyResult) -> VerifyResult:
        """Store the new manifest; it is signed only if the backup's origin was proven before."""
        doubt = self.provenance.doubt(before)
        manifest = result.manifest
        result = replace(result, doubt=doubt)
        if manifest == before:
            return result
        try:
            if doubt and manifest.signature:
                raise Refused(doubt)  # another key has signed it; reported below
            if not doubt:
                manifest = sign_and_record(self.session, manifest)
            store_manifest(store, manifest)
        except Problem as error:
            self.session.ui.tell(
                f"{store.url}: the manifest of {manifest.name} was not updated: {error.message}"
            )
        return replace(result, manifest=manifest)

    def _site(self, saved_by: Version) -> DrillSite:
        """Return where to test-restore a backup, with the etcd version that saved it.

        If that version is not available anywhere, the inventory's version is used, provided that it is newer.
        """
        site = DrillSite(self.session, self.state, saved_by)
        return (
            site if site.has_version else replace(site, version=max(saved_by, self.session.cluster.version))
        )

    def _fetch_and_restore(
        self, site: DrillSite, manifest: Manifest, store: BackupStore, sent: Sent
    ) -> DrillResult:
        with TemporaryDirectory(dir=self.folder) as folder:
            source = Fetcher(self.session.cluster, (store,), Path(folder), sent).take(manifest.name)
            if source.manifest != manifest:  # otherwise the result would be signed into a different manifest
                raise Refused("its manifest changed during the check; run the task again")
            restored = site.restore(source.path, lambda size: None)
        if manifest.content and manifest.content != restored.content:
            raise Damaged(
                f"it holds {describe(restored.content)}, but should hold {describe(manifest.content)}"
            )
        return restored
