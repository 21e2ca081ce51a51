"""The stages of a removal: from the member list first, then from the host, then from certificate store and inventory.

A member that is still in the member list counts for the quorum, even if its host is cleared. So every stage on the
host waits until a majority of the others has confirmed the removal.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...desired.layout import Layout
from ...engine.rollout import membership, pending_change
from ...engine.rollout.restart_member import hand_over_stages, require_runner
from ...engine.rollout.uninstall import uninstall_steps
from ...engine.session.ownership import identity_of, may_change
from ...engine.session.session import Session
from ...errors import Failed
from ...observed import rows
from ...observed.member.matching import peer_url
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, HostState
from ...pki.generation import Generation
from ...plan import conditions
from ...plan.permit import Permit, permit
from ...plan.quorum_gate import Act, Intent
from ...plan.step import Gate, Stage, StageKind, Step, Transient
from ...plan.steps.membership import RemoveMember
from ...plan.steps.node import StopEtcd
from ...values.dangers import Circumstance, Danger
from ..adoption.old_units import replace_old_unit
from .target import Target


@dataclass(frozen=True)
class Leaver:
    """A member that leaves, or a node that has only the remains of one."""

    cluster: ClusterSpec
    generation: Generation | None
    """The certificates in our store; None for a cluster that we do not manage."""
    target: Target
    at: datetime

    @property
    def stamp(self) -> str:
        """The suffix of data that is moved aside."""
        return f"{self.at:%Y%m%dT%H%M%S}"

    @property
    def is_retired(self) -> bool:
        """Whether the node has `remove: true`. Its entry then stays in the inventory."""
        return any(node.name == self.target.name for node in self.cluster.retired_nodes)

    @property
    def removal(self) -> Intent:
        return Intent(Act.REMOVE, self.target.name)

    def owns(self, host: HostState) -> bool:
        """Whether a host has our own installation of this cluster, which may be removed."""
        return self.generation is not None and may_change(self.cluster, host, self.generation.token)

    def remaining_members(self, members: Sequence[Member]) -> tuple[Member, ...]:
        leaving = self.target.member
        return tuple(member for member in members if leaving is None or member.id != leaving.id)


def removal_stages(leaver: Leaver, state: ClusterState, gate: Permit) -> Iterator[Stage]:
    """Transfer leadership and remove the member; a majority of the others confirms it."""
    target = leaver.target
    member = target.member
    node = target.node.name if target.node else ""
    if member is None:
        return
    if node in state.hosts and not member.learner:
        yield from hand_over_stages(node, state, "is removed")
    voter, _ = membership.choose_voter(state, but=[node])
    uptime_gate = None if member.learner else conditions.up_long_enough
    extra_gates = filter(None, (gate.also, uptime_gate))
    yield Stage(
        f"Remove {target.name} from the member list",
        (RemoveMember(voter, target.name, member.id, state.installed[voter].client),),
        gate=replace(gate, also=conditions.all_gates(*extra_gates)),
        until=membership.no_longer_listed(member, node),
        deadline=membership.CONFIRM_SECONDS,
    )


def uninstall_stages(leaver: Leaver, state: ClusterState) -> Iterator[Stage]:
    """Move the data aside and remove what deploy installed, if the host can be reached and is ours."""
    cluster = leaver.cluster
    node = leaver.target.node
    host = state.hosts.get(node.name) if node else None
    if host and (leaver.owns(host) or _is_half_added(cluster, host)):
        steps = uninstall_steps(cluster, host, leaver.stamp, delete_data=False)
        yield from stop_then_run(leaver, host, f"Uninstall {cluster.name} from {host.node}", steps)
    elif host and Layout.PENDING_CHANGE in host.paths and identity_of(cluster, host) is None:
        # Another etcd has been installed since an `add-node` was interrupted, so only the note is ours.
        yield Stage(f"Give up the addition of {host.node}", (pending_change.delete_step(host.node),))


def _is_half_added(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether an addition has written its note, and perhaps the keys, but not yet the unit that makes the host ours."""
    has_no_etcd = not host.unit.fragment and host.unit.idle and host.data.blank
    return Layout.PENDING_CHANGE in host.paths and has_no_etcd and identity_of(cluster, host) is None


def stop_then_run(leaver: Leaver, host: HostState, title: str, steps: Sequence[Step]) -> Iterator[Stage]:
    """Stop the host's etcd, then run these steps there. Both happen only while it is not in the member list."""
    if not host.unit.idle:
        yield stop_stage(leaver, StopEtcd(host.node, runner=require_runner(host)))
    stopped = conditions.all_gates(
        conditions.none_runs([host.node]), _unlisted_gate(leaver.target.member, host.node)
    )
    yield Stage(title, (*replace_old_unit(host), *steps), gate=stopped, kind=StageKind.UNINSTALL_REMOVED)


def stop_stage(leaver: Leaver, stop: StopEtcd) -> Stage:
    """Stop an etcd, but only while it is not in the member list."""
    gate = permit(Intent(Act.STOP, stop.host), also=_unlisted_gate(leaver.target.member, stop.host))
    return Stage(f"Stop {stop.host}", (stop,), gate=gate, kind=StageKind.STOP_REMOVED)


def _unlisted_gate(member: Member | None, node: str) -> Gate:
    """Require that neither this member, nor any id that the node's host claims, is in the member list."""

    def gate(state: ClusterState) -> str | Transient | None:
        if member and (reason := membership.no_longer_listed(member, node)(state)):
            return reason
        if not state.members:
            return "no member reports the member list"
        claimed = membership.claimed_ids(state.hosts.get(node))
        listed = any(entry.id in claimed for entry in state.members)
        return f"{node} is a member of the cluster" if listed else None

    return gate


def remove_from_inventory(session: Session, state: ClusterState, node: NodeSpec) -> None:
    """Remove a node from the certificate store, so that its certificates can be revoked, and from the inventory.

    Raise `Failed` unless a majority confirms that no member could be this node.
    """
    name = node.name
    source = session.cluster.source
    find_member = partial(listed_as, session.cluster, state, node)
    if reason := membership.why_unconfirmed(state, find_member, but=name):
        raise Failed(f"{name} stays in {source.name}: {reason}", "see `members`, then run the task again")
    if generation := session.certs.load():
        session.certs.save(session.certs.without_nodes(generation, [name], is_cleaned=name in state.hosts))
    if name not in session.cluster.leaving:
        editing.drop_node(source, name)
        session.ui.tell(f"{name} was removed from {source.name}")


def listed_as(
    cluster: ClusterSpec, state: ClusterState, node: NodeSpec, members: Sequence[Member]
) -> str | None:
    """Say which of `members` may be this node, by its name, its peer URL, or an ID on its host; None if none may be."""
    url = peer_url(cluster, node)
    claimed = membership.claimed_ids(state.hosts.get(node.name))
    for member in members:
        if member.name == node.name or url in member.peer_urls or member.id in claimed:
            return f"member {member.id:x} at {' '.join(member.peer_urls)} is still in the member list"
    return None


def alarm_notes(target: Target, state: ClusterState) -> Iterator[str]:
    """Warn that etcd keeps the alarms of a member that is removed."""
    if target.member and (alarms := rows.alarms_by_member(state).get(target.member.id)):
        yield (
            f"etcd keeps the alarm {' and '.join(alarms)} of {target.name}: the cluster accepts no writes until "
            "you run `alarms.resolve` afterwards"
        )


def member_notes(target: Target, state: ClusterState) -> Iterator[str]:
    """Say what remains after the removal: the member's alarms, and a process that cannot be stopped."""
    yield from alarm_notes(target, state)
    member_id = target.member.id if target.member else None
    if target.node is None or target.node.name not in state.unreachable:
        return
    name = target.node.name
    yield (
        f"{name} is unreachable, so its etcd and its data stay on the host. If it comes back, "
        "the other members will reject it: run `sudo systemctl disable --now etcd` there"
    )
    if any(host.endpoint and host.endpoint.leader == member_id for host in state.hosts.values()):
        yield f"{name} is the leader and cannot be asked to transfer leadership: writes will pause for an election"
    links = {node: host.wire.links or () for node, host in state.hosts.items() if host.wire}
    if linked := [node for node, peer_ids in links.items() if member_id in peer_ids]:
        yield (
            f"{name} may still be running and voting: {', '.join(linked)} reported a link to it. The report can be out of "
            f"date: a member that joined while {name} was the leader reports that link until it restarts, "
            f"even if {name} is dead"
        )


def node_notes(leaver: Leaver) -> Iterator[str]:
    """Say that the node leaves the inventory, and that its certificates stay valid until they are revoked."""
    node = leaver.target.node
    if node is None:
        return
    if not leaver.is_retired:
        yield f"afterwards, {node.name} is removed from {leaver.cluster.source.name}"
    for client in leaver.cluster.clients:
        if any(host.name == node.name for host in client.hosts):
            how = "so its entry must stay too" if leaver.is_retired else "with its address and login"
            yield (
                f"{node.name} stays a host of {client.name}, {how}. If {client.name} no longer "
                f"runs there, take it out of `clients.{client.name}.hosts`"
            )
    issued = leaver.generation.leaves if leaver.generation else {}
    if leaves := [leaf for (owner, _), leaf in issued.items() if owner == node.name]:
        last_expiry = max(leaf.not_after for leaf in leaves)
        serials = ", ".join(leaf.serial for leaf in leaves)
        yield (
            f"the certificates of {node.name} ({serials}) stay valid until {last_expiry:%Y-%m-%d}: "
            "if its keys may have leaked, revoke each one afterwards with `certs.revoke --serial SERIAL`"
        )


def zombie_dangers(target: Target, state: ClusterState) -> Iterator[Danger]:
    """Only the leader's raft tells a dead member without a node from a zombie."""
    if state.may_have_zombies and target.member and not target.node:
        yield Danger(
            Circumstance.MAYBE_ZOMBIE,
            f"the leader could not be asked whether {target.name} is a real member. If it is only left over from a restore "
            "with etcdctl 3.4, its removal crashes every member (etcd-io/etcd#20967)",
        )
