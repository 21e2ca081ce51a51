"""Move members to new addresses, whether the old ones still exist or not. This module chooses the way.

- `readdress_to_address` moves a member to an address that is not in the inventory yet.
- `readdress_rolling` moves members one at a time, while there is a quorum.
- `readdress_rebuild` is for a cluster whose old addresses are gone, so that there is no quorum to change the member list.
  A majority of the logs has all that was acknowledged, so the cluster is rebuilt as in a recovery.

The inventory may name another cluster's hosts. So a host is identified by its files, never by its address.
"""

from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...engine.rollout import apply, membership
from ...engine.rollout.checks.safety import refuse_unreachable, refuse_wiped
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.restore_state import unfinished_note
from ...engine.session.cache import work_folder
from ...engine.session.consent import Consent
from ...engine.session.session import Session, require_addresses
from ...errors import Refused
from ...observed.diagnosis.data_loss import majority_readdressed, readdressed_nodes
from ...observed.diagnosis.new_address import lost_address
from ...observed.member.matching import member_of
from ...observed.member.ports import outdated_binds
from ...observed.state import ClusterState, Data
from ...plan.step import Note, Plan
from ..deploy.deploy import deploy
from .readdress_rebuild import READDRESS_TASK, readdress_rebuild
from .readdress_rolling import lacks_address, misplaced_members, move_one_by_one, prepare_move
from .readdress_to_address import readdress_to_address


def readdress(session: Session, consent: Consent, name: str, address: str) -> Plan:
    """Move the named member to `address`. Without an address, move it, or all members, as the inventory says."""
    if address and session.cluster.node(name).advertised != address:
        return readdress_to_address(session, consent, name, address)
    with work_folder() as folder:
        return follow_inventory(session, consent, folder, name)


def follow_inventory(session: Session, consent: Consent, folder: Path, name: str) -> Plan:
    """Move the named member, or all members, to their addresses in the inventory."""
    cluster = require_addresses(session.cluster)
    desired = DesiredState(cluster, session.certs.prepare())
    state = apply.observe(session, desired)
    rebuild_note = unfinished_note(cluster, state)
    rebuild_unfinished = (  # an earlier `readdress` was interrupted while it replaced the members' data
        rebuild_note is not None and rebuild_note.switching and rebuild_note.task == READDRESS_TASK
    )
    session = session.among(_members(cluster, state))
    if rebuild_unfinished or (majority_readdressed(cluster, state) and not name):
        return readdress_rebuild(session, consent, folder)
    is_stuck_on_old_binds = not state.has_quorum and outdated_binds(cluster, state)
    if is_stuck_on_old_binds and not (name or readdressed_nodes(cluster, state)):
        return deploy(
            session, consent, revokes=False
        )  # peer URLs are DNS names, so only the units must change
    membership.refuse_unchangeable_list(cluster, state)
    refuse_unreachable(state)
    refuse_wiped(desired, state)
    misplaced = misplaced_members(session.cluster, state)
    moving = frozenset(misplaced & {name} if name else misplaced)
    if not moving and readdressed_nodes(cluster, state):
        return deploy(
            session, consent, revokes=False
        )  # an interrupted rebuild has moved the member, but not its unit
    if not moving:
        _refuse_outdated(session, state, name)
        who = name or "every member"
        return Plan(
            f"move {who}", notes=(Note.fact(f"{who} already has the address given in {cluster.source.name}"),)
        )
    return move_one_by_one(session, consent, prepare_move(session, state, moving))


def _refuse_outdated(session: Session, state: ClusterState, name: str) -> None:
    """Refuse if a member cannot serve because its host has lost the address that the inventory still gives it."""
    unhealthy = [
        node
        for node in session.cluster.nodes
        if not name or name == node.name
        if lost_address(state.hosts[node.name]) or not state.hosts[node.name].health.ok
    ]
    lost = {
        node.name: node.bind_address
        for node in unhealthy
        if lacks_address(session, node.name, node.bind_address)
    }
    if lost:
        raise Refused.unchanged(
            f"{session.cluster.source.name} has an old address for {', '.join(lost)}",
            "write the host's new address into the node's `address`, then run `readdress`",
            {host: f"does not have the address {address}" for host, address in lost.items()},
        )


def _members(cluster: ClusterSpec, state: ClusterState) -> set[str]:
    """Name the nodes that are members. Other nodes can join afterwards."""
    if state.has_quorum:
        return {node.name for node in cluster.nodes if member_of(cluster, state, node)}
    initial_cluster = (entry for config in state.installed.values() for entry in config.initial_cluster)
    listed_names = {entry.partition("=")[0] for entry in initial_cluster}
    return listed_names | {name for name, host in state.hosts.items() if host.data is Data.MEMBER}
