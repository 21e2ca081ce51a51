"""Which backup is the newer one. Pure.

Dates can mislead, because a clock may have been wrong. So can revisions: they fall when a cluster is restored by hand,
and the cluster may keep its id. Only the local journal is certain: it lists backups in the order they were `made`.

If the journal does not have both backups, and one has the later date and the other the higher revision, either may be
newer. So there are two orders, and code that deletes or restores checks both.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, timedelta

from .manifest import Manifest

_NEXT = timedelta(microseconds=1)
"""Manifests have whole seconds."""


def newest_first(
    manifests: Iterable[Manifest],
    doubted: Collection[str] = (),
    made: Sequence[str] = (),
    *,
    by_revision: bool = False,
) -> list[Manifest]:
    """Sort backups by date. With `by_revision`, assume a wrong clock wherever revisions contradict the dates.

    `made` names the backups whose order is known, oldest first. `doubted` backups are placed by date, and never move
    another backup.
    """
    found = list(manifests)
    proven = {each.name: each for each in found if each.name not in doubted}
    dates = _dated([proven[name] for name in dict.fromkeys(made) if name in proven])
    if by_revision:
        dates = _raised(proven.values(), dates)

    def place(each: Manifest) -> tuple[datetime, int, str]:
        return dates.get(each.name, each.taken_at), each.content.revision if each.content else 0, each.name

    return sorted(found, key=place, reverse=True)


def _dated(in_order: Iterable[Manifest]) -> dict[str, datetime]:
    """Date each after the one before it."""
    found: dict[str, datetime] = {}
    last: datetime | None = None
    for each in in_order:
        last = max(each.taken_at, last + _NEXT) if last else each.taken_at
        found[each.name] = last
    return found


def _raised(manifests: Iterable[Manifest], known: Mapping[str, datetime]) -> dict[str, datetime]:
    """Date each after those of its cluster that have a lower revision, unless the order of both is `known`."""
    latest: dict[tuple[int, bool], datetime] = {}
    found = dict(known)
    opened = [(each.content.revision, each.taken_at, each) for each in manifests if each.content]
    for _, taken_at, each in sorted(opened, key=lambda one: one[:2]):
        recorded = each.name in known
        cluster = each.cluster_id
        lower = [latest[cluster, other] for other in {False, not recorded} if (cluster, other) in latest]
        found[each.name] = max([known.get(each.name, taken_at), *(date + _NEXT for date in lower)])
        latest[cluster, recorded] = max(found[each.name], latest.get((cluster, recorded), taken_at))
    return found
