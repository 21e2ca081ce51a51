"""Read what a snapshot remembers of the deletions of some keys.

The cluster's own history is read from a snapshot too. Reads at old revisions would miss keys that lived between two of
them, and a watch does not say when it has caught up.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import cast

from ...engine.session.progress import StageReporter
from ...etcd.api.grpc import Grpc
from ...etcd.files.revisions import Revisions
from ...observed.host.unit_state import Connect
from ...observed.state import ClusterState
from ..backups.source import choose_member, save_from_member
from .deletions import AreApart, Deletion, find_deletions
from .key_source import KeyReader, Wanted, parts_of


@dataclass(frozen=True)
class KeyHistory:
    deletions: Mapping[Wanted, Sequence[Deletion]]
    """For each prefix, key or namespace, the oldest first."""
    start: int
    """The oldest revision that is not compacted."""
    end: int
    """The last revision."""

    def undoable(self, part: Wanted) -> list[Deletion]:
        return [deletion for deletion in self.deletions[part] if deletion.before >= self.start]

    def quiet_since(self, part: Wanted) -> int:
        """Return the revision after which none of these keys was deleted."""
        return max((self.start, *(deletion.last for deletion in self.deletions[part])))

    def last_intact(self, part: Wanted) -> int:
        """Return the highest revision that may be from before a deletion which began before the history."""
        # A deletion that also ends before the history is only a mark that a finalizer holds, perhaps for months.
        going_on = [deletion.before for deletion in self.deletions[part][-1:] if deletion.last > self.start]
        return min(going_on, default=self.end)


def read_history(snapshot: Path, wanted: Wanted, are_apart: AreApart) -> KeyHistory:
    revisions = Revisions(snapshot)
    writes = (write for write in revisions if write.key in wanted)
    deletions = find_deletions(writes, parts_of(wanted), are_apart)
    return KeyHistory(deletions, max(revisions.compacted, 1), revisions.current)


def fetch_history(
    member: KeyReader, state: ClusterState, folder: Path, wanted: Wanted, are_apart: AreApart
) -> KeyHistory:
    """Read the history that the cluster has now."""
    path = folder / "history.db"
    reporter = StageReporter(member.session, total=2)
    source = replace(member, node=choose_member(state))
    save_from_member(reporter, state, source.node, path, _client_in_dry_run(source))
    with reporter.stage("look for deletions"):
        history = read_history(path, wanted, are_apart)
    path.unlink()
    return history


def _client_in_dry_run(member: KeyReader) -> Connect | None:
    """etcdctl compresses a snapshot, but needs a temporary directory on the host. So a dry run uses etcd's API."""
    if member.session.ui.skipped_checks is None:  # only a dry run collects them
        return None
    return lambda host, seconds: cast(Grpc, member.connect())
