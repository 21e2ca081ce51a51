"""After a rebuild: check that all members hold the same data, and that it is the backup's."""

from __future__ import annotations

from ...backups.drill import Compacted, content_at
from ...backups.manifest import Content
from ...errors import Failed
from ...observed.state import ClusterState
from ..auth import node_users
from ..backups.drill import describe
from ..compare.hashes import may_hash
from ..session import Session
from .revisions import first_revision


def verify_members(
    session: Session, now: ClusterState, backup: Content | None, command: tuple[str, ...]
) -> None:
    """Compare the members with each other, and with the `backup` that `command` restored if its content is known."""
    now = node_users.after_rebuild(session, now)
    endpoints = {name: host.endpoint for name, host in now.hosts.items() if host.endpoint}
    argv = {name: host.installed.argv for name, host in now.hosts.items() if host.installed and host.endpoint}
    if not argv:
        session.ui.tell("the members' data was not compared: etcd auth denies access to it")
        return
    reached = min(endpoint.revision for endpoint in endpoints.values())
    revision = first_revision(backup.revision, command) if backup else reached
    small = may_hash(now)
    try:  # one at a time: a member accepts no writes while it hashes
        found = {
            name: content_at(session.fleet.hosts[name], argv[name], revision, hashed=small) for name in argv
        }
    except Compacted:
        session.ui.tell(f"the members' data was not compared: revision {revision} is already compacted")
        return
    content, *others = set(found.values())
    if others or (backup and content.keys != backup.keys):
        raise Failed(
            "the members are running, but do not hold "
            f"{f'the {describe(backup)} of the backup' if backup else 'the same data'}",
            "run the task again, or choose another backup from `backup.list`",
            {name: describe(each) for name, each in found.items()},
        )
    why = (
        "; revisions were raised, so clients that watch keys will notice"
        if "--mark-compacted" in command
        else ""
    )
    session.ui.tell(f"every member holds {describe(content)}{why}")
