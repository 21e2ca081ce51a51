"""The list of `known.py` as `status`, `overview` and `backup.list` show it. The backups come newest first."""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from ....values.quantities import age

if TYPE_CHECKING:
    from ..known import KnownBackup

NO_BACKUP_FIELDS: dict[str, object] = {"backup_age_seconds": None, "backups": []}


def age_of(backup: KnownBackup, now: datetime) -> timedelta:
    """Return a backup's age. A host's clock may be a little ahead."""
    return max(now - backup.taken_at, timedelta(0))


def describe_newest(backups: Sequence[KnownBackup], now: datetime) -> str:
    """Give the newest backup's age. If it has had no drill, also give that of the newest which has."""
    if not backups:
        return "newest backup: none is known"
    newest = backups[0]
    text = f"newest backup: {age(age_of(newest, now))} old{f', on {newest.host}' if newest.host else ''}"
    if newest.drilled:
        return text
    drilled = [f"; newest drilled: {age(age_of(backup, now))} old" for backup in backups if backup.drilled]
    return "".join((text, ", not drilled", *drilled[:1]))


def backup_fields(backups: Sequence[KnownBackup], now: datetime) -> dict[str, object]:
    if not backups:
        return NO_BACKUP_FIELDS
    return {
        "backup_age_seconds": int(age_of(backups[0], now).total_seconds()),
        "backups": [
            {
                "name": backup.name or None,
                "location": backup.location or None,
                "host": backup.host or None,
                "taken_at": backup.taken_at.isoformat(),
                "drilled": backup.drilled,
            }
            for backup in backups
        ],
    }
