"""Which backups stay, and why. Pure.

One backup is kept for each hour, day, week and month (UTC) that has any: the newest that *counts*, or else the newest. If
the cluster was rebuilt with another id in that period, one is kept for each id. A backup counts if it has passed its
drill (test restore), and nothing suggests that its data is not the cluster's true data.

A backup dated in the future is always kept, and does not count for any period. The backups on both sides of a recent loss
of data stay too, whatever the policy says: see `losses.py`. So do those with writes that were given up, until the
operator deletes them: no later backup can take their place.
The last backup from before a change of version stays as long as those around a loss.

The policy is applied to several selections of the backups, in *passes*. A backup stays if any pass keeps it:
- All backups.
- Those that are not disputed or unconfirmed, and have not failed their drill. So a long outage or a damaged database
  pushes out no good one.
- Those that the cluster's version can restore, which matters after a downgrade.
- The *proven* ones, which our signature or our journal shows to be ours. Any user with write access to a store can add any
  number of newer backups, and these must not push out ours.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from ....desired.inventory.model import KeepSpec, Version
from ....values.groups import grouped
from . import order
from .losses import is_recent, recent_losses
from .manifest import Manifest
from .marks import BackupMark, Marks, marked

PERIODS = {"hourly": "%Y-%m-%d %H", "daily": "%Y-%m-%d", "weekly": "%G-%V", "monthly": "%Y-%m"}
"""For each kind of period, a date format. Backups whose formatted dates are equal are in the same period."""
NEWEST = "newest"
DRILLED = "newest drilled"
CERTIFICATES = "newest certificates"
ALWAYS = frozenset({NEWEST, DRILLED, CERTIFICATES})
"""The reasons that keep a backup whatever the policy says."""
BEFORE_LOSS = "last before a loss"
AFTER_LOSS = "first after a loss"
UNCOUNTED = "last without a key count"
ACCEPTED = "last accepted"
GIVEN_UP = "given-up writes"
FORMER_VERSION = "last of its version"

_KeptByReason = dict[str, list[Manifest]]
"""The backups that one pass keeps, by the reason why."""


@dataclass(frozen=True)
class Decision:
    manifest: Manifest
    reasons: tuple[str, ...]
    """Why it is kept; empty if it is deleted."""
    ahead: str = ""
    """Why its age is unknown; empty if it is known."""


def decide_retention(
    manifests: Iterable[Manifest],
    keep: KeepSpec,
    now: datetime,
    unproven: Collection[str] = (),
    journal_order: Sequence[str] = (),
    version: Version | None = None,
    marks: Marks | None = None,
) -> tuple[Decision, ...]:
    """Decide which backups of one cluster in one store stay. The decisions come newest first.

    `unproven` names the backups of unknown origin, and `journal_order` those in the local journal, oldest first. If
    dates and revisions disagree and the journal does not settle it, a backup stays if either order keeps it.

    The newest backup always stays. So do the newest that counts, and the newest with certificates beside it, which
    may be the last copy of the CAs' keys.
    """
    everything = sorted(manifests, key=lambda backup: (backup.taken_at, backup.name), reverse=True)
    in_future = [backup for backup in everything if backup.ahead(now)]
    in_past = [backup for backup in everything if not backup.ahead(now)]
    by_date = order.newest_first(in_past, unproven, journal_order)
    by_revision = order.newest_first(in_past, unproven, journal_order, by_revision=True)
    passes = list(_policy_passes(by_date, keep, unproven))
    if by_revision != by_date:
        passes += _policy_passes(by_revision, keep, unproven)
    if version:
        restorable = [backup for backup in by_date if not backup.too_new_for(version)]
        passes += _policy_passes(restorable, keep, unproven)
    proven = [backup for backup in by_date if backup.name not in unproven]
    for selection in (by_date, proven):
        passes.append(_around_losses(selection, now))
        passes.append(_by_decisions(selection, marks or {}))
        passes.append({FORMER_VERSION: list(_of_former_versions(selection, now))})
    of_unknown_age = [Decision(backup, ("its age is not known",), backup.ahead(now)) for backup in in_future]
    return (*of_unknown_age, *_decide(by_date, passes))


def _decide(backups: list[Manifest], passes: list[_KeptByReason]) -> Iterator[Decision]:
    """Keep a backup for every reason that any pass gives."""
    names_by_reason: dict[str, set[str]] = {}
    for kept_by_reason in passes:
        for reason, staying in kept_by_reason.items():
            names_by_reason.setdefault(reason, set()).update(backup.name for backup in staying)
    for backup in backups:
        reasons = (reason for reason, names in names_by_reason.items() if backup.name in names)
        yield Decision(backup, tuple(reasons))


def _around_losses(newest_first: list[Manifest], now: datetime) -> _KeptByReason:
    """Keep the last backup before each loss and, if that one does not count, also the last earlier one that does.

    The first backup after a loss stays too: the next run needs both backups to detect the loss again.
    """
    by_reason: _KeptByReason = {BEFORE_LOSS: [], AFTER_LOSS: []}
    for loss in recent_losses(newest_first, now):
        earlier = newest_first[newest_first.index(loss.before) :]
        counting = [backup for backup in earlier if backup.counts]
        by_reason[BEFORE_LOSS] += [loss.before, *counting[:1]]
        by_reason[AFTER_LOSS].append(loss.after)
    # Releases before 0.5.0 counted keys only in a drill. A loss after an uncounted backup would not show: keep the newest.
    uncounted = [backup for backup in newest_first if not (backup.key_count or backup.failed)]
    by_reason[UNCOUNTED] = [backup for backup in uncounted[:1] if is_recent(backup, now)]
    return by_reason


def _by_decisions(newest_first: list[Manifest], marks: Marks) -> _KeptByReason:
    """Keep what was given up. Keep the last accepted backup while an older one is left, whose keys it lacks on purpose."""
    accepted_names = marked(marks, BackupMark.ACCEPTED)
    accepted = [backup for backup in newest_first[:-1] if backup.name in accepted_names]
    return {GIVEN_UP: find_given_up(newest_first, marks), ACCEPTED: accepted[:1]}


def _of_former_versions(newest_first: list[Manifest], now: datetime) -> Iterator[Manifest]:
    """Yield the last backup of each former version of etcd, if it is recent. It is the way back from an upgrade."""
    by_version = grouped((backup.version, backup) for backup in newest_first)
    for backups in list(by_version.values())[1:]:
        counting = [backup for backup in backups if backup.counts]
        yield from (last for last in (backups[0], *counting[:1]) if is_recent(last, now))


def _policy_passes(
    newest_first: list[Manifest], keep: KeepSpec, unproven: Collection[str]
) -> Iterator[_KeptByReason]:
    """Yield four passes: all backups; those without a failed drill; the proven ones; the proven ones without any fault."""
    yield _apply_policy(newest_first, keep)
    yield _apply_policy([backup for backup in newest_first if not backup.failed], keep)
    proven = [backup for backup in newest_first if backup.name not in unproven]
    kept_of_proven = _apply_policy(proven, keep)
    with_certificates = _certificates_down_to_proven(newest_first, unproven)
    kept_of_proven[CERTIFICATES] = list(with_certificates) if unproven else []
    yield kept_of_proven
    yield _apply_policy([backup for backup in proven if not (backup.objection or backup.failed)], keep)


def _certificates_down_to_proven(
    newest_first: list[Manifest], unproven: Collection[str]
) -> Iterator[Manifest]:
    """Yield the backups that have certificates, newest first, and stop after the first proven one.

    A newer unproven backup may have the last copy of the certificates.
    """
    for backup in newest_first:
        if backup.pki:
            yield backup
            if backup.name not in unproven:
                return


def _apply_policy(newest_first: list[Manifest], keep: KeepSpec) -> _KeptByReason:
    counting = [backup for backup in newest_first if backup.counts]
    with_certificates = [backup for backup in newest_first if backup.pki]  # `pki` names their file
    by_reason = {
        NEWEST: newest_first[:1],
        DRILLED: counting[:1],
        CERTIFICATES: with_certificates[:1],
        "last": newest_first[: keep.last],
    }
    for period in PERIODS:
        by_reason[period] = list(_one_per_period(period, newest_first, count=getattr(keep, period)))
    return by_reason


def _one_per_period(period: str, newest_first: list[Manifest], count: int) -> Iterator[Manifest]:
    """Choose one backup for each cluster ID in each of the last `count` periods."""
    time_format = PERIODS[period]
    periods = grouped((f"{backup.taken_at.astimezone(UTC):{time_format}}", backup) for backup in newest_first)
    for in_period in list(periods.values())[:count]:
        by_cluster = grouped((backup.cluster_id, backup) for backup in in_period)
        for candidates in by_cluster.values():
            counting = [backup for backup in candidates if backup.counts]
            yield counting[0] if counting else candidates[0]


def find_given_up(newest_first: Sequence[Manifest], marks: Marks) -> list[Manifest]:
    """List the sides that `recover` has saved, the newer backups that it has passed over, and the ends of lost histories."""
    passed_over = marked(marks, BackupMark.GIVEN_UP)
    by_recover = [backup for backup in newest_first if backup.is_side or backup.name in passed_over]
    return [*by_recover, *_doubted_before_rebuild(newest_first)]


def _doubted_before_rebuild(newest_first: Sequence[Manifest]) -> Iterator[Manifest]:
    """Yield the last backup of each former cluster ID, if its data was in doubt: `latest` has then skipped it.

    It has what a cluster wrote after it had lost its data, or what a member had while there was no quorum.
    """
    last_by_cluster: dict[int, Manifest] = {}
    for backup in newest_first:
        if backup.cluster_id and not (backup.is_side or backup.failed):  # the ID is 0 if it is unknown
            last_by_cluster.setdefault(backup.cluster_id, backup)
    of_former_clusters = list(last_by_cluster.values())[1:]
    for backup in of_former_clusters:
        is_empty = backup.key_count is not None and backup.key_count.keys == 0
        if backup.objection and not is_empty:
            yield backup
