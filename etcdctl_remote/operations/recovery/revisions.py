"""Where the revisions of a restored cluster begin: above all that a client can have seen, so that watchers list anew."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from ...desired.host.hostspec import release_dir
from ...desired.inventory.model import ClusterSpec, Version
from ...observed.state import ClusterState
from ...plan.steps.restore import RAISE
from ..session import Session

JUMP = 10_000_000
"""Revisions that the new history begins above the old one at least: what is written while the question stands, and after."""
PACE = 1_000_000
"""Revisions for each second since 1970 at which it begins at least: more than any cluster writes. So it begins above that of
the last restore, too, where that was undone, or no member is left to tell how far it went. Below 2^53 until 2255."""

_BUMP = "--bump-revision="
RESTART = "restart everything that watches (kube-apiservers, controllers), or it misses changes"


def restore_command(version: Version) -> tuple[str, ...]:
    """Spell the command that restores, and keeps the revisions."""
    tool = f"{release_dir(version)}/{'etcdctl' if version.line == '3.4' else 'etcdutl'}"
    return tool, "snapshot", "restore"


def restore_command_with_bump(
    cluster: ClusterSpec, now: ClusterState, revision: int | None, at: datetime
) -> tuple[str, ...]:
    """Spell the command that restores, with revisions above all that anybody can have seen, where the release can.

    `revision` is that of the snapshot; None if nobody has opened it yet: then each host looks before it restores it.
    """
    version, words = cluster.version, restore_command(cluster.version)
    if not can_raise(version):
        return words
    highest = max((told for told in _told(now).values() if told <= _furthest(at)), default=0)
    above = max(highest + JUMP, int(at.timestamp()) * PACE)
    by = f"{RAISE}{JUMP}:{above}" if revision is None else f"{_BUMP}{max(JUMP, above - revision)}"
    return (*words, by, "--mark-compacted")


def restart_notes(cluster: ClusterSpec) -> Iterator[str]:
    """Say which clients to restart if the release cannot raise revisions."""
    if not can_raise(cluster.version):
        yield (f"etcd {cluster.version} cannot raise revisions: {RESTART}")


def tell_restarts(session: Session) -> None:
    """Repeat `restart_notes` at the end of a run."""
    for line in restart_notes(session.cluster):
        session.ui.tell(line)


def implausible_notes(now: ClusterState, at: datetime) -> Iterator[str]:
    """Name members that claim revisions which none can have: near the largest number etcd would stop for good."""
    for name, told in sorted(_told(now).items()):
        if told > _furthest(at):
            yield (
                f"{name} claims revision {told}, which no cluster reaches: revisions do not go on above that. If clients "
                "have seen it, restart everything that watches"
            )


def _told(now: ClusterState) -> dict[str, int]:
    return {name: host.endpoint.revision for name, host in now.hosts.items() if host.endpoint}


def _furthest(at: datetime) -> int:
    """Return what no member can have reached: twice where a restore would begin by the clock alone."""
    return 2 * int(at.timestamp()) * PACE


def first_revision(revision: int, command: tuple[str, ...]) -> int:
    """Return where `command` has a snapshot's cluster begin. One that was never written to says 1, and is raised from 0."""
    jump = next((int(word.removeprefix(_BUMP)) for word in command if word.startswith(_BUMP)), 0)
    return revision + jump - (revision == 1 and jump > 0)


def can_raise(version: Version) -> bool:
    """Whether a release can raise revisions: 3.4.27, 3.5.10, and all of 3.6 and later."""
    first = {"3.4": 27, "3.5": 10}.get(version.line, 0)
    return version.patch >= first
