"""The backup that comes before the first restart of a change of version. It is an ordinary one, as of `backup`.

One location is enough. Going on without a usable backup is a danger: the plan shows it if no location answers, and the
operator is asked again if that turns out only later. The backup comes before every step, so a no still changes nothing.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from ...desired.inventory.model import Version
from ...engine.session.cache import work_folder
from ...engine.session.checkout import unkept_locations
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Failed, Problem, Refused
from ...plan.step import Plan
from ...values.dangers import Circumstance, Danger
from .deployed_rules import exposures
from .locations.open import open_backup_store
from .locations.store import BackupStore
from .save import BackupRequest, backup, refuse_locked_out
from .stored.listing import Listing, read_listing
from .stored.manifest import Manifest
from .stored.marks import BackupMark, find_marks, marked, store_mark
from .stored.provenance import read_provenance
from .with_pki import seal_pki

RECENT = timedelta(days=1)
"""The maximum age of the backup that an interrupted or paused change relies on."""


@dataclass(frozen=True)
class FirstBackup:
    stores: tuple[BackupStore, ...] = ()
    """The backup locations that answer, and that outlast the run."""
    failures: tuple[str, ...] = ()
    """Why the others are left out."""
    earlier: Manifest | None = None
    """The backup of the half-done change that this run continues. It then needs no new one."""
    with_pki: bool = False
    """Whether the last backup has the certificate store. So must this one, because a restore takes it from the latest."""
    exposed: tuple[Danger, ...] = ()
    """Why the wrong people could read it."""

    @property
    def forecast(self) -> Plan:
        """Return the notes and the danger for the plan."""
        if self.earlier:
            return Plan(
                "", notes=(f"the change of version has begun, and {self.earlier.name} is its backup",)
            )
        if not self.stores:
            return _without_backup(self.failures)
        places = ", ".join(store.url for store in self.stores)
        skipped = (f"a backup location is left out: {failure}" for failure in self.failures)
        return Plan("", notes=(f"first, a backup is taken into {places}", *skipped), dangers=self.exposed)

    def take(self, session: Session, consent: Consent) -> None:
        """Take the backup, if the forecast has announced it."""
        if self.earlier or not self.stores:
            return
        if failures := _save(session, self.stores, with_pki=self.with_pki):
            replace(consent, extend=lambda plan: plan).obtain(_without_backup(failures))


def prepare_backup(session: Session, running: Collection[Version]) -> FirstBackup:
    """Find the locations that answer, and in them the backup of a half-done change. `running` has the members' versions."""
    cluster = session.cluster
    refuse_locked_out(cluster)
    provenance = read_provenance(cluster)
    stores = []
    unkept = unkept_locations(cluster)
    failures = [f"{place} is thrown away with the checkout of this CI job" for place in unkept]
    earlier: list[Manifest] = []
    newest: list[Manifest] = []
    for place in cluster.backup.to:
        if place in unkept:
            continue
        try:
            store = open_backup_store(place, cluster.source, session.ui.password)
            listing = read_listing(store, cluster.name, provenance)
        except Problem as problem:
            failures.append(problem.what)
            continue
        stores.append(store)
        newest += listing.manifests[:1]
        if len(set(running)) > 1:
            earlier += _of_half_done_change(listing, running)
    with_pki = bool(cluster.backup.encrypt) and any(manifest.pki for manifest in newest)
    return FirstBackup(
        tuple(stores), tuple(failures), next(iter(earlier), None), with_pki, tuple(exposures(session))
    )


def _of_half_done_change(listing: Listing, running: Collection[Version]) -> Iterator[Manifest]:
    """Mixed versions alone do not show that a backup was taken: a member may have been patched by hand."""
    now = datetime.now(UTC)
    names = marked(find_marks(listing), BackupMark.BEFORE_UPGRADE) - listing.doubts.keys()
    for manifest in listing.manifests:
        is_recent = now - manifest.taken_at < RECENT and not manifest.ahead(now)
        if manifest.name in names and is_recent and Version.parse_leading(manifest.version) in running:
            yield manifest


def _save(session: Session, stores: Sequence[BackupStore], *, with_pki: bool) -> Sequence[str]:
    """Take a backup. Return why there is no usable one; empty if there is."""
    request = BackupRequest(pki=seal_pki(session.cluster) if with_pki else b"")
    try:
        with work_folder() as folder:
            saved = backup(session, stores, folder, request)
    except (Failed, Refused) as problem:
        return [problem.what]
    if saved.manifest.failed or not saved.stored_in:
        return [problem.sentence for problem in saved.problems]
    for warning in (*saved.problems, *saved.warnings):
        session.ui.warn(warning.sentence)
    for store in stores:
        if store.url in saved.stored_in:
            with suppress(Problem):  # without the mark, the next run takes another backup
                store_mark(store, saved.manifest.name, BackupMark.BEFORE_UPGRADE)
    session.ui.tell(f"{saved.manifest.name} is stored in {', '.join(saved.stored_in)}")
    return ()


def _without_backup(failures: Sequence[str]) -> Plan:
    danger = Danger(
        Circumstance.NO_BACKUP, f"there will be no backup from before this change: {'; '.join(failures)}"
    )
    return Plan("go on without a backup").with_dangers([danger])
