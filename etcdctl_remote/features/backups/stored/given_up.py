"""Find the backups that may be the only copy of writes which the cluster has given up. Pure.

No later backup has those writes, so none can take their place. They stay until the operator deletes them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from .manifest import Manifest
from .marks import BackupMark, Marks, marked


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
