"""`backup.list` and `backup.prune`: their texts and their documents.

A *drill* is a test restore. A *place* is a backup location. Its `verdicts` are the retention policy's decisions: a backup
with `reasons` is kept. A backup that "does not count" cannot be the `latest`, and does not satisfy `backup.max_age`.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from ....console.terminal.style import Paint
from ....console.terminal.tables import Cell, Table
from ....local.installed import page
from ....values.quantities import age, join_first, pluralize, size
from ..list import Listings, StoreListing
from ..prune import PruneResult
from ..stored.manifest import Manifest
from ..stored.marks import BackupMark, marks_of
from ..stored.retention import ALWAYS, GIVEN_UP, Decision

MAX_NAMED_UNVERIFIED = 3
HEADINGS = ("BACKUP", ">AGE", ">SIZE", ">REVISION", ">KEYS", "DRILLED", "KEPT FOR")
OPTIONAL = (">SIZE", ">REVISION")
DOUBTS = {
    BackupMark.UNDONE: "has data that an undo has replaced",
    BackupMark.RESTORE_UNDONE: "has data that an undo has replaced",
    BackupMark.PASSED_OVER: "was passed over by a restore",
}
VERSIONED = (
    "this bucket keeps old versions: deleting only hides a backup, even a locked one, and frees no space; "
    f'see {page("docs/backups.md")}, "Versioned buckets"'
)


@dataclass(frozen=True)
class BackupsView:
    """One table for each backup location, with its verdict. With `only_to_delete`, only what `backup.prune` deletes."""

    report: Listings
    only_to_delete: bool = False

    def text(self, paint: Paint, width: int | None = None) -> str:
        places = [place for place in self.report.places if place.to_delete or not self.only_to_delete]
        return "\n\n".join(self._location_table(place).text(paint, width) for place in places)

    def _location_table(self, place: StoreListing) -> Table:
        listed_at = self.report.read_at
        rows: list[tuple[Cell | str, ...]]
        after: tuple[Cell, ...]
        optional: tuple[str, ...] = ()
        if self.only_to_delete:
            rows = [(*_cells(decision, listed_at), "") for decision in place.verdicts if not decision.reasons]
            after = (Cell(VERSIONED, "yellow"),) if place.versioned else ()
        else:
            rows = [(*_cells(decision, listed_at), _kept_for(decision)) for decision in place.verdicts]
            after = tuple(_remarks(self.report, place))
            optional = OPTIONAL
        return Table(HEADINGS, tuple(rows), before=(Cell(place.url, "bold"),), after=after, optional=optional)


def _cells(decision: Decision, now: datetime) -> tuple[Cell | str, ...]:
    return decision.manifest.name, *figures(decision.manifest, now)


def figures(manifest: Manifest, now: datetime) -> tuple[Cell | str, ...]:
    """Fill the columns from AGE to DRILLED."""
    return (
        Cell("?", "yellow") if manifest.ahead(now) else age(now - manifest.taken_at),  # dated in the future
        size(manifest.stored_size),
        str(manifest.key_count.revision) if manifest.key_count else "-",
        str(manifest.key_count.keys) if manifest.key_count else "-",
        _drill_cell(manifest),
    )


def _kept_for(decision: Decision) -> Cell:
    """Name the rules that keep a backup. Those in `ALWAYS`, such as "newest", are named only if no other applies."""
    policy = [rule for rule in decision.reasons if rule not in ALWAYS]
    if not decision.reasons:
        return Cell("nothing: `backup.prune` deletes it", "yellow")
    return Cell(", ".join(policy or decision.reasons))


def _drill_cell(manifest: Manifest) -> Cell:
    if manifest.drilled and manifest.fell_from:  # taken after the cluster had lost its history
        return Cell("yes, but the revision fell", "yellow")
    if manifest.drilled and manifest.agreement and manifest.objection:  # the members did not confirm it
        return Cell(f"yes, but {manifest.agreement.verdict}", "yellow")
    if manifest.drilled:
        return Cell("yes", "green")
    if manifest.drills:
        return Cell(": ".join(filter(None, ("failed", manifest.drills[-1].said))), "red")
    return Cell("no", "yellow")


def _remarks(report: Listings, place: StoreListing) -> Iterator[Cell]:
    """List what does not count as a backup, then the location's verdict."""
    if place.problem:
        yield Cell(place.problem.message, "red")
        if place.problem.hint:
            yield Cell(f"→ {place.problem.hint}")
        return
    for name, why in place.listing.unknown.items():
        yield Cell(f"not a backup: {name}: {why}", "yellow")
    yield from _deleted_backup_remarks(place)
    if place.listing.doubts:
        yield Cell(_describe_doubts(place), "yellow")
    for decision in place.verdicts:
        if why := decision.ahead or decision.manifest.objection:
            yield Cell(f"does not count: {decision.manifest.name}: {why}", "yellow")
        if why := _why_given_up(decision):
            yield Cell(f"kept: {decision.manifest.name}: {why}", "yellow")
    if place.newest_drilled and place.doubt_mark:
        yield Cell(f"{place.newest_drilled.name} {DOUBTS[place.doubt_mark]}: run `backup`", "yellow")
    for warning in place.fewer_keys(report.read_at).values():
        yield Cell(warning, "yellow")
    yield Cell(verdict(report, place), "red" if report.late(place) else "green")


def _why_given_up(decision: Decision) -> str:
    """Say why pruning never deletes a backup; empty if it may."""
    if GIVEN_UP not in decision.reasons:
        return ""
    return (
        f"it may be the only copy of writes that {decision.manifest.node} had, and that a recovery or a restore gave up. "
        "It stays until you delete its files"
    )


def _deleted_backup_remarks(place: StoreListing) -> Iterator[Cell]:
    """Count the deleted backups that are still stored. Warn if the newest is among them: pruning never deletes it."""
    if not place.hidden:
        return
    newest = place.hidden[0]
    yield Cell(
        f"deleted, but still stored behind delete markers: {_count_and_size([backup.size for backup in place.hidden])}, "
        f'the newest is {newest.name}; see {page("docs/backups.md")}, "Versioned buckets"'
    )
    if place.newest is None or newest.name > place.newest.name:
        yield Cell(f"the newest backup was deleted; {newest.advice}", "yellow")


def _describe_doubts(place: StoreListing) -> str:
    names = sorted(place.listing.doubts, reverse=True)
    text = f"cannot verify the origin of {join_first(names, MAX_NAMED_UNVERIFIED)}"
    if not place.unproven:  # there is no key to check signatures with, so these backups still count
        return text
    # Names sort by date. `restore` refuses `latest` if a backup of unverified origin is newer than the one that counts.
    doubt_is_newest = place.newest_drilled and max(place.unproven) > place.newest_drilled.name
    refused = "; `latest` is refused while such a backup is the newest" if doubt_is_newest else ""
    return f"does not count: {text}{refused}"


def verdict(report: Listings, place: StoreListing) -> str:
    """Compare a location's newest drilled backup with `backup.max_age`, in one sentence."""
    if place.problem:
        return "cannot be read"
    if place.too_new:
        return (
            f"the newest drilled backup was saved by etcd {place.too_new.version}, and the inventory's older version "
            "cannot restore it: get the newer inventory, or run `backup` after a downgrade"
        )
    if place.newest_drilled is None:
        signed = " signed with this cluster's key" if place.unproven else ""
        return f"there is no drilled backup{signed} (maximum age: {age(report.max_age)})"
    backup_age = age(report.read_at - place.newest_drilled.taken_at)
    return f"newest drilled backup is {backup_age} old (maximum age: {age(report.max_age)})"


def document(report: Listings) -> dict[str, object]:
    return {
        "cluster": report.cluster,
        "at": report.read_at.isoformat(),
        "max_age_seconds": int(report.max_age.total_seconds()),
        "well": report.ok,
        "stores": [_store_document(report, place) for place in report.places],
    }


def _store_document(report: Listings, place: StoreListing) -> dict[str, object]:
    return {
        "url": place.url,
        "problem": place.problem.message if place.problem else None,
        "problem_code": place.problem.code if place.problem else None,
        "late": report.late(place),
        "verdict": verdict(report, place),
        "backups": [_backup_document(decision, place) for decision in place.verdicts],
        "fewer_keys": place.fewer_keys(report.read_at),
        "unknown": dict(place.listing.unknown),
        "hidden": [
            {"name": backup.name, "size": backup.size, "undelete": backup.command} for backup in place.hidden
        ],
    }


def _backup_document(decision: Decision, place: StoreListing) -> dict[str, object]:
    manifest = decision.manifest
    return {
        "name": manifest.name,
        "taken_at": manifest.taken_at.isoformat(),
        "size": manifest.stored_size,
        "revision": manifest.key_count.revision if manifest.key_count else None,
        "keys": manifest.key_count.keys if manifest.key_count else None,
        "version": manifest.version,
        "drilled": manifest.drilled if manifest.drills else None,
        "agreement": manifest.shown_agreement and manifest.shown_agreement.document(),
        "fell_from": manifest.fell_from or None,
        "kept_for": list(decision.reasons),
        "given_up": _why_given_up(decision) or None,
        "marks": marks_of(place.listing, manifest.name),
        "ahead": decision.ahead or None,
        "doubt": place.listing.doubts.get(manifest.name),
    }


def question(report: Listings) -> str:
    return f"Delete {_count_backups(_to_delete(report))}?"


def prune_result(report: Listings, result: PruneResult, *, dry_run: bool) -> tuple[str, dict[str, object]]:
    deleted = _to_delete(report) if dry_run else list(result.deleted)
    versioned = {place.url for place in report.places if place.versioned}
    freed = [(url, manifest) for url, manifest in deleted if url not in versioned]
    hidden = [(url, manifest) for url, manifest in deleted if url in versioned]
    groups = ((freed, "deleted"), (hidden, "hidden by delete markers, which frees no space"))
    would_be = "would be " if dry_run else ""
    text = "; ".join(f"{_count_backups(backups)} {would_be}{fate}" for backups, fate in groups if backups)
    nothing = "nothing was deleted" if result.problems else "nothing to delete"
    return f"prune backups of {report.cluster}: {text or nothing}", {
        "dry_run": dry_run,
        "deleted": [
            {
                "store": url,
                "name": manifest.name,
                "size": manifest.stored_size,
                "still_stored": url in versioned,
            }
            for url, manifest in deleted
        ],
        "problems": [problem.message for problem in result.problems],
        "problem_codes": [problem.code for problem in result.problems],
    }


def _to_delete(report: Listings) -> list[tuple[str, Manifest]]:
    return [(place.url, manifest) for place in report.places for manifest in place.to_delete]


def _count_backups(backups: list[tuple[str, Manifest]]) -> str:
    return _count_and_size([manifest.stored_size for _, manifest in backups])


def _count_and_size(sizes: list[int]) -> str:
    return f"{pluralize(len(sizes), 'backup')} ({size(sum(sizes))})"
