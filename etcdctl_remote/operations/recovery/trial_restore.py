"""Restore a backup once before a cluster is made of it, and hold it against its manifest."""

from __future__ import annotations

from dataclasses import replace

from ...backups.drill import NoRoom, Restored
from ...errors import Refused
from ...observed.state import ClusterState
from ..backups.drill import Range, told
from ..backups.fetch import Source
from ..progress import Doing
from ..rollout.desired_state import Wish
from ..session import Session

UNTRIED = (
    "{} was not restored once: there is no etcd on this computer, or no room for it; where members run, that is done on a "
    "node before anything is changed"
)


def tried(
    session: Session, now: ClusterState, want: Wish, source: Source, *, dry_run: bool
) -> Restored | None:
    """Restore it once; Refused if its manifest lies.

    None where no etcd is at hand, or no room, and no member runs that could be hurt; nor does a dry run do it on a node.
    """
    version, known = want.cluster.version, source.manifest
    size = source.path.stat().st_size
    with Doing(session, 1).stage("restore it once, before anything is changed", size=size) as sent:
        try:
            found = Range(session, now, version, want.generation).restore(source.path, sent)
        except (NoRoom, Refused):
            if not dry_run and any(host.unit.running for host in now.hosts.values()):
                raise
            return None
    wanted = known.content if known else None
    if wanted and known and known.version != str(version):  # another release may hash otherwise
        wanted = replace(wanted, hash=found.content.hash)
    if wanted and wanted != found.content:
        raise Refused(
            f"{source.name} is not what its manifest says: {told(found.content)}, and it should be {told(wanted)}; "
            "nothing was changed",
            "`backup.list` names others",
        )
    return found
