"""Run a *drill*: test-restore a snapshot, and compare the result with the member it came from, or with its manifest.

`etcdutl snapshot status` would not show that a member starts from the file.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import cached_property, partial
from pathlib import Path

from ...desired.inventory.abilities import allows, has_programs
from ...desired.inventory.model import Version
from ...desired.layout import Layout
from ...engine.session.cache import cache_dir, spool_dir
from ...engine.session.progress import LAPTOP
from ...engine.session.session import Session
from ...errors import Failed, Refused, Unreachable
from ...observed.state import ClusterState, HostState
from ...values.quantities import pluralize
from ..compare.stall import prepare_hash
from . import trial_member
from .locations.store import Sent
from .programs import unpack_local_programs
from .stored.manifest import Content, Drill
from .trial_member import DrillResult, NoRoom


@dataclass(frozen=True)
class DrillSite:
    """Where a test restore can run: on this computer, or at low priority on a node."""

    session: Session
    state: ClusterState
    version: Version
    """The etcd version to restore with."""

    @property
    def place(self) -> str:
        """Where the test is tried first."""
        return next(iter(self._places), LAPTOP)

    @property
    def has_version(self) -> bool:
        """Whether some place has this version."""
        return bool(self._places)

    def restore(self, snapshot: Path, sent: Sent, compact: int = 0) -> DrillResult:
        """Restore a snapshot in the first place that has the binaries and enough free space."""
        problems: list[NoRoom] = []
        for name, restore in self._places.items():
            if problems:
                self.session.ui.tell(f"{problems[-1].message}; the test restore moves to {name}")
            try:
                return restore(snapshot, sent, compact)
            except NoRoom as problem:
                problems.append(problem)
        if problems:
            raise NoRoom("; ".join(problem.message for problem in problems), problems[0].hint)
        fix = "set `release.archive` to a release archive of that version, or `deploy` it"
        if not allows(self.session.cluster, "deploy"):
            fix = (
                "run `backup.verify` on a computer that this release has a build for, such as Linux on amd64"
            )
        raise Refused(
            f"the test restore of {snapshot.name} needs etcd {self.version}, which is not on this computer or on any "
            "reachable node",
            f"{fix}; as a last resort, `backup --no-drill` takes a backup without the test",
        )

    @cached_property
    def _places(self) -> dict[str, Callable[[Path, Sent, int], DrillResult]]:
        """A function that restores a snapshot, for each place that has this version: this computer, then the nodes."""
        cluster = self.session.cluster
        # Download only for an attached cluster: no deploy has put its release into the cache or on the hosts.
        download = None if has_programs(cluster) else self.session.ui.tell  # None: use only the cache
        programs = unpack_local_programs(cluster.release, self.version, cache_dir(), download)
        here = {LAPTOP: partial(self._restore_here, programs)} if programs else {}
        return {**here, **{name: partial(self._restore_on_node, name) for name in self._nodes()}}

    def _restore_here(self, programs: Path, snapshot: Path, sent: Sent, compact: int) -> DrillResult:
        return trial_member.drill_locally(programs, snapshot, spool_dir(), compact)

    def _restore_on_node(self, name: str, snapshot: Path, sent: Sent, compact: int) -> DrillResult:
        host = self.session.fleet.hosts[name]
        programs = Layout.release(self.version)
        return trial_member.drill_on_node(host, programs, snapshot, compact, sent=sent)

    def _nodes(self) -> list[str]:
        """List the nodes that have this version, the leader last."""
        with_version = [
            name
            for name, host in self.state.hosts.items()
            if host.installed and str(self.version) in host.releases
        ]
        return sorted(with_version, key=lambda name: (name == self.state.leader, name))


def drill_and_compare(
    site: DrillSite, source: HostState, snapshot: Path, sent: Sent
) -> tuple[DrillResult, Drill]:
    """Restore a new snapshot and compare it with its member: the revision, the key count, HashKV at that revision.

    If the cluster compacts its history meanwhile, its hash changes. Then the snapshot is restored again and compacted
    the same way. The result of the first restore is returned, because any later restore will find that content.
    """
    restored = site.restore(snapshot, sent)
    in_snapshot = restored.content
    in_member, why = ask_for_content(site, source, in_snapshot)
    if in_member and in_member.compacted > in_snapshot.compacted:
        in_snapshot = site.restore(snapshot, sent, in_member.compacted).content
        in_member, why = ask_for_content(site, source, in_snapshot)
    if in_member and in_member.compacted > in_snapshot.compacted:  # compacted again: give up on the hash
        in_member = replace(in_member, hash=in_snapshot.hash, compacted=in_snapshot.compacted)
        why = f"HashKV was not compared: {source.node} compacts its history faster than the test restore runs"
    matches = in_member is None or in_member == in_snapshot
    if in_member and not matches:
        why = (
            f"{source.node} has {describe(in_member)}, but the restored snapshot has {describe(in_snapshot)}"
        )
    revision_before = source.endpoint.revision if source.endpoint else 0
    if in_snapshot.revision < revision_before:
        matches = False
        why = (
            f"{source.node} was at revision {revision_before} before the backup, but the restored snapshot is at "
            f"{in_snapshot.revision}"
        )
    finished = datetime.now(UTC).replace(microsecond=0)
    return restored, Drill(finished, restored.where, ok=matches, seconds=restored.seconds, said=why)


def ask_for_content(site: DrillSite, source: HostState, in_snapshot: Content) -> tuple[Content | None, str]:
    """Ask the member what it holds at the snapshot's revision. If it does not answer, return None and the reason.

    The member may be failing, and this may be its last snapshot. So a missing answer does not fail the drill.
    """
    if source.installed is None or source.endpoint is None or not source.health.serves_reads:
        return None, ""  # no quorum, which the manifest already records
    host = site.session.fleet.hosts[source.node]
    # At exactly the compacted revision, etcd returns an older hash, so skip it. The backup has compared the members anyway.
    is_after_compaction = in_snapshot.revision > in_snapshot.compacted
    obstacle = prepare_hash(host, site.state) if is_after_compaction else ""
    hashed = is_after_compaction and not obstacle
    try:
        in_member = trial_member.read_content_at(
            host, source.installed.client, in_snapshot.revision, hashed=hashed
        )
    except trial_member.Compacted:
        why = f"it has already compacted revision {in_snapshot.revision}"
        return None, f"the backup was not compared with {source.node}: {why}"
    except (Failed, Unreachable) as problem:
        return None, f"the backup was not compared with {source.node}: {problem.message}"
    if hashed:
        return in_member, ""
    note = f"HashKV was not compared with {source.node}: {obstacle}" if obstacle else ""
    return replace(in_member, hash=in_snapshot.hash, compacted=in_snapshot.compacted), note  # count as equal


def describe(content: Content) -> str:
    hashed = f", HashKV {content.hash:08x}" if content.hash else ""
    return f"{pluralize(content.keys, 'key')} at revision {content.revision}{hashed}"
