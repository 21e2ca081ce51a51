"""Find where a cluster has lost data between two backups: its revision fell, or most of its keys went. Pure.

The hosts' timers apply the same rule in `templates/etcd-backup.sh.j2`.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import pairwise

from ....desired.host.schedule import LOSS_DAYS, LOSS_MIN_KEYS
from ....values.finding import Finding
from ....values.fix import run, steps, when
from ....values.quantities import pluralize
from .manifest import Manifest


@dataclass(frozen=True)
class Loss:
    """Two backups in a row, between which data was lost."""

    before: Manifest
    after: Manifest


def recent_losses(newest_first: Sequence[Manifest], now: datetime) -> Iterator[Loss]:
    """Yield the losses of the last `LOSS_DAYS`, the newest first. Skip sides, and backups without a sound count."""
    comparable = (
        backup for backup in newest_first if backup.key_count and not (backup.failed or backup.is_side)
    )
    for after, before in pairwise(comparable):
        if is_recent(after, now) and (_revision_fell(before, after) or describe_fewer_keys(before, after)):
            yield Loss(before, after)


def is_recent(backup: Manifest, now: datetime) -> bool:
    return now - backup.taken_at <= timedelta(days=LOSS_DAYS)


def is_loss_of_keys(before: int, after: int) -> bool:
    return 2 * after < before and (before >= LOSS_MIN_KEYS or after == 0)


def describe_fewer_keys(before: Manifest, after: Manifest) -> str:
    """Say that `after` has less than half the keys of `before`. Empty if that is no loss."""
    if not (before.key_count and after.key_count):
        return ""
    keys_before = before.key_count.keys
    keys_after = after.key_count.keys
    if not is_loss_of_keys(keys_before, keys_after):
        return ""
    return f"{after.name} has {pluralize(keys_after, 'key')}, less than half of the {keys_before} in {before.name}"


def advise_lost_keys(description: str) -> Finding:
    kept = f"For {LOSS_DAYS} days, that one is kept, and a restore needs a backup's name"
    accept = when("if they were deleted on purpose", run("backup", accept=True))
    return Finding(
        "fewer-keys", description, steps("to get the keys back, see `help recovery`", accept), (kept,)
    )


def _revision_fell(before: Manifest, after: Manifest) -> bool:
    if after.fell_from and not before.fell_from:  # the fall was noticed when `after` was taken
        return True
    if before.cluster_id != after.cluster_id or not (before.key_count and after.key_count):
        return False
    return after.key_count.revision < before.key_count.revision
