"""Restore a snapshot once, and hold what it turns out to be against the member it came from, or its manifest."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups import drill
from ...backups.drill import NoRoom, Restored
from ...backups.manifest import Content, Drill
from ...backups.programs import local
from ...backups.store import Sent
from ...desired.host.hostspec import release_dir
from ...desired.inventory.model import Version
from ...errors import Failed, Refused, Unreachable
from ...observed.state import ClusterState, HostState
from ...pki.generation import Generation
from ...quantities import size
from ..rollout.data_checks import LARGEST
from ..session import Session, cache_dir, spool_dir


@dataclass(frozen=True)
class DrillSite:
    """Where a snapshot can be restored for a moment: on this computer, or gently on a node."""

    session: Session
    now: ClusterState
    version: Version
    """Of the programs to do it with."""
    certificates: Generation | None = None
    """Used on this computer; those that it holds, unless others are given."""

    def restore(self, snapshot: Path, sent: Sent, compact: int = 0) -> Restored:
        """Restore it in the first place that has the programs, and the room."""
        problems: list[NoRoom] = []
        for place in self._places(snapshot, sent):
            try:
                return place(compact)
            except NoRoom as problem:
                problems.append(problem)
        if problems:
            raise NoRoom("; ".join(problem.message for problem in problems), problems[0].hint)
        raise Refused(
            f"there is no etcd {self.version} to restore {snapshot.name} with: not on this computer, and on no node "
            "that can be reached",
            "`release.archive` names an archive of it, or `deploy` it; as a last resort `--no-drill`",
        )

    def _places(self, snapshot: Path, sent: Sent) -> Iterator[Callable[[int], Restored]]:
        held = self.certificates or self.session.held()
        programs = local(self.session.cluster.release, self.version, cache_dir())
        if programs and held and held.credentials:
            node = next(iter(held.credentials))[0]
            yield lambda compact: drill.drill_locally(
                programs, held.node_files(node), snapshot, spool_dir(), compact
            )
        for name in self._nodes():
            told, host = self.now.hosts[name].told, self.session.fleet.hosts[name]
            if told:
                pki = f"{told.config}/pki/current"
                there = release_dir(self.version)
                yield lambda compact: drill.drill_on_node(host, there, pki, snapshot, compact, sent)  # noqa: B023 (called at once)

    def _nodes(self) -> list[str]:
        """List the nodes that have the release, the leader's last."""
        able = [name for name, host in self.now.hosts.items() if str(self.version) in host.releases]
        return sorted(able, key=lambda name: (name == self.now.leader, name))


def compared(at: DrillSite, source: HostState, snapshot: Path, sent: Sent) -> tuple[Restored, Drill]:
    """Restore what was just taken, and compare: the revision, how many keys there are, HashKV at that revision.

    A cluster that compacts its history in between has another hash: then it is restored once more, and
    compacted likewise. What is returned is the first, as any later restore will find it.
    """
    restored = at.restore(snapshot, sent)
    mine, whole = restored.content, snapshot.stat().st_size
    theirs, why = asked(at.session, source, mine, whole)
    if theirs and theirs.compacted > mine.compacted:
        mine = at.restore(snapshot, sent, theirs.compacted).content
        theirs, why = asked(at.session, source, mine, whole)
    if theirs and theirs.compacted > mine.compacted:
        theirs = replace(theirs, hash=mine.hash, compacted=mine.compacted)
        why = f"HashKV was not compared: {source.node} compacts its history faster than that is restored"
    same = theirs is None or theirs == mine
    if theirs and not same:
        why = f"{source.node} has {describe(theirs)}; restored it is {describe(mine)}"
    before = source.endpoint.revision if source.endpoint else 0
    if mine.revision < before:
        same, why = (
            False,
            f"{source.node} was at revision {before} before it was saved; restored it is at {mine.revision}",
        )
    return restored, Drill(
        datetime.now(UTC).replace(microsecond=0), restored.where, same, restored.seconds, why
    )


def asked(session: Session, source: HostState, mine: Content, whole: int) -> tuple[Content | None, str]:
    """Ask the member what it holds at the snapshot's revision; None and why where it does not tell.

    It may be dying, and this its last snapshot: that is no reason to throw it away.
    """
    if source.told is None:
        return None, f"{source.node} does not tell how it is asked"
    small = whole <= LARGEST
    try:
        found = drill.content_at(
            session.fleet.hosts[source.node], source.told.argv, mine.revision, hashed=small
        )
    except drill.Compacted:
        return (
            None,
            f"{source.node} has compacted revision {mine.revision} meanwhile: nothing to compare with",
        )
    except (Failed, Unreachable) as problem:
        return None, f"it was not compared with what {source.node} holds: {problem.message}"
    if small:
        return found, ""
    why = f"HashKV was not compared: {source.node} would take no write while it hashes {size(whole)}"
    return replace(found, hash=mine.hash, compacted=mine.compacted), why


def describe(content: Content) -> str:
    """Write what a member holds."""
    hashed = f", HashKV {content.hash:08x}" if content.hash else ""
    return f"{content.keys} keys at revision {content.revision}{hashed}"
