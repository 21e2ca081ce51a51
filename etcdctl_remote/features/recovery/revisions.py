"""Build etcd's restore command. It raises the revision above all that a client can have seen, so watchers list again."""

from collections.abc import Iterator
from datetime import datetime

from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import Layout
from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...plan.step import Note
from ...plan.steps.restore import RAISE

MIN_REVISION_GAP = 10_000_000
"""The minimum gap above the old revisions. It covers writes during the confirmation, and after it."""
REVISIONS_PER_SECOND = 1_000_000
"""More revisions a second than any cluster writes. The first revision is at least this times the Unix time.

So it is above the revisions of the last restore, even if that was undone or no member is left to ask. It stays below
2^53 until the year 2255.
"""

_BUMP = "--bump-revision="
RESTART = "restart every client that watches keys (kube-apiservers, controllers), or it will miss changes"


def restore_command(version: Version, releases: str = Layout.RELEASES) -> tuple[str, ...]:
    """Return the restore command that keeps the revisions."""
    tool = f"{Layout.release(version, releases)}/{'etcdctl' if version.minor_version == '3.4' else 'etcdutl'}"
    return tool, "snapshot", "restore"


def restore_command_with_bump(
    cluster: ClusterSpec, state: ClusterState, revision: int | None, at: datetime
) -> tuple[str, ...]:
    """Return the restore command that raises revisions above all that a client can have seen, if the version can.

    `revision` is the snapshot's last revision. If it is None, each host reads it from the snapshot before it restores.
    """
    words = restore_command(cluster.version, cluster.releases_dir)
    if not can_raise(cluster.version):
        return words
    plausible = [reported for reported in _revisions(state).values() if reported <= _highest_plausible(at)]
    highest = max(plausible, default=0)
    min_first_revision = max(highest + MIN_REVISION_GAP, lowest_first_revision(at))
    if revision is None:  # with `RAISE`, each host works out the bump itself
        return (*words, f"{RAISE}{MIN_REVISION_GAP}:{min_first_revision}", "--mark-compacted")
    return (*words, f"{_BUMP}{max(MIN_REVISION_GAP, min_first_revision - revision)}", "--mark-compacted")


def lowest_first_revision(at: datetime) -> int:
    """Return the revision at which a restore of this time starts, unless the old revisions were about as high."""
    return int(at.timestamp()) * REVISIONS_PER_SECOND


def member_flags(name: str, peer_urls: str, initial_cluster: str, token: str) -> tuple[str, ...]:
    """Return the flags of the restore command that make the data one member of a new cluster."""
    return (
        f"--name={name}",
        f"--initial-cluster={initial_cluster}",
        f"--initial-cluster-token={token}",
        f"--initial-advertise-peer-urls={peer_urls}",
    )


def restart_notes(cluster: ClusterSpec) -> Iterator[Note]:
    """Say which clients to restart if this etcd version cannot raise revisions."""
    if not can_raise(cluster.version):
        yield Note.loss(f"etcd {cluster.version} cannot raise revisions: {RESTART}")


def tell_restarts(session: Session) -> None:
    """Repeat `restart_notes` at the end of a run."""
    for note in restart_notes(session.cluster):
        session.ui.tell(note.text)


def implausible_notes(state: ClusterState, at: datetime) -> Iterator[str]:
    """Name the members that report an impossibly high revision.

    The restore ignores such a revision, because etcd stops for good when its revision nears the largest 64-bit number.
    """
    for name, revision in sorted(_revisions(state).items()):
        if revision > _highest_plausible(at):
            yield (
                f"{name} reports revision {revision}, which is impossibly high: the new revisions will be lower. If clients "
                "have seen that revision, restart every client that watches keys"
            )


def _revisions(state: ClusterState) -> dict[str, int]:
    return {name: endpoint.revision for name, endpoint in state.endpoints.items()}


def _highest_plausible(at: datetime) -> int:
    return 2 * lowest_first_revision(at)


def first_revision(revision: int, command: tuple[str, ...]) -> int:
    """Return a snapshot's `revision` once `command` has raised it. One without writes reports 1, but is raised from 0."""
    bump = next((int(word.removeprefix(_BUMP)) for word in command if word.startswith(_BUMP)), 0)
    if revision == 1 and bump > 0:
        return bump
    return revision + bump


def can_raise(version: Version) -> bool:
    """Whether a release can raise revisions: 3.4.27, 3.5.10, and all of 3.6 and later."""
    first_patch = {"3.4": 27, "3.5": 10}.get(version.minor_version, 0)
    return version.patch >= first_patch
