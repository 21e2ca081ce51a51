"""After a rebuild: check that all members hold the same data, and that it is the backup's."""

from dataclasses import replace
from pathlib import Path

from ...engine.session.session import ConfirmedSession
from ...errors import Failed
from ...observed.state import ClusterState
from ..auth import node_users
from ..backups.drill import describe
from ..backups.stored.manifest import Content
from ..backups.trial_member import Compacted, read_content_at
from ..compare.stall import prepare_hashes
from ..patroni import old_keys
from .revisions import first_revision


def edited_content(content: Content | None, snapshot: Path, edited: Path) -> Content | None:
    """Return what the `edited` copy of a snapshot holds, given the `content` of the original; None if unknown."""
    if content is None or edited.samefile(snapshot):
        return content
    edited_keys = old_keys.read_from_file(edited)
    if not edited_keys.revision:
        return None
    return replace(content, revision=edited_keys.revision, keys=edited_keys.key_count)


def verify_members(
    session: ConfirmedSession, state: ClusterState, backup: Content | None, command: tuple[str, ...]
) -> None:
    """Compare the members with each other, and with the `backup` that `command` restored if its content is known."""
    state = node_users.create_after_rebuild(session, state)  # the restored data may lack their etcd users
    clients = {name: config.client for name, config in state.installed.items() if name in state.endpoints}
    if not clients:
        session.ui.tell("the members' data was not compared: etcd auth denies access to it")
        return
    lowest_revision = min(endpoint.revision for endpoint in state.endpoints.values())
    revision = first_revision(backup.revision, command) if backup else lowest_revision
    obstacles = prepare_hashes(session.fleet, state, clients)
    why_no_hash = next(iter(obstacles.values()), "")
    if why_no_hash:
        session.ui.tell(
            f"the members are compared only by their number of keys, because on one of them {why_no_hash}"
        )
    may_hash = not why_no_hash
    try:  # one at a time: a member accepts no writes while it hashes
        contents = {
            name: read_content_at(session.fleet.hosts[name], clients[name], revision, hashed=may_hash)
            for name in clients
        }
    except Compacted:
        session.ui.tell(f"the members' data was not compared: revision {revision} is already compacted")
        return
    content, *other_contents = set(contents.values())  # one element if all members agree
    if other_contents or (backup and content.keys != backup.keys):
        expected = f"the {describe(backup)} of the backup" if backup else "the same data"
        raise Failed(
            f"the members are running, but do not hold {expected}",
            "`compare` shows how they differ. Or restore another backup from `backup.list`",
            {name: describe(member_content) for name, member_content in contents.items()},
        )
    result = f"every member holds {describe(content)}"
    if "--mark-compacted" in command:
        result += "; revisions were raised, so clients that watch keys will notice"
    session.ui.tell(result)
