"""Find the member that a replacement removes, also after an interrupted run, and predict the state without it.

Each run first leaves a *note* (`PendingChange`) on the new node, with the name and id of the member that it removes.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...engine.rollout import pending_change
from ...engine.rollout.pending_change import PendingChange, Task
from ...engine.session.session import Session
from ...errors import UsageError
from ...observed.member.matching import member_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, Data
from ...pki.reading import was_node
from ...plan.quorum_view import quorum_view
from .leave import Leaver
from .target import Target, find, is_unknown


@dataclass(frozen=True)
class Replacement:
    """The member that is removed, and the node that gets the new one."""

    old: Leaver
    """The member that leaves. After its removal, `old.target.member` is None."""
    new: NodeSpec
    resumed: bool
    """Whether an interrupted run began this replacement. If the new node has a member by now, that run has added it."""
    data_unconfirmed: bool = False
    """Whether the old member serves data that the majority does not confirm."""

    @property
    def member_to_remove(self) -> Member | None:
        return self.old.target.member

    @property
    def name(self) -> str:
        """The old node, or the old member if it has no node."""
        return (self.old.target.node or self.old.target).name

    @property
    def same_host(self) -> bool:
        return self.old.target.node is not None and self.old.target.node.name == self.new.name


def find_old(session: Session, state: ClusterState, old: str, new: str) -> Target:
    """Find the old member. An earlier run may have taken it out of the member list and the inventory."""
    gone = is_unknown(session.cluster, state, old)
    if gone and _find_note(state, old, new):
        return Target(old, node=None, member=None)
    if gone and was_node(session.certs.store().root, old):  # our store shows that it once was a node
        _refuse_unless_done(session.cluster, state, old, new)
        return Target(old, node=None, member=None)
    return find(session.cluster, state, old)


def _refuse_unless_done(cluster: ClusterSpec, state: ClusterState, old: str, new: str) -> None:
    """Refuse the name of a former node, unless its replacement by `new` is complete.

    The operator may have meant another member, which would then stay in the cluster.
    """
    message = f"{old} is no longer a node or a member"
    if any(new in note.names for note in pending_change.read(state)):
        raise UsageError.unchanged(
            message, f"another change of {new} has not finished: find that task with `audit` and run it again"
        )
    if not is_started_voter(cluster, state, cluster.node(new)):
        raise UsageError.unchanged(
            message,
            f"`members` lists the members that can be replaced; to only add {new}, run `add-node --name {new}`",
        )


def _find_note(state: ClusterState, old: str, new: str) -> PendingChange | None:
    notes = (note for note in pending_change.read(state) if note.task is Task.REPLACE and note.host == new)
    return next((note for note in notes if old in (note.name, f"{note.member_id:x}")), None)


def identify(
    is_joining: Callable[[ClusterState, NodeSpec, Member], bool],
    state: ClusterState,
    old: Leaver,
    new: NodeSpec,
) -> Replacement:
    """Work out how far the replacement has come.

    On the same host, the listed member may be the old one, or the new one that an interrupted run has added.
    """
    change = Replacement(old, new, resumed=False)
    member = old.target.member
    note = _find_note(state, change.name, new.name)
    if member is None or not change.same_host:
        is_noted = note is not None and (member is None or member.id == note.member_id)
        return replace(change, resumed=is_noted)
    added_since_note = note is not None and member.id != note.member_id
    if is_joining(state, new, member) or (added_since_note and _runs_soundly_with_data(state, new)):
        already_removed = replace(old, target=replace(old.target, member=None))
        return Replacement(already_removed, new, resumed=note is not None)
    return change


def _runs_soundly_with_data(state: ClusterState, node: NodeSpec) -> bool:
    host = state.hosts.get(node.name)
    member = quorum_view(state).find(node.name)
    return bool(host and host.data is Data.MEMBER and member and member.sound)


def is_started_voter(cluster: ClusterSpec, state: ClusterState, node: NodeSpec) -> bool:
    member = member_of(cluster, state, node)
    return member is not None and member.started and not member.learner


def once_removed(change: Replacement, state: ClusterState) -> ClusterState:
    """Predict the observation once the old member is removed from the cluster."""
    remaining = change.old.remaining_members(state.members)
    hosts = {
        name: replace(host, members=remaining) if host.members else host for name, host in state.hosts.items()
    }
    return replace(state, hosts=hosts)
