"""Which stores have a copy of a backup, and what speaks for each.

Whoever may write into a store can lay a newer backup there, with a manifest that praises it. So where anything proves of
one who made it, no other is taken in its place; that is told, and how one takes it all the same.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property

from ...backups.listing import known, look, manifest_files
from ...backups.manifest import Manifest, NoManifest
from ...backups.order import newest_first
from ...backups.provenance import Provenance
from ...backups.store import Store
from ...desired.inventory.places import copying, is_address
from ...errors import Failed, Problem, Refused, UsageError, bare, unchanged

CHANGED = "nothing was changed"
SHOWN = 5
"""Of how many backups that were passed over each is told; anybody may lay any number of them there."""


@dataclass(frozen=True)
class Copy:
    """A backup as one store has it."""

    store: Store
    name: str
    size: int
    """Bytes that are fetched at most: no more than its manifest says."""
    manifest: Manifest | None = None
    problem: Problem | None = None
    """Why it is not fetched: its manifest cannot be read."""
    doubt: str = ""
    """Why nothing proves who made it; empty if something does."""

    @property
    def proven(self) -> tuple[bool, bool, bool]:
        """What speaks for it: who made it, that it could be restored, that it has a manifest."""
        return not self.doubt, bool(self.manifest and self.manifest.drilled), self.manifest is not None


@dataclass(frozen=True)
class Copies:
    """A backup as all stores have it, one at least."""

    found: Sequence[Copy]
    """The best proven first."""
    silent: Mapping[str, Problem]
    """The stores that did not answer, and why."""
    passed: tuple[str, ...] = ()
    """What may be newer than the `latest`, and why it was not taken."""


def named(stores: Sequence[Store], name: str, by: Provenance) -> Copies:
    """Find a backup by its name, drilled or not; where somebody speaks for a copy, only such ones."""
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
        told = tuple(f"{each.store.url}: its copy of {name} was not taken: {each.doubt}" for each in passed)
        return Copies(sorted(ours or found, key=lambda each: each.proven, reverse=True), silent, told)
    if silent:
        raise next(iter(silent.values()))
    where = ", ".join(store.url for store in stores)
    raise UsageError(f"{where}: there is no {name}; {CHANGED}", "`backup.list` names what there is")


@dataclass
class Catalog:
    """What lies in all stores, by name, which begins with the date."""

    made: Sequence[str] = ()
    """Those that the journal here has, in their order."""
    known: dict[str, Manifest] = field(default_factory=dict)
    """All backups with a manifest, of the same ones that which somebody speaks for."""
    drilled: dict[str, Manifest] = field(default_factory=dict)
    """What could be restored, by name."""
    ours: set[str] = field(default_factory=set)
    """The names of what somebody speaks for, drilled or not."""
    silent: dict[str, Problem] = field(default_factory=dict)
    """The stores that did not answer."""
    untried: dict[str, str] = field(default_factory=dict)
    """What may be a backup, and why it does not count as one."""
    ahead: dict[str, str] = field(default_factory=dict)
    """What claims to be taken in the future. It counts all the same: the clock here may be behind."""

    @property
    def newest(self) -> str:
        """The newest that could be restored, whoever made it."""
        return next(name for name in self.order if name in self.drilled)

    @property
    def rival(self) -> str:
        """That which is the newest instead if its date was wrong, and not a cluster restored by hand; empty if none is."""
        others = newest_first(self.known.values(), self._doubted, self.made, by_revision=True)
        found = next(each.name for each in others if each.name in self.drilled)
        return found if found != self.newest else ""

    @property
    def last(self) -> str:
        """The newest of those that is ours; empty if none is."""
        return next((name for name in self.order if name in self.ours and name in self.drilled), "")

    @cached_property
    def order(self) -> tuple[str, ...]:
        """The names of those that are known, the newest first; what nobody speaks for moves none of ours."""
        return tuple(each.name for each in newest_first(self.known.values(), self._doubted, self.made))

    @property
    def _doubted(self) -> Collection[str]:
        return self.known.keys() - self.ours if self.ours else ()

    def newer(self, name: str) -> dict[str, str]:
        """Say of those that were not tried which may be newer, and why they do not count."""
        older = self.order[self.order.index(name) :]
        return {
            other: why
            for other, why in self.untried.items()
            if (other not in older if other in self.known else other > name)
        }


def _seen(stores: Sequence[Store], cluster: str, now: datetime, by: Provenance) -> Catalog:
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
            if each.drilled:
                seen.drilled[each.name] = each
            else:
                seen.untried[each.name] = _untried(each)
    return seen


def latest(stores: Sequence[Store], cluster: str, now: datetime, by: Provenance) -> Copies:
    """Find the newest backup that passed its drill; Refused where the operator has to choose.

    Earlier releases did not sign, so an unproven backup is taken with a warning. It is not taken if it is newer than a
    proven one, or if all proven ones are gone: a stranger may have stored it. A backup dated in the future is taken only
    if the journal shows that it was made last.
    """
    seen = _seen(stores, cluster, now, by)
    if not seen.drilled:
        raise _none_drilled(seen, cluster)
    newest = seen.newest
    if newest not in seen.ours and (seen.last or (not seen.ours and (by.able or by.noted))):
        raise _unclear(seen)
    if seen.rival:
        raise _either(seen)
    if newest in seen.ahead and not seen.drilled.keys() <= set(by.made):
        raise _undated(seen)
    copies = named([store for store in stores if store.url not in seen.silent], newest, by)
    if newest in seen.ours and copies.found[0].doubt:  # a store may say this first and then that
        raise Refused(
            f"{newest} was changed while it was looked at; {CHANGED}", "`backup.list`; see who writes there"
        )
    passed = (*_passed_over(seen, newest), *copies.passed)
    return replace(copies, silent={**seen.silent, **copies.silent}, passed=passed)


def _passed_over(seen: Catalog, newest: str) -> Iterator[str]:
    """Name what may be newer than the backup that is taken, and why it was not."""
    for url, why in seen.silent.items():
        yield f"{url} did not answer, and may have a newer one: {why.message}"
    yield from some(f"{name} is newer, and was not taken: {why}" for name, why in seen.newer(newest).items())
    if newest in seen.ahead:
        yield f"{newest}: {seen.ahead[newest]}"


def _none_drilled(seen: Catalog, cluster: str) -> Refused:
    untried = dict(sorted(seen.untried.items())[-SHOWN:])
    ways = list(dict.fromkeys(problem.hint for problem in seen.silent.values() if problem.hint))
    if untried or not ways:
        ways.append("`backup.list` shows what there is; `--from NAME` takes one that was never tried")
    return Refused(
        f"no store has a backup of {cluster} that could be restored when that was tried; {CHANGED}",
        "; ".join(ways),
        {**{url: bare(url, problem) for url, problem in seen.silent.items()}, **untried},
    )


def _unclear(seen: Catalog) -> Refused:
    """Say which backups there are to choose from, where the newest is not surely ours."""
    if seen.last:
        why = f"it is newer than {seen.last}, the last drilled one that is surely ours"
        way = (
            f"`restore --from {seen.last}`, or if you know who made the other `restore --from {seen.newest}`"
        )
    else:
        why = "none of those that were signed here is left in any store"
        way = f"see who deleted them; if you know who made this one, `restore --from {seen.newest}`"
    untried = sorted(seen.newer(seen.last or seen.newest).items())[-SHOWN:]
    return Refused(f"nothing proves who made {seen.newest}, and {why}; {CHANGED}", way, dict(untried))


def _either(seen: Catalog) -> Refused:
    """Say which two backups may be the newest, and what decides it."""
    dated, higher = seen.known[seen.newest], seen.known[seen.rival]
    return Refused(
        f"{dated.name} has the later date, and {higher.name} the higher revision: either somebody restored the cluster by "
        f"hand between the two, or a clock was wrong; {CHANGED}",
        f"`restore --from {dated.name}` if somebody did; `restore --from {higher.name}` if nobody did",
        {each.name: f"revision {each.content.revision}" for each in (dated, higher) if each.content},
    )


def _undated(seen: Catalog) -> Refused:
    """Say that the newest has a date to come, and which one is the newest that has none."""
    past = next((name for name in seen.order if name in seen.drilled and name not in seen.ahead), "")
    return Refused(
        f"{seen.newest} may be the newest, or not: {seen.ahead[seen.newest]}; {CHANGED}",
        f"see `date`; `restore --from {seen.newest}` takes it"
        + (f", `restore --from {past}` the newest of those with a date in the past" if past else ""),
    )


def some(lines: Iterable[str]) -> list[str]:
    """Keep the last lines, those of the newest, and say how many there were."""
    told = sorted(lines)
    more = len(told) - SHOWN
    return ([f"{more} more: `backup.list` has them all"] if more > 0 else []) + told[-SHOWN:]


def _copy(store: Store, there: Mapping[str, int], name: str, by: Provenance) -> Copy:
    try:
        found = _manifest(store, there, name, by)
    except Problem as problem:
        return Copy(store, name, there[name], problem=problem, doubt="its manifest cannot be read")
    doubt = by.doubt(found) if found else "it has no manifest"
    size = min(there[name], found.stored_size) if found else there[name]
    return Copy(store, name, size, found, doubt=doubt)


def _manifest(store: Store, there: Collection[str], name: str, by: Provenance) -> Manifest | None:
    """Read what is known of a backup; None where it has no manifest."""
    names = manifest_files(there, name)
    try:
        found = known(store, name, names, by)
    except NoManifest as problem:
        url = store.url
        way = copying(url, name) if is_address(url) else shlex.join(("cp", f"{url}/{name}", "."))
        raise unchanged(
            Refused(
                f"{problem.message}",
                f"the file may be whole: `{way}`, then `restore --from ./{name}` tries it without a manifest",
            )
        ) from problem
    except Failed as problem:
        raise unchanged(Refused(f"{problem.message}", problem.hint)) from problem
    if found and found.name != name:
        raise unchanged(
            Refused(
                f"{names[-1]} is the manifest of {found.name}",
                f"where both were renamed, give them back their names: {found.name}, {found.name}.json",
            )
        )
    return found


def _untried(found: Manifest) -> str:
    return (
        f"it could not be restored: {found.drills[-1].said}" if found.drills else "nobody has restored it yet"
    )
