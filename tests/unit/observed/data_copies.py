"""Copies of a cluster's data, for tests of their ranking."""

from datetime import UTC, datetime, timedelta

from etcdctl_remote.observed.data.copies import CopyKind, DataCopy

OLD_ID = 0xA
NEW_ID = 0xB
MIDNIGHT = datetime(2026, 1, 1, tzinfo=UTC)


def member(name, revision, term=2, **fields):
    """Return a member's data whose whole log is committed."""
    index = revision + 10
    return _copy(name, CopyKind.MEMBER, revision, position=(term, index), committed=index, **fields)


def backup(name, revision, **fields):
    return _copy(name, CopyKind.BACKUP, revision, **fields)


def timer_backup(name, revision, **fields):
    return _copy(name, CopyKind.TIMER, revision, **fields)


def _copy(name, kind, revision, hour=0, cluster_id=OLD_ID, **fields):
    """Return a sound copy that was last written `hour` hours after `MIDNIGHT`."""
    written = MIDNIGHT + timedelta(hours=hour)
    return DataCopy(
        name,
        kind,
        "sound",
        cluster_id,
        revision=revision,
        proven_revision=revision,
        written=written,
        **fields,
    )
