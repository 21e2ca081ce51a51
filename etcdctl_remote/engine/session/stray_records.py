"""Remember in the journal where members were seen with their data, if that was not where the inventory says.

Once an edit of `--data-dir` is undone, nothing on the host names the directory that has the newest writes. A task that
only reads writes nothing on a host, so the journal is the one place for this record.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.value_checks import check_remote_path
from ...plan.journal_entries import StrayData, entries_of

if TYPE_CHECKING:
    from ...observed.state import ClusterState


def read_strays(cluster: ClusterSpec) -> list[StrayData]:
    """Return all records, the oldest first. The directories may be gone by now."""
    records = []
    for entry in entries_of(cluster.source, "stray-data"):
        with suppress(ValueError):
            data = check_remote_path(entry["data"])
            wal = entry["wal"] and check_remote_path(entry["wal"])
            records.append(StrayData(entry["host"], int(entry["cluster_id"], 16), data, wal))
    return records


def unrecorded_strays(cluster: ClusterSpec, state: ClusterState) -> Iterator[StrayData]:
    """Yield what an observation adds to the records. The journal is read only if a member has stray data."""
    for name, host in state.hosts.items():
        if host.stray and host.marker:
            record = StrayData(name, host.marker.cluster_id, host.stray.data, host.stray.wal)
            if record not in read_strays(cluster):
                yield record
