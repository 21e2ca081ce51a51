"""Which stores have a copy of a backup, and how far each copy can be trusted.

Any user with write access to a store can add a newer backup with a convincing manifest. So if the origin of one copy is
proven, an unproven one never replaces it. The operator is told so, and how to use the unproven one anyway.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property

from ...backups.cloud import Bucket
from ...backups.listing import known, look, manifest_files
from ...backups.losses import describe_fewer_keys, recent_losses
from ...backups.manifest import Manifest, NoManifest
from ...backups.old_versions import hidden_backup, hidden_backups
from ...backups.order import newest_first
from ...backups.provenance import Provenance
from ...backups.store import BackupStore
from ...desired.inventory.places import copying, is_address
from ...errors import Failed, Problem, Refused, UsageError, bare, unchanged
from ...local.installed import page

CHANGED = "nothing was changed"
MARKED = "was deleted, but is still stored behind a delete marker"
SHOWN = 5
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
    """Why it is not fetched: its manifest cannot be read."""
    doubt: str = ""
    """Why its origin is not proven; empty if it is."""

    @property
    def proven(self) -> tuple[bool, bool, bool]:
        """Its rank: origin proven, drill passed, manifest present."""
        return not self.doubt, bool(self.manifest and self.manifest.drilled), self.manifest is not None


@dataclass(frozen=True)
class Copies:
    """All copies of one backup. There is at least one."""

    found: Sequence[Copy]
    """The best proven first."""
    silent: Mapping[str, Problem]
    """The stores that did not respond, and why."""
    passed: tuple[str, ...] = ()
    """What may be newer than the `latest`, and why it was not taken."""


def named(stores: Sequence[BackupStore], name: str, by: Provenance) -> Copies:
    """Find a backup by its name, drilled or not. If any copy is proven, return only proven copies."""
    found: list[Copy] = []
    silent: dict[str, Problem] = {}
    for store in stores:
        try:
            there = store.sizes()
        except Problem as problem:
            silent[store.url] = problem
        else:
            found += [_copy(store, there, name, by)] if name in there else []
    if found:
        ours = [each for each in found if not each.doubt]
        passed = [each for each in found if ours and each.doubt]
        skipped = tuple(f"{each.store.url}: its copy of {name} was skipped: {each.doubt}" for each in passed)
        return Copies(sorted(ours or found, key=lambda each: each.proven, reverse=True), silent, skipped)
    for store in (each for each in stores if each.url not in silent):
        if hidden := hidden_backup(store, name):
            raise UsageError(
                f"{store.url}: {name} {MARKED}; {CHANGED}",
                f"{hidden.advice}, then run the task again",
                rerun=True,
            )
    if silent:
        raise next(iter(silent.values()))
    where = ", ".join(store.url for store in stores)
    raise UsageError(
        f"{where}: {name} was not found; {CHANGED}",
        "`backup.list` shows the available backups. A backup from `backup.schedule` is on its node: copy it to this "
        f'computer first, as {page("docs/backups.md")}, "Schedule backups", shows{_old_versions(stores)}',
    )


def _old_versions(stores: Sequence[BackupStore]) -> str:
    """Mention them for any bucket: not every store, and not all credentials, let us list them."""
    fix = f'. A bucket may keep deleted backups: see {page("docs/backups.md")}, "Versioned buckets"'
    return fix if any(isinstance(store, Bucket) for store in stores) else ""


@dataclass
class Catalog:
    """The backups in all stores, by name. A name includes the date."""

    made: Sequence[str] = ()
    """The backups recorded in the local journal, in order."""
    known: dict[str, Manifest] = field(default_factory=dict)
    """All backups with a manifest. Of several manifests for one name, a proven one."""
    drilled: dict[str, Manifest] = field(default_factory=dict)
    """The backups that passed their drill and count, by name."""
    ours: set[str] = field(default_factory=set)
    """The names of the proven backups, drilled or not."""
    silent: dict[str, Problem] = field(default_factory=dict)
    """The stores that did not respond."""
    untried: dict[str, str] = field(default_factory=dict)
    """Files that may be backups, and why they do not count."""
    ahead: dict[str, str] = field(default_factory=dict)
    """Backups dated in the future. They still count: the local clock may be behind."""

    @property
    def newest(self) -> str:
        """The newest backup that passed its drill, proven or not."""
        return next(name for name in self.order if name in self.drilled)

    @property
    def highest(self) -> str:
        """The backup that is newest by revision, if that is not the newest by date; otherwise empty."""
        others = newest_first(self.known.values(), self._doubted, self.made, by_revision=True)
        found = next(each.name for each in others if each.name in self.drilled)
        return found if found != self.newest else ""

    @property
    def last(self) -> str:
        """The newest proven backup that passed its drill; empty if there is none."""
        return next((name for name in self.order if name in self.ours and name in self.drilled), "")

    @cached_property
    def order(self) -> tuple[str, ...]:
        """The names of the known backups, newest first. An unproven backup does not reorder proven ones."""
        return tuple(each.name for each in newest_first(self.known.values(), self._doubted, self.made))

    @property
    def _doubted(self) -> Collection[str]:
        return self.known.keys() - self.ours if self.ours else ()

    def newer(self, name: str) -> dict[str, str]:
        """Return the untested backups that may be newer than `name`, and why they do not count."""
        older = self.order[self.order.index(name) :]
        return {
            other: why
            for other, why in self.untried.items()
            if (other not in older if other in self.known else other > name)
        }


def _seen(stores: Sequence[BackupStore], cluster: str, now: datetime, by: Provenance) -> Catalog:
    seen = Catalog(by.made)
    for store in stores:
        try:
            found = look(store, cluster, by)
        except Problem as problem:
            seen.silent[store.url] = problem
            continue
        seen.untried |= found.unknown
        for each in found.manifests:
            if why := each.ahead(now):
                seen.ahead[each.name] = why
            if each.name not in found.doubts:
                seen.ours.add(each.name)
                seen.known[each.name] = each
            seen.known.setdefault(each.name, each)
            if each.counts:
                seen.drilled[each.name] = each
            else:
                seen.untried[each.name] = _untried(each)
    for store in (each for each in stores if each.url not in seen.silent):
        for hidden in hidden_backups(store, cluster)[:1]:
            if hidden.name not in seen.known:
                seen.untried[hidden.name] = f"its copy in {store.url} {MARKED}; {hidden.advice}"
    return seen


def latest(stores: Sequence[BackupStore], cluster: str, now: datetime, by: Provenance) -> Copies:
    """Find the newest backup that passed its drill; Refused where the operator has to choose.

    Earlier releases did not sign, so an unproven backup is taken with a warning. It is not taken if it is newer than a
    proven one, or if all proven ones are gone: a stranger may have stored it. A backup dated in the future is taken only
    if the journal shows that it was made last.
    """
    seen = _seen(stores, cluster, now, by)
    if not seen.drilled:
        raise _none_drilled(seen, cluster, stores)
    newest = seen.newest
    if newest not in seen.ours and (seen.last or (not seen.ours and (by.has_key or by.noted))):
        raise _unclear(seen)
    if seen.highest:
        raise _either(seen)
    if newest in seen.ahead and not seen.drilled.keys() <= set(by.made):
        raise _undated(seen)
    copies = named([store for store in stores if store.url not in seen.silent], newest, by)
    if newest in seen.ours and copies.found[0].doubt:  # a store may answer differently the second time
        raise Refused(
            f"{newest} changed while it was being read; {CHANGED}",
            "run `backup.list`, and check what else writes to that backup location",
        )
    passed = (*_fuller(seen, newest, now), *_passed_over(seen, newest), *copies.passed)
    return replace(copies, silent={**seen.silent, **copies.silent}, passed=passed)


def _fuller(seen: Catalog, newest: str, now: datetime) -> Iterator[str]:
    """Name the last backup from before a recent loss, if the one that is taken still lacks most of its keys."""
    names = seen.order[seen.order.index(newest) :]
    trusted = [seen.known[name] for name in names if name in seen.ours or not seen.ours]
    for loss in recent_losses(trusted, now):
        if fewer := describe_fewer_keys(loss.before, seen.known[newest]):
            yield f"{fewer}. To restore that one instead, use `--from {loss.before.name}`"
            return


def _passed_over(seen: Catalog, newest: str) -> Iterator[str]:
    """Name what may be newer than the backup that is taken, and why it was not."""
    for url, why in seen.silent.items():
        yield f"{url} did not respond, and may have a newer backup: {why.message}"
    yield from some(f"{name} is newer, but was skipped: {why}" for name, why in seen.newer(newest).items())
    if newest in seen.ahead:
        yield f"{newest}: {seen.ahead[newest]}"


def _none_drilled(seen: Catalog, cluster: str, stores: Sequence[BackupStore]) -> Refused:
    untried = dict(sorted(seen.untried.items())[-SHOWN:])
    fixes = list(dict.fromkeys(problem.hint for problem in seen.silent.values() if problem.hint))
    if untried or not fixes:
        fixes.append("`backup.list` shows the available backups; `--from NAME` also accepts an untested one")
    kind = "confirmed backup" if any(each.objection for each in seen.known.values()) else "backup"
    return Refused(
        f"found no {kind} of {cluster} that has passed a test restore; {CHANGED}",
        "; ".join(fixes) + ("" if untried or seen.silent else _old_versions(stores)),
        {**{url: bare(url, problem) for url, problem in seen.silent.items()}, **untried},
    )


def _unclear(seen: Catalog) -> Refused:
    """Say which backups there are to choose from, when the origin of the newest is not proven."""
    if seen.last:
        why = f"it is newer than {seen.last}, the last drilled backup of verified origin"
        fix = f"run `restore --from {seen.last}`; or, if you trust the newer backup, `restore --from {seen.newest}`"
    else:
        why = "no backup location has any backup that was signed on this computer"
        fix = f"find out why the signed backups are missing; if you trust this backup, run `restore --from {seen.newest}`"
    untried = sorted(seen.newer(seen.last or seen.newest).items())[-SHOWN:]
    return Refused(f"the origin of {seen.newest} is not verified, and {why}; {CHANGED}", fix, dict(untried))


def _either(seen: Catalog) -> Refused:
    """Say which two backups may be the newest, and what decides it."""
    dated = seen.known[seen.newest]
    higher = seen.known[seen.highest]
    return Refused(
        f"{dated.name} has the later date, but {higher.name} has the higher revision: either the cluster was restored by "
        f"hand between the two backups, or a clock was wrong; {CHANGED}",
        f"if the cluster was restored by hand, run `restore --from {dated.name}`; if not, run "
        f"`restore --from {higher.name}`",
        {each.name: f"revision {each.content.revision}" for each in (dated, higher) if each.content},
    )


def _undated(seen: Catalog) -> Refused:
    """Say that the newest backup is dated in the future, and name the newest one that is not."""
    past = next((name for name in seen.order if name in seen.drilled and name not in seen.ahead), "")
    return Refused(
        f"{seen.newest} may not be the newest backup: {seen.ahead[seen.newest]}; {CHANGED}",
        f"check the clock with `date`; to use this backup, run `restore --from {seen.newest}`"
        + (f"; to use the newest backup dated in the past, run `restore --from {past}`" if past else ""),
    )


def some(lines: Iterable[str]) -> list[str]:
    """Keep only the lines about the newest backups, and count the rest."""
    ordered = sorted(lines)
    more = len(ordered) - SHOWN
    return ([f"{more} more: `backup.list` shows them all"] if more > 0 else []) + ordered[-SHOWN:]


def _copy(store: BackupStore, there: Mapping[str, int], name: str, by: Provenance) -> Copy:
    try:
        found = _manifest(store, there, name, by)
    except Problem as problem:
        return Copy(store, name, there[name], problem=problem, doubt="its manifest cannot be read")
    doubt = by.doubt(found) if found else "it has no manifest"
    size = min(there[name], found.stored_size) if found else there[name]
    return Copy(store, name, size, found, doubt=doubt)


def _manifest(store: BackupStore, there: Collection[str], name: str, by: Provenance) -> Manifest | None:
    """Read a backup's manifest; None if it has none."""
    names = manifest_files(there, name)
    try:
        found = known(store, name, names, by)
    except NoManifest as problem:
        url = store.url
        fix = copying(url, name) if is_address(url) else shlex.join(("cp", f"{url}/{name}", "."))
        raise unchanged(
            Refused(
                f"{problem.message}",
                f"the backup itself may be intact: to try it without a manifest, run `{fix}`, then "
                f"`restore --from ./{name}`",
            )
        ) from problem
    except Failed as problem:
        raise unchanged(Refused(f"{problem.message}", problem.hint)) from problem
    if found and found.name != name:
        raise unchanged(
            Refused(
                f"{names[-1]} is the manifest of {found.name}",
                f"if both files were renamed, rename them back to {found.name} and {found.name}.json",
            )
        )
    return found


def _untried(found: Manifest) -> str:
    if found.objection and found.drilled:
        return f"{found.objection}; to use it anyway, run `restore --from {found.name}`"
    return (
        f"its test restore failed: {found.drills[-1].said}" if found.drills else "it has had no test restore"
    )
