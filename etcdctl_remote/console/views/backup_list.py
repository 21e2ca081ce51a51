"""`backup.list` and `backup.prune`: their texts and their documents."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from ...backups.manifest import Manifest
from ...backups.retention import ALWAYS, Decision
from ...local.installed import page
from ...operations.backups.list import Listings, StoreListing
from ...operations.backups.prune import PruneResult
from ...values.quantities import age, counted, size
from ..terminal.style import Paint
from ..terminal.tables import Cell, Table

SHOWN = 3
"""How many backups of unverified origin are named."""
HEADINGS = ("BACKUP", ">AGE", ">SIZE", ">REVISION", ">KEYS", "DRILLED", "KEPT FOR")
VERSIONED = (
    "this bucket keeps old versions: deleting only hides a backup, even a locked one, and frees no space; "
    f'see {page("docs/backups.md")}, "Versioned buckets"'
)


@dataclass(frozen=True)
class BackupsView:
    """One table for each backup location, with its verdict. With `going`, only what `backup.prune` deletes."""

    report: Listings
    going: bool = False

    def text(self, paint: Paint, width: int | None = None) -> str:
        places = [place for place in self.report.places if place.to_delete or not self.going]
        return "\n\n".join(self._place(place).text(paint, width) for place in places)

    def _place(self, place: StoreListing) -> Table:
        listed_at = self.report.taken
        shown = [decision for decision in place.verdicts if not (self.going and decision.why)]
        rows = tuple(
            (*_facts(decision, listed_at), "" if self.going else _kept(decision)) for decision in shown
        )
        versioned = (Cell(VERSIONED, "yellow"),) if place.versioned else ()
        after = versioned if self.going else tuple(_remarks(self.report, place))
        optional = () if self.going else (">SIZE", ">REVISION")
        return Table(HEADINGS, rows, (Cell(place.url, "bold"),), after, optional)


def _facts(verdict: Decision, now: datetime) -> tuple[Cell | str, ...]:
    manifest = verdict.manifest
    return (
        manifest.name,
        Cell("?", "yellow") if verdict.ahead else age(now - manifest.taken_at),
        size(manifest.stored_size),
        str(manifest.key_count.revision) if manifest.key_count else "-",
        str(manifest.key_count.keys) if manifest.key_count else "-",
        _drilled(manifest),
    )


def _kept(verdict: Decision) -> Cell:
    """Name the rules that keep a backup. The `ALWAYS` rules are named only if no other applies."""
    policy = [rule for rule in verdict.why if rule not in ALWAYS]
    if not verdict.why:
        return Cell("nothing: `backup.prune` deletes it", "yellow")
    return Cell(", ".join(policy or verdict.why))


def _drilled(manifest: Manifest) -> Cell:
    if manifest.drilled and manifest.fell_from:
        return Cell("yes, but the revision fell", "yellow")
    if manifest.drilled and manifest.agreement and manifest.objection:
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
    yield from _hidden(place)
    if place.listing.doubts:
        yield Cell(_doubted(place), "yellow")
    for decision in place.verdicts:
        if why := decision.ahead or decision.manifest.objection:
            yield Cell(f"does not count: {decision.manifest.name}: {why}", "yellow")
    for warning in place.fewer_keys(report.taken).values():
        yield Cell(warning, "yellow")
    yield Cell(verdict(report, place), "red" if report.late(place) else "green")


def _hidden(place: StoreListing) -> Iterator[Cell]:
    """Count the deleted backups that are still stored. Pruning never deletes the newest, so that one is a warning."""
    if not place.hidden:
        return
    last = place.hidden[0]
    yield Cell(
        f"deleted, but still stored behind delete markers: {_count([each.size for each in place.hidden])}, "
        f'the newest is {last.name}; see {page("docs/backups.md")}, "Versioned buckets"'
    )
    if place.newest is None or last.name > place.newest.name:
        yield Cell(f"the newest backup was deleted; {last.advice}", "yellow")


def _doubted(place: StoreListing) -> str:
    """Name the newest backups of unverified origin."""
    names = sorted(place.listing.doubts, reverse=True)
    more = f" and {len(names) - SHOWN} more" if len(names) > SHOWN else ""
    text = f"cannot verify the origin of {', '.join(names[:SHOWN])}{more}"
    if not place.unproven:
        return text
    newer = place.drilled and max(place.unproven) > place.drilled.name
    refused = "; `latest` is refused while such a backup is the newest" if newer else ""
    return f"does not count: {text}{refused}"


def verdict(report: Listings, place: StoreListing) -> str:
    """Compare a location's newest drilled backup with `backup.max_age`, in one sentence."""
    if place.problem:
        return "cannot be read"
    if place.too_new:
        return (
            f"the newest drilled backup was saved by etcd {place.too_new.version}, and the inventory's older version "
            "cannot restore it: run `backup`"
        )
    if place.drilled is None:
        ours = " signed with this cluster's key" if place.unproven else ""
        return f"there is no drilled backup{ours} (maximum age: {age(report.max_age)})"
    old = age(report.taken - place.drilled.taken_at)
    return f"newest drilled backup is {old} old (maximum age: {age(report.max_age)})"


def document(report: Listings) -> dict[str, object]:
    """Return the JSON shape of `backup.list`."""
    return {
        "cluster": report.cluster,
        "at": report.taken.isoformat(),
        "max_age_seconds": int(report.max_age.total_seconds()),
        "well": report.ok,
        "stores": [
            {
                "url": place.url,
                "problem": place.problem.message if place.problem else None,
                "problem_code": place.problem.code if place.problem else None,
                "late": report.late(place),
                "verdict": verdict(report, place),
                "backups": [_document(each, place) for each in place.verdicts],
                "fewer_keys": place.fewer_keys(report.taken),
                "unknown": dict(place.listing.unknown),
                "hidden": [
                    {"name": each.name, "size": each.size, "undelete": each.command} for each in place.hidden
                ],
            }
            for place in report.places
        ],
    }


def _document(verdict: Decision, place: StoreListing) -> dict[str, object]:
    manifest = verdict.manifest
    return {
        "name": manifest.name,
        "taken_at": manifest.taken_at.isoformat(),
        "size": manifest.stored_size,
        "revision": manifest.key_count.revision if manifest.key_count else None,
        "keys": manifest.key_count.keys if manifest.key_count else None,
        "version": manifest.version,
        "drilled": manifest.drilled if manifest.drills else None,
        "agreement": manifest.agreement and manifest.agreement.document(),
        "fell_from": manifest.fell_from or None,
        "kept_for": list(verdict.why),
        "ahead": verdict.ahead or None,
        "doubt": place.listing.doubts.get(manifest.name),
    }


def question(report: Listings) -> str:
    """Ask before anything is deleted."""
    return f"Delete {_many(_going(report))}?"


def pruned(report: Listings, done: PruneResult, *, dry_run: bool) -> tuple[str, dict[str, object]]:
    """Return what `backup.prune` says in the end, as text and as a document."""
    gone = _going(report) if dry_run else list(done.deleted)
    versioned = {place.url for place in report.places if place.versioned}
    freed = [(url, manifest) for url, manifest in gone if url not in versioned]
    hidden = [(url, manifest) for url, manifest in gone if url in versioned]
    ends = ((freed, "deleted"), (hidden, "hidden by delete markers, which frees no space"))
    text = "; ".join(f"{_many(some)} {'would be ' if dry_run else ''}{end}" for some, end in ends if some)
    return f"prune backups of {report.cluster}: {text or 'nothing to delete'}", {
        "dry_run": dry_run,
        "deleted": [
            {
                "store": url,
                "name": manifest.name,
                "size": manifest.stored_size,
                "still_stored": url in versioned,
            }
            for url, manifest in gone
        ],
        "problems": [problem.message for problem in done.problems],
        "problem_codes": [problem.code for problem in done.problems],
    }


def _going(report: Listings) -> list[tuple[str, Manifest]]:
    return [(place.url, each) for place in report.places for each in place.to_delete]


def _many(backups: list[tuple[str, Manifest]]) -> str:
    return _count([each.stored_size for _, each in backups])


def _count(sizes: list[int]) -> str:
    """Count backups, and say how large they are."""
    return f"{counted(len(sizes), 'backup')} ({size(sum(sizes))})"
