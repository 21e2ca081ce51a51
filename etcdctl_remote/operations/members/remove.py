"""Remove a member, alive, dead or gone: from the list first, then from its host, then from the inventory.

Dangers, and what is done about them:

- Fewer members bear fewer losses: the gate counts who would be left, and a risk takes the cluster's name.
- A leader that is removed costs an election, in which the removal itself can get lost: leadership goes first.
- A host wiped before its member is off the list still counts for the quorum: so nothing of it is
  touched until a majority of the others has confirmed the removal.
- A removed member that starts again would only look for a cluster that does not know it: so its
  service is disabled; its data is moved aside, never deleted.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Failed, Refused, UsageError, refuse_mistakes
from ...observed import rows
from ...observed.state import ClusterState, HostState, Member
from ...pki.generation import Generation
from ...pki.reading import was_node
from ...plan import gates
from ...plan.may import Act, Intent
from ...plan.permit import permit, planned
from ...plan.step import Fact, Gate, Plan, Stage, StageKind, Step
from ...plan.steps.membership import RemoveMember
from ...plan.steps.node import StopEtcd
from ..consent import Consent
from ..deploy.destroy import installed, logged, taking
from ..ownership import ours, refuse_other_store
from ..rollout import lost_certificates, membership, pending_change
from ..rollout.membership import Target
from ..rollout.pending_change import PendingChange, Task
from ..rollout.restart_member import led_by_another
from ..rollout.stability import settled
from ..session import Session
from . import arguments


def remove_node(session: Session, consent: Consent, name: str) -> Plan:
    """Remove a member; the inventory is edited once the cluster says that it is true."""
    cluster, held = session.cluster, owned(session)
    now = looked_at(session, held)
    if membership.nobody(cluster, now, name) and was_node(session.store().root, name):
        return _removed_already(cluster, held, name)
    target = membership.find(cluster, now, name)
    todo = membership.told_risks(plan(cluster, now, target, held.token, datetime.now(UTC)))
    notes = (*todo.notes, *leaving(cluster, target), *certificates(held, target))
    todo = replace(todo, notes=notes)
    editing.refuse_uneditable(editing.drop_node, cluster.source, name)
    if consent.dry_run or ((todo or target.node) and not consent.given(todo)):
        return todo
    if todo:
        membership.execute(session, todo)
        refuse_left(session, held, name)
    now = looked_at(session, held)
    pending_change.clear(session, now, [name])
    if target.node:
        forget(session, now, target.node)
    return todo


def _removed_already(cluster: ClusterSpec, held: Generation, name: str) -> Plan:
    """Say that a former node is gone; UsageError if no removal has finished, which drops its certificates last."""
    source = cluster.source.name
    if any(node == name for node, _ in held.leaves):
        raise UsageError(
            f"{name} is no member and not in {source}, but its removal has not finished: its etcd may still run; "
            "nothing was changed",
            f"put {name} back into {source} and run it again, or `sudo systemctl disable --now etcd` there",
        )
    done = Fact(f"{name} was removed already: it is no member, and not in {source}")
    return Plan(f"remove {name} from {cluster.name}", notes=(done,))


def owned(session: Session) -> Generation:
    """Return the certificates of the cluster; Refused on a laptop that does not have them."""
    held = session.held()
    if held is None:
        raise Refused(
            f"there is no certs/{session.cluster.name} folder beside the inventory: this laptop did not deploy the "
            "cluster; nothing was changed",
            lost_certificates.way(session.cluster),
        )
    return held


def looked_at(session: Session, held: Generation) -> ClusterState:
    """Observe all that decides about members, their links too, once it stands still."""
    cluster = session.cluster
    dials = tuple(session.fleet.hosts)
    now = settled(lambda: session.observe(installed(cluster), dials), len(cluster.nodes))
    refuse_other_store(cluster, held, now)
    membership.refuse_no_quorum(cluster, now)
    return now


def refuse_left(session: Session, held: Generation, name: str) -> None:
    """Say that it is removed only after nothing is left to do."""
    now = looked_at(session, held)
    cluster = session.cluster
    node = next((node for node in cluster.nodes if node.name == name), None)
    if node is None:
        return
    target = Target(name, node, membership.member_of(cluster, now, node))
    if left := plan(cluster, now, target, held.token, datetime.now(UTC)):
        steps = {step.host: str(step) for stage in left.stages for step in stage.steps}
        raise Failed("the member is not all gone", "run it again; it goes on from here", steps)


def forget(session: Session, now: ClusterState, node: NodeSpec) -> None:
    """Take a node out of the store, so that its certificates can be revoked, and out of the inventory.

    Only once a majority lists nobody who could be it.
    """
    name = node.name
    if reason := membership.confirmed(now, still(session.cluster, now, node), but=name):
        raise Failed(
            f"{name} stays in {session.cluster.source.name}: {reason}", "see `members`, then run it again"
        )
    held = owned(session)
    if any(node == name for node, _ in held.credentials):
        stay = {slot: credential for slot, credential in held.credentials.items() if slot[0] != name}
        leaves = {slot: leaf for slot, leaf in held.leaves.items() if slot[0] != name}
        gone = f"{name} is no node any more"
        session.save(replace(held, credentials=stay, leaves=leaves, issued=(gone,)))
    editing.drop_node(session.cluster.source, name)
    session.ways.tell(f"{name} was taken out of {session.cluster.source.name}")


def still(
    cluster: ClusterSpec, now: ClusterState, node: NodeSpec
) -> Callable[[Sequence[Member]], str | None]:
    """Make what says of a list who in it may be a node: by name, address, or what its host says."""
    host, url = now.hosts.get(node.name), membership.peer_url(cluster, node)
    own = {host.member_id, host.marker.member_id if host.marker else None} if host else set()

    def says(members: Sequence[Member]) -> str | None:
        found = [m for m in members if m.name == node.name or url in m.peer_urls or m.id in own]
        return f"member {found[0].id:x} at {' '.join(found[0].peer_urls)} is listed" if found else None

    return says


def plan(cluster: ClusterSpec, now: ClusterState, target: Target, token: str, at: datetime) -> Plan:
    """Hand leadership over, remove, let a majority confirm it; only then stop, disable and move aside."""
    membership.refuse_no_quorum(cluster, now)
    refuse_last(cluster, now, target)
    left = tuple(m for m in now.members if target.member is None or m.id != target.member.id)
    stages = (
        *_recording(now, target),
        *off_the_list(now, target),
        *off_the_host(cluster, now, target, token, at),
        relisting(cluster, now, left, but=target.node.name if target.node else ""),
    )
    return Plan(
        f"remove {target.name} from {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*_thin(left), *aftermath(now, target), *logged(cluster, [target.name])),
    )


def _recording(now: ClusterState, target: Target) -> Iterator[Stage]:
    """Note the removal on a voter that stays: the node's own host may be dead, or its disk full."""
    if target.node and target.member:
        voter, _ = membership.asked(now, but=[target.node.name])
        yield pending_change.recording(PendingChange(voter, Task.REMOVE, target.node.name, target.member.id))


def refuse_last(cluster: ClusterSpec, now: ClusterState, target: Target) -> None:
    """A cluster cannot be without a member."""
    voters = now.voters
    if target.member and len(voters) == 1 and voters[0].id == target.member.id:
        raise UsageError(
            f"{target.name} is the only voter of {cluster.name}; nothing was changed",
            "`destroy` ends a cluster; to move it, `add-node` another first",
        )
    refuse_mistakes(arguments.only(cluster, target.node.name) if target.node else ())


def off_the_list(now: ClusterState, target: Target) -> Iterator[Stage]:
    """Hand leadership over and remove the member; a majority of the others confirms it."""
    member, node = target.member, target.node.name if target.node else ""
    if member is None:
        return
    if node in now.hosts and not member.learner:
        yield from led_by_another(node, now, "goes")
    via, etcdctl = membership.asked(now, but=[node])
    yield Stage(
        f"Remove {target.name} from the member list",
        (RemoveMember(via, target.name, member.id, etcdctl),),
        gate=planned(
            Intent(Act.REMOVE, target.name), now=now, also=None if member.learner else gates.seasoned
        ),
        until=membership.absent(member, node),
        deadline=membership.CONFIRMED,
    )


def off_the_host(
    cluster: ClusterSpec, now: ClusterState, target: Target, token: str, at: datetime
) -> Iterator[Stage]:
    """Stop, disable, move the data aside, take away what deploy installed: of a host that is ours."""
    host = now.hosts.get(target.node.name) if target.node else None
    if host is None or not ours(cluster, host, token):
        return
    yield from stopping(host, target.member)
    yield Stage(
        f"Take away what {host.node} had of {cluster.name}",
        tuple(taking(cluster, host, f"{at:%Y%m%dT%H%M%S}", delete_data=False)),
        gate=gates.every(gates.nobody_runs([host.node]), off(target.member, host.node)),
        kind=StageKind.UNINSTALL_REMOVED,
    )


def stopping(host: HostState, member: Member | None) -> Iterator[Stage]:
    """Stop a process whose member is off the list."""
    if host.unit.active not in ("inactive", "failed"):
        yield Stage(
            f"Stop {host.node}",
            (StopEtcd(host.node),),
            gate=permit(Intent(Act.STOP, host.node), also=off(member, host.node)),
            kind=StageKind.STOP_REMOVED,
        )


def off(member: Member | None, node: str) -> Gate:
    """The member of a host is off the list, whichever it was."""

    def gate(now: ClusterState) -> str | None:
        if member and (reason := membership.absent(member, node)(now)):
            return reason
        if not now.members:
            return "no member says who is listed"
        host = now.hosts.get(node)
        mine = {host.member_id, host.marker.member_id if host.marker else None} if host else set()
        listed = any(each.id in mine for each in now.members)
        return f"{node} is a member of the cluster" if listed else None

    return gate


def relisting(cluster: ClusterSpec, now: ClusterState, members: Sequence[Member], but: str = "") -> Stage:
    """Write the new list into the units of those that stay, without a restart."""
    nodes = membership.owners(cluster, now)
    stay = {nodes[m.id].name for m in members if m.id in nodes} - {but}
    units = {name: now.hosts[name] for name in stay if name in now.hosts and now.hosts[name].told}
    steps: tuple[Step, ...] = tuple(membership.relisting(units, membership.initial_cluster(cluster, members)))
    return Stage("Write the new list of members into the units of the others; no restart", steps)


def _thin(left: Sequence[Member]) -> Iterator[str]:
    voters = sum(not member.learner for member in left)
    if voters and voters % 2 == 0:
        yield f"{voters} voters will be left: they bear the loss of {(voters - 1) // 2}, as {voters - 1} would"


def aftermath(now: ClusterState, target: Target) -> Iterator[str]:
    """Say what stays of a member that goes: a host that nobody can stop, and its alarms, which etcd keeps."""
    if target.member and (alarms := rows.raised(now).get(target.member.id)):
        yield (
            f"etcd keeps the alarm {' and '.join(alarms)} of {target.name}, and the cluster takes no writes until "
            "`alarms.resolve` afterwards"
        )
    if target.node and target.node.name in now.unreachable:
        yield (
            f"{target.node.name} cannot be reached: its etcd and its data stay as they are. Should it come back, "
            "the others will not take it in; there `sudo systemctl disable --now etcd`"
        )
        if any(host.endpoint and host.endpoint.leader == _id(target) for host in now.hosts.values()):
            yield f"{target.node.name} leads, and cannot be asked to hand over: writes wait for an election"
        if linked := [name for name, host in now.hosts.items() if _id(target) in _links(host)]:
            yield (
                f"{target.node.name} may run and vote: {', '.join(linked)} told of a link to it. A member that joined "
                "while this one led goes on telling so until it restarts, even if this one is dead"
            )


def _links(host: HostState) -> frozenset[int]:
    return (host.wire.links if host.wire else None) or frozenset()


def _id(target: Target) -> int | None:
    return target.member.id if target.member else None


def leaving(cluster: ClusterSpec, target: Target) -> Iterator[str]:
    if target.node:
        yield f"then {target.node.name} is taken out of {cluster.source.name}"


def certificates(held: Generation, target: Target) -> Iterator[str]:
    """Say that a node's certificates live on, and how that is ended."""
    found = [leaf for (node, _), leaf in held.leaves.items() if target.node and node == target.node.name]
    if found:
        last = max(leaf.not_after for leaf in found)
        serials = ", ".join(leaf.serial for leaf in found)
        yield (
            f"its certificates ({serials}) are valid until {last:%Y-%m-%d}: where its keys may be in other hands, "
            "`certs.revoke --serial` each of them afterwards"
        )
