"""Which stores have a copy of a backup, and how far each copy can be trusted.

Any user with write access to a store can add a newer backup with a convincing manifest. So if the origin of one copy is
proven, an unproven one never replaces it. The operator is told so, and how to use the unproven one anyway.
*Proven* means that our signature or the local journal vouches for it. A *drill* is a test restore.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property

from ...desired.inventory.backup_locations import copy_command, is_address
from ...errors import Failed, Problem, Refused, UsageError, message_without_host
from ...local.installed import page
from .latest_doubts import WHOLE_RESTORE, BackupUse, Guess, kept_history, refuse_doubtful
from .locations.cloud import Bucket
from .locations.store import BackupStore
from .locations.versioned_buckets import hidden_backup, hidden_backups
from .stored.listing import manifest_files, read_best_manifest, read_listing
from .stored.manifest import Manifest, NoManifest
from .stored.marks import BackupMark, find_marks, replaced
from .stored.order import newest_first
from .stored.provenance import Provenance

BEHIND_MARKER = "was deleted, but is still stored behind a delete marker"
MAX_SHOWN = 5
"""How many skipped backups are listed. A store can hold any number of them."""


@dataclass(frozen=True)
class Copy:
    """A backup as one store has it."""

    store: BackupStore
    name: str
    size: int
    """The most bytes to fetch: never more than its manifest says."""
    manifest: Manifest | None = None
    problem: Problem | None = None
    """Why this copy is not fetched: its manifest cannot be read."""
    doubt: str = ""
    """Why its origin is not proven; empty if it is."""

    @property
    def rank(self) -> tuple[bool, ...]:
        return _rank(self.manifest, proven=not self.doubt)


def _rank(manifest: Manifest | None, *, proven: bool) -> tuple[bool, ...]:
    """Prefer a proven origin, then a manifest that counts, then a passed drill, then any manifest."""
    return (proven, manifest.counts, manifest.drilled) if manifest else (proven,)


@dataclass(frozen=True)
class Copies:
    """All copies of one backup. There is at least one."""

    best_first: Sequence[Copy]
    silent: Mapping[str, Problem]
    """The stores that did not respond, and why."""
    notes: tuple[str, ...] = ()
    """Notes on the copies, and the possibly newer backups, that were skipped, each with the reason."""
    guess: Guess = field(default_factory=Guess)
    empty: tuple[str, ...] = ()
    """The stores that have no backup of the cluster at all. Only the search for `latest` fills these two fields."""


def find_named(stores: Sequence[BackupStore], name: str, provenance: Provenance) -> Copies:
    """Find a backup by its name, drilled or not. If any copy is proven, return only proven copies."""
    copies: list[Copy] = []
    silent: dict[str, Problem] = {}
    for store in stores:
        try:
            sizes = store.sizes()
        except Problem as problem:
            silent[store.url] = problem
        else:
            if name in sizes:
                copies.append(_inspect_copy(store, sizes, name, provenance))
    if copies:
        proven = [copy for copy in copies if not copy.doubt]
        skipped = [copy for copy in copies if copy.doubt] if proven else []
        notes = tuple(f"{copy.store.url}: its copy of {name} was skipped: {copy.doubt}" for copy in skipped)
        return Copies(sorted(proven or copies, key=lambda copy: copy.rank, reverse=True), silent, notes)
    _refuse_deleted([store for store in stores if store.url not in silent], name)
    if silent:
        raise next(iter(silent.values()))
    where = ", ".join(store.url for store in stores)
    raise UsageError.unchanged(
        f"{where}: {name} was not found",
        "`backup.list` shows the available backups. For a backup of a host's timer or a moved-aside folder, put the "
        f"node's name first, as in `--from NODE:NAME`{_deleted_backups_hint(stores)}",
    )


def _refuse_deleted(stores: Sequence[BackupStore], name: str) -> None:
    """Refuse a backup that a versioned bucket hides behind a delete marker, and say how to get it back."""
    for store in stores:
        if hidden := hidden_backup(store, name):
            raise UsageError.unchanged(
                f"{store.url}: {name} {BEHIND_MARKER}",
                f"{hidden.advice}, then run the task again",
                rerun=True,
            )


def _deleted_backups_hint(stores: Sequence[BackupStore]) -> str:
    """Mention deleted backups if any store is a bucket: not all stores and credentials let us list them."""
    fix = f'. A bucket may keep deleted backups: see {page("docs/backups.md")}, "Versioned buckets"'
    return fix if any(isinstance(store, Bucket) for store in stores) else ""


@dataclass
class Catalog:
    """The backups in all stores, by name. A name includes the date."""

    now: datetime
    journal_order: Sequence[str] = ()
    """The backups recorded in the local journal, in order."""
    manifests: dict[str, Manifest] = field(default_factory=dict)
    """The one manifest by which each backup is judged, by name: the best of all stores."""
    proven_names: set[str] = field(default_factory=set)
    silent: dict[str, Problem] = field(default_factory=dict)
    """The stores that did not respond."""
    empty: list[str] = field(default_factory=list)
    """The stores that have no backup of the cluster."""
    without_manifest: dict[str, str] = field(default_factory=dict)
    """Files that may be backups, and why a store has no usable manifest of them."""
    marks: dict[str, set[BackupMark]] = field(default_factory=dict)
    """The marks that any store has, by the backup's name."""
    use: BackupUse = WHOLE_RESTORE

    def add(self, manifest: Manifest, *, proven: bool) -> None:
        """Judge a backup by this manifest, unless another store has one that is at least as good."""
        name = manifest.name
        if _rank(manifest, proven=proven) > _rank(self.manifests.get(name), proven=name in self.proven_names):
            self.manifests[name] = manifest
            if proven:
                self.proven_names.add(name)

    @cached_property
    def counting(self) -> dict[str, Manifest]:
        """The backups that count, by name: they passed their drill (a test restore), and their data is not in doubt."""
        return {name: manifest for name, manifest in self.manifests.items() if manifest.counts}

    @property
    def not_counting(self) -> dict[str, str]:
        """Files that may be backups, and why they do not count."""
        with_manifest = {
            name: _why_not_counted(manifest, self.use) for name, manifest in self.manifests.items()
        }
        reasons = self.without_manifest | with_manifest
        return {name: why for name, why in reasons.items() if name not in self.counting}

    @cached_property
    def in_future(self) -> dict[str, str]:
        """Backups dated in the future. They still count: the local clock may be behind."""
        return {name: why for name, manifest in self.manifests.items() if (why := manifest.ahead(self.now))}

    @property
    def newest(self) -> str:
        """The newest backup that counts, proven or not."""
        return next(name for name in self.order if name in self.counting)

    @property
    def rival_by_revision(self) -> str:
        """The backup that is newest by revision, if that is not the newest by date; otherwise empty."""
        by_revision = newest_first(
            self.manifests.values(), self.doubted, self.journal_order, by_revision=True
        )
        name = next(backup.name for backup in by_revision if backup.name in self.counting)
        return name if name != self.newest else ""

    @property
    def newest_proven(self) -> str:
        """The newest proven backup that counts; empty if there is none."""
        return next((name for name in self.order if name in self.proven_names and name in self.counting), "")

    @cached_property
    def order(self) -> tuple[str, ...]:
        """The names of the known backups, newest first. An unproven backup does not reorder proven ones."""
        ordered = newest_first(self.manifests.values(), self.doubted, self.journal_order)
        return tuple(backup.name for backup in ordered)

    @property
    def doubted(self) -> Collection[str]:
        """The unproven backups. If no backup is proven, none is doubted."""
        return self.manifests.keys() - self.proven_names if self.proven_names else ()

    def back_from(self, name: str) -> list[Manifest]:
        """List this backup and the older ones, newest first. Leave out the older ones that are doubted."""
        doubted = set(self.doubted) - {name}
        return [self.manifests[each] for each in self.order[self.order.index(name) :] if each not in doubted]

    def newer_not_counting(self, name: str) -> dict[str, str]:
        """Return those of `not_counting` that may be newer than `name`."""
        older = self.order[self.order.index(name) :]

        def may_be_newer(other: str) -> bool:
            if other in self.manifests:
                return other not in older
            return other > name  # without a manifest, only the date in the name is known

        return {other: why for other, why in self.not_counting.items() if may_be_newer(other)}


def _read_catalog(
    stores: Sequence[BackupStore], cluster: str, now: datetime, provenance: Provenance, use: BackupUse
) -> Catalog:
    catalog = Catalog(now, provenance.journal_order, use=use)
    for store in stores:
        try:
            listing = read_listing(store, cluster, provenance)
        except Problem as problem:
            catalog.silent[store.url] = problem
            continue
        if not listing.manifest_files:
            catalog.empty.append(store.url)
        catalog.without_manifest |= listing.unknown
        for backup in listing.manifests:
            catalog.add(backup, proven=backup.name not in listing.doubts)
        for name, marks in find_marks(listing).items():
            catalog.marks.setdefault(name, set()).update(marks)
    for store in stores:
        if store.url in catalog.silent:
            continue
        for hidden in hidden_backups(store, cluster)[:1]:  # only the newest deleted backup
            if hidden.name not in catalog.manifests:
                catalog.without_manifest[hidden.name] = (
                    f"its copy in {store.url} {BEHIND_MARKER}; {hidden.advice}"
                )
    return catalog


def find_latest(
    stores: Sequence[BackupStore],
    cluster: str,
    now: datetime,
    provenance: Provenance,
    use: BackupUse = WHOLE_RESTORE,
) -> Copies:
    """Find the newest backup that passed its drill; Refused where the operator has to choose.

    Earlier releases did not sign, so an unproven backup is taken with a warning. It is not taken if it is newer than a
    proven one, or if all proven ones are gone: a stranger may have stored it. A backup dated in the future is taken only
    if the journal shows that it was made last.
    """
    catalog = _read_catalog(stores, cluster, now, provenance, use)
    if not catalog.counting:
        raise _none_drilled(catalog, cluster, stores)
    newest = catalog.newest
    proven_are_gone = not catalog.proven_names and (provenance.has_key or provenance.journal_checksums)
    if newest not in catalog.proven_names and (catalog.newest_proven or proven_are_gone):
        raise _unproven_newest(catalog, use)
    if catalog.rival_by_revision:
        raise _ambiguous_order(catalog, use)
    all_in_journal = catalog.counting.keys() <= set(provenance.journal_order)
    if newest in catalog.in_future and not all_in_journal:
        raise _dated_in_future(catalog, use)
    if not use.only_reads:
        refuse_doubtful(catalog.back_from(newest), catalog.marks, use)
    copies = find_named([store for store in stores if store.url not in catalog.silent], newest, provenance)
    # A store may answer differently the second time.
    if copies.best_first[0].rank < _rank(catalog.manifests[newest], proven=newest in catalog.proven_names):
        raise Refused.unchanged(
            f"{newest} changed while it was being read",
            "run `backup.list`, and check what else writes to that backup location",
        )
    notes = (*_skipped_notes(catalog, newest), *copies.notes)
    silent = {**catalog.silent, **copies.silent}
    return Copies(copies.best_first, silent, notes, _guess(catalog, newest), tuple(catalog.empty))


def _guess(catalog: Catalog, newest: str) -> Guess:
    newer = catalog.newer_not_counting(newest)
    candidates = sorted(newer.keys() - replaced(catalog.marks))
    skipped = [catalog.manifests[name] for name in candidates if name in catalog.manifests]
    unread_files = [name for name in candidates if name not in catalog.manifests][-MAX_SHOWN:]
    unread_stores = {url: message_without_host(url, problem) for url, problem in catalog.silent.items()}
    unread = unread_stores | {name: newer[name] for name in unread_files}
    history = kept_history(catalog.back_from(newest), catalog.marks)
    return Guess(catalog.use, skipped, unread, history, catalog.marks)


def _skipped_notes(catalog: Catalog, newest: str) -> Iterator[str]:
    """Name the stores and backups that may be newer than the chosen backup, and say why each was skipped."""
    for url, why in catalog.silent.items():
        yield f"{url} did not respond, and may have a newer backup: {why.message}"
    skipped = catalog.newer_not_counting(newest)
    yield from newest_lines(f"{name} is newer, but was skipped: {why}" for name, why in skipped.items())
    if newest in catalog.in_future:
        yield f"{newest}: {catalog.in_future[newest]}"


def _none_drilled(catalog: Catalog, cluster: str, stores: Sequence[BackupStore]) -> Refused:
    not_counting = dict(sorted(catalog.not_counting.items())[-MAX_SHOWN:])
    fixes = list(dict.fromkeys(problem.hint for problem in catalog.silent.values() if problem.hint))
    if not_counting or not fixes:
        fixes.append("`backup.list` shows the available backups; `--from NAME` also accepts an untested one")
    kind = "confirmed backup" if any(backup.objection for backup in catalog.manifests.values()) else "backup"
    hint = "; ".join(fixes)
    if not (not_counting or catalog.silent):
        hint += _deleted_backups_hint(stores)
    store_errors = {url: message_without_host(url, problem) for url, problem in catalog.silent.items()}
    return Refused.unchanged(
        f"found no {kind} of {cluster} that has passed a test restore", hint, {**store_errors, **not_counting}
    )


def _unproven_newest(catalog: Catalog, use: BackupUse) -> Refused:
    if catalog.newest_proven:
        why = f"it is newer than {catalog.newest_proven}, the last drilled backup of verified origin"
        fix = (
            f"run {use.command(catalog.newest_proven)}; or, if you trust the newer backup, "
            f"{use.command(catalog.newest)}"
        )
    else:
        why = "no backup location has any backup that was signed on this computer"
        fix = f"find out why the signed backups are missing; if you trust this backup, run {use.command(catalog.newest)}"
    skipped = catalog.newer_not_counting(catalog.newest_proven or catalog.newest)
    return Refused.unchanged(
        f"the origin of {catalog.newest} is not verified, and {why}",
        fix,
        dict(sorted(skipped.items())[-MAX_SHOWN:]),
    )


def _ambiguous_order(catalog: Catalog, use: BackupUse) -> Refused:
    by_date = catalog.manifests[catalog.newest]
    by_revision = catalog.manifests[catalog.rival_by_revision]
    return Refused.unchanged(
        f"{by_date.name} has the later date, but {by_revision.name} has the higher revision: either the cluster was "
        f"restored by hand between the two backups, or a clock was wrong",
        f"if the cluster was restored by hand, run {use.command(by_date.name)}; if not, run "
        f"{use.command(by_revision.name)}",
        {
            backup.name: f"revision {backup.content.revision}"
            for backup in (by_date, by_revision)
            if backup.content
        },
    )


def _dated_in_future(catalog: Catalog, use: BackupUse) -> Refused:
    newest_in_past = next(
        (name for name in catalog.order if name in catalog.counting and name not in catalog.in_future), ""
    )
    hint = f"check the clock with `date`; to use this backup, run {use.command(catalog.newest)}"
    if newest_in_past:
        hint += f"; to use the newest backup dated in the past, run {use.command(newest_in_past)}"
    return Refused.unchanged(
        f"{catalog.newest} may not be the newest backup: {catalog.in_future[catalog.newest]}", hint
    )


def newest_lines(lines: Iterable[str]) -> list[str]:
    """Keep only the lines about the newest backups, and count the rest."""
    ordered = sorted(lines)  # each begins with a backup's name, and so sorts by date
    hidden = len(ordered) - MAX_SHOWN
    if hidden <= 0:
        return ordered
    return [f"{hidden} more: `backup.list` shows them all", *ordered[-MAX_SHOWN:]]


def _inspect_copy(store: BackupStore, sizes: Mapping[str, int], name: str, provenance: Provenance) -> Copy:
    try:
        manifest = _read_manifest(store, sizes, name, provenance)
    except Problem as problem:
        return Copy(store, name, sizes[name], problem=problem, doubt="its manifest cannot be read")
    doubt = provenance.doubt(manifest) if manifest else "it has no manifest"
    size = min(sizes[name], manifest.stored_size) if manifest else sizes[name]
    return Copy(store, name, size, manifest, doubt=doubt)


def _read_manifest(
    store: BackupStore, files: Collection[str], name: str, provenance: Provenance
) -> Manifest | None:
    names = manifest_files(files, name)
    try:
        manifest = read_best_manifest(store, name, names, provenance)
    except NoManifest as problem:
        url = store.url
        fix = copy_command(url, name) if is_address(url) else shlex.join(("cp", f"{url}/{name}", "."))
        raise Refused.unchanged(
            f"{problem.message}",
            f"the backup itself may be intact: to try it without a manifest, run `{fix}`, then "
            f"`restore --from ./{name}`",
        ) from problem
    except Failed as problem:
        raise Refused.unchanged(f"{problem.message}", problem.hint) from problem
    if manifest and manifest.name != name:
        raise Refused.unchanged(
            f"{names[-1]} is the manifest of {manifest.name}",
            f"if both files were renamed, rename them back to {manifest.name} and {manifest.name}.json",
        )
    return manifest


def _why_not_counted(manifest: Manifest, use: BackupUse) -> str:
    if manifest.objection and manifest.drilled:
        return f"{manifest.objection}; to use it anyway, run {use.command(manifest.name)}"
    if manifest.drills:
        return f"its test restore failed: {manifest.drills[-1].said}"
    return "it has had no test restore"
