"""Which backups stay, and why. Pure.

One backup is kept for each hour, day, week and month (UTC) that has any: the newest drilled one, or else the newest. If
the cluster was rebuilt with another id in that period, one is kept for each id.

The policy is also applied without the disputed and unconfirmed backups, so that a long outage pushes out no good one.
After a downgrade, it is also applied to those that the cluster's version can restore.

The backups on both sides of a recent loss of data stay, whatever the policy says: see `losses`.

A backup dated in the future is always kept, and does not count for any period.

Any user with write access to a store can add any number of newer backups. So the policy is also applied to the proven
backups alone, and a backup stays if either pass keeps it. An unproven backup never pushes out a proven one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from ..desired.inventory.model import KeepSpec, Version
from .losses import is_recent, recent_losses
from .manifest import Manifest
from .order import newest_first

PERIODS = {"hourly": "%Y-%m-%d %H", "daily": "%Y-%m-%d", "weekly": "%G-%V", "monthly": "%Y-%m"}
"""What tells one period of each kind from another."""
NEWEST = "newest"
DRILLED = "newest drilled"
CERTIFICATES = "newest certificates"
ALWAYS = frozenset({NEWEST, DRILLED, CERTIFICATES})
"""The reasons that keep a backup whatever the policy says."""
BEFORE_LOSS = "last before a loss"
AFTER_LOSS = "first after a loss"
UNCOUNTED = "last without a key count"


@dataclass(frozen=True)
class Decision:
    """What becomes of one backup."""

    manifest: Manifest
    why: tuple[str, ...]
    """Why it is kept; empty if it is deleted."""
    ahead: str = ""
    """Why its age is unknown; empty if it is known."""


def judge(
    manifests: Iterable[Manifest],
    keep: KeepSpec,
    now: datetime,
    unproven: Collection[str] = (),
    made: Sequence[str] = (),
    version: Version | None = None,
) -> tuple[Decision, ...]:
    """Judge the backups of one cluster in one store, newest first. The origin of the `unproven` ones is not proven.

    If dates and revisions disagree, a backup stays if either order keeps it, unless `made` gives the true order.

    Whatever the policy says, the newest stays, the newest that was drilled, and the newest with certificates beside it:
    they may be the last copy of the CAs' keys.
    """
    everything = sorted(manifests, key=lambda each: (each.taken_at, each.name), reverse=True)
    ahead = [
        Decision(each, ("its age is not known",), why) for each in everything if (why := each.ahead(now))
    ]
    known = everything[len(ahead) :]
    by_date = newest_first(known, unproven, made)
    by_revision = newest_first(known, unproven, made, by_revision=True)
    passes = list(_staying(by_date, keep, unproven))
    if by_revision != by_date:
        passes += _staying(by_revision, keep, unproven)
    if version:
        passes += _staying([each for each in by_date if not each.too_new_for(version)], keep, unproven)
    passes.append(_around_losses(by_date, now))
    passes.append(_around_losses([each for each in by_date if each.name not in unproven], now))
    return (*ahead, *_decide(by_date, passes))


def _decide(backups: list[Manifest], passes: list[dict[str, list[Manifest]]]) -> Iterator[Decision]:
    """Keep a backup for every reason that any pass gives."""
    names_by_reason: dict[str, set[str]] = {}
    for kept in passes:
        for reason, staying in kept.items():
            names_by_reason.setdefault(reason, set()).update(backup.name for backup in staying)
    for backup in backups:
        reasons = (reason for reason, names in names_by_reason.items() if backup.name in names)
        yield Decision(backup, tuple(reasons))


def _around_losses(newest_first: list[Manifest], now: datetime) -> dict[str, list[Manifest]]:
    """Keep the last backup before each loss, and the last that counts. The one after it shows the loss to the next run."""
    kept: dict[str, list[Manifest]] = {BEFORE_LOSS: [], AFTER_LOSS: []}
    for loss in recent_losses(newest_first, now):
        earlier = newest_first[newest_first.index(loss.before) :]
        counting = [backup for backup in earlier if backup.counts]
        kept[BEFORE_LOSS] += [loss.before, *counting[:1]]
        kept[AFTER_LOSS].append(loss.after)
    # Releases before 0.5.0 counted keys only in a drill, so a loss after such a backup would not show.
    uncounted = [backup for backup in newest_first if not (backup.key_count or backup.failed)]
    kept[UNCOUNTED] = [backup for backup in uncounted[:1] if is_recent(backup, now)]
    return kept


def _staying(
    found: list[Manifest], keep: KeepSpec, unproven: Collection[str]
) -> Iterator[dict[str, list[Manifest]]]:
    """List what stays of all backups, of the proven ones, and of the proven ones without an objection."""
    yield _kept(found, keep)
    ours = [each for each in found if each.name not in unproven]
    of_ours = _kept(ours, keep)
    # A newer unproven backup may have the last copy of the certificates: keep all down to a proven one that has them.
    last = next((at for at, each in enumerate(found, 1) if each.pki and each in ours), len(found))
    of_ours[CERTIFICATES] = [each for each in found[:last] if each.pki] if unproven else []
    yield of_ours
    yield _kept([each for each in ours if not each.objection], keep)


def _kept(found: list[Manifest], keep: KeepSpec) -> dict[str, list[Manifest]]:
    """List what stays, by the reason why."""
    return {
        NEWEST: found[:1],
        DRILLED: [each for each in found if each.counts][:1],
        CERTIFICATES: [each for each in found if each.pki][:1],
        "last": found[: keep.last],
        **{period: list(_of_each(period, found, getattr(keep, period))) for period in PERIODS},
    }


def _of_each(period: str, newest_first: list[Manifest], count: int) -> Iterator[Manifest]:
    """Choose one backup from each of the last `count` periods."""
    periods: dict[str, dict[int, list[Manifest]]] = {}
    for each in newest_first:
        name = f"{each.taken_at.astimezone(UTC):{PERIODS[period]}}"
        periods.setdefault(name, {}).setdefault(each.cluster_id, []).append(each)
    for clusters in list(periods.values())[:count]:
        for own in clusters.values():
            yield next((each for each in own if each.counts), own[0])
