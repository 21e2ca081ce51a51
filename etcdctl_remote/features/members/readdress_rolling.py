"""Move members to new addresses one at a time, while the cluster keeps its quorum.

Dangers, and what is done about them:

- Peers reject a member whose certificate does not name the address that it connects from. Each host is asked
  for its source address, which certificates and inventory then name as well.
- The others cannot reach a member from its change in the member list until its restart. Members move one at a
  time, behind the same gate as any restart, and certificates name both addresses until then.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from ... import scripts
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.preflight.packages import with_package_warnings
from ...engine.rollout import apply, membership, planner
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Refused
from ...observed.member.matching import member_at_url, member_of
from ...observed.member.ports import as_running, outdated_binds
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind, node_profiles
from ...plan.permit import ROUTINE, limit_risks, risks
from ...plan.quorum_gate import Risk
from ...plan.step import Note, Plan
from ...plan.steps.node import WriteFiles
from ...remote.host import Command, Host
from ...values import untrusted
from .target import refuse_ambiguous


def lacks_address(session: Session, name: str, address: str) -> bool:
    """Whether a host reports that it does not have an address."""
    about = "look for the address"
    command = Command(
        scripts.load("members/observe/has_address"), (address,), about=about, writes=False, root=False
    )
    return session.fleet.hosts[name].run(command).text.split() == ["absent"]


@dataclass(frozen=True)
class Move:
    """The members that move, and the addresses that the inventory and the certificates must name."""

    moving: frozenset[str]
    after: ClusterSpec
    """The cluster after the move. The other members stay where they run."""
    during: ClusterSpec
    """The cluster during the move. Former addresses are extra names: peers use them until a member restarts."""
    edited: frozenset[str]
    """The nodes whose `address` and `names` are copied from `after` into the inventory."""
    notes: tuple[str, ...]


def prepare_move(session: Session, state: ClusterState, moving: frozenset[str]) -> Move:
    """Work out the move of these members to their addresses in the session's cluster."""
    cluster = session.cluster
    generation = session.certs.load()
    for other in sorted(misplaced_members(cluster, state) - moving):
        cluster = keep_running_address(cluster, state, other, generation)
    refuse_taken(cluster, state, moving)
    sources = read_source_addresses(session, cluster)  # old addresses that hosts still connect from
    after = _with_names(cluster, sources)
    during = _with_names(after, {name: _former_addresses(after, state, name, generation) for name in moving})
    return Move(moving, after, during, frozenset(sources), tuple(_source_notes(after, sources)))


def move_one_by_one(session: Session, consent: Consent, move: Move) -> Plan:
    """Update each member's peer URL and restart it there; the cluster keeps its quorum all the time."""
    nodes = [move.after.node(name) for name in sorted(move.edited)]
    edits = [(move.after.source, node.name, node.bind_address, node.names) for node in nodes]
    for edit in edits:  # the arguments of `set_address`, which edits the inventory
        editing.refuse_uneditable(editing.set_address, *edit)
    moving_session = replace(session, cluster=move.during)
    desired = DesiredState(move.during, moving_session.certs.prepare(), moving=move.moving)
    state = apply.observe(moving_session, desired)
    apply.refuse(desired, state)

    desired = apply.with_archives(moving_session, desired, state, dry_run=consent.dry_run)
    plan = _plan(moving_session, desired, state, move)

    def move_members(session: ConfirmedSession) -> None:
        signed, signed_plan = _sign_and_plan(session, desired, state, risks(plan))
        # The inventory is edited first, so that after an interruption every task advises `readdress` to finish the move.
        for edit in edits:
            editing.set_address(*edit)
        apply.converge(session, signed, state, signed_plan)
        if move.during != move.after:
            _drop_former_addresses(replace(session, cluster=move.after).allowing(WriteFiles))

    if plan:
        apply.check(moving_session, desired, state, plan)
    confirm_and_execute(moving_session, consent, plan, state, move_members)
    return plan


def _plan(session: Session, desired: DesiredState, state: ClusterState, move: Move) -> Plan:
    plan = with_signing_notes(planner.plan(desired, state), desired)
    if plan:
        plan = membership.with_risks(plan.with_notes(move.notes))
    if plan and move.during != move.after:
        plan = plan.with_notes(
            [Note.fact("then the moved members get certificates without their old addresses")]
        )
    moves = ", ".join(f"{name} to {desired.cluster.node(name).advertised}" for name in sorted(move.moving))
    return with_package_warnings(replace(plan, title=f"move {moves}"), desired.cluster, session.fleet)


def _sign_and_plan(
    session: Session, desired: DesiredState, state: ClusterState, agreed: Collection[Risk]
) -> tuple[DesiredState, Plan]:
    """Have the certificates signed and tested, and plan with them. The plan accepts only the `agreed` risks."""
    signed = apply.sign_certificates(session, desired)
    plan = limit_risks(planner.plan(signed, state), agreed)
    if desired.generation.pending_requests:
        apply.check_leaves(session, signed, state, plan)
    return signed, plan


def _drop_former_addresses(session: ConfirmedSession) -> None:
    """Switch to certificates that name only the new addresses; that takes no restart."""
    desired = DesiredState(session.cluster, session.certs.prepare())
    state = apply.observe(session, desired)
    apply.check(session, desired, state, planner.plan(desired, state))
    signed, plan = _sign_and_plan(session, desired, state, ROUTINE)
    apply.converge(session, signed, state, plan)


def refuse_taken(cluster: ClusterSpec, state: ClusterState, moving: Collection[str]) -> None:
    """Refuse the address of a member that stays, and a node whose member is ambiguous."""
    nodes = membership.nodes_by_id(cluster, state)
    for name in sorted(moving):
        node = cluster.node(name)
        refuse_ambiguous(cluster, state, node, member_of(cluster, state, node))
        url = cluster.peer_url(node)
        holder = member_at_url(state.members, url)
        owner = nodes[holder.id].name if holder and holder.id in nodes else ""
        if holder and owner not in moving:
            raise Refused.unchanged(
                f"{url} is the address of member {holder.id:x}",
                f"run `readdress` without --name to move {owner} too" if owner else "see `members`",
            )


def misplaced_members(cluster: ClusterSpec, state: ClusterState) -> set[str]:
    """Name the members whose listed or running peer URL, or whose bound address, differs from the inventory's."""
    names = set(outdated_binds(cluster, state))
    for node in cluster.nodes:
        running = as_running(cluster, state.hosts[node.name])
        url = cluster.peer_url(node)
        member = member_of(cluster, state, node)
        if (member and url not in member.peer_urls) or url != running.peer_url(running.node(node.name)):
            names.add(node.name)
    return names


def read_source_addresses(session: Session, cluster: ClusterSpec) -> Mapping[str, tuple[str, ...]]:
    """Return each host's source addresses towards its peers that its present certificate names, and its new one would not.

    Other addresses are dropped: a host's answer is not trusted, and must not bring a new address into a certificate.
    """
    nodes = [node for node in cluster.nodes if not node.interface]
    generation = session.certs.load()

    def ask(host: Host) -> tuple[str, ...]:
        peer_addresses = tuple(node.bind_address for node in cluster.nodes if node.name != host.name)
        about = "find the source address of connections to peers"
        command = Command(
            scripts.load("members/observe/source_addresses"),
            peer_addresses,
            about=about,
            writes=False,
            root=False,
        )
        new_names = node_profiles(cluster, cluster.node(host.name))[Kind.PEER].names
        addresses = set(host.run(command).text.split()) & _certified_names(generation, host.name)
        return tuple(sorted(addresses - new_names))

    hosts = [node.name for node in nodes]
    answers = session.fleet.each(
        ask, hosts=hosts, doing="finding the source addresses of connections to peers"
    )
    return {name: addresses for name, addresses in answers.items() if addresses}


def _certified_names(generation: Generation | None, name: str) -> frozenset[str]:
    leaf = generation.leaves.get((name, Kind.PEER)) if generation else None
    return leaf.names if leaf else frozenset()


def _former_addresses(
    cluster: ClusterSpec, state: ClusterState, name: str, generation: Generation | None
) -> tuple[str, ...]:
    """Return the addresses at which peers reach a member until it restarts, and that its new certificates would lack."""
    running = as_running(cluster, state.hosts[name]).node(name)
    node = cluster.node(name)
    certified = {running.bind_address, running.advertised.lower()} & _certified_names(generation, name)
    new_names = {address.lower() for address in (node.bind_address, node.advertised, *node.names)}
    return tuple(sorted(certified - new_names))


def keep_running_address(
    cluster: ClusterSpec, state: ClusterState, name: str, generation: Generation | None
) -> ClusterSpec:
    """Return the cluster with a member at its running address; Refused if its certificate does not name that."""
    running = as_running(cluster, state.hosts[name])
    node = running.node(name)
    if unnamed := {node.bind_address, node.advertised.lower()} - _certified_names(generation, name):
        addresses = untrusted.line(", ".join(sorted(unnamed)), 200)
        raise Refused.unchanged(
            f"{name} reports the address {addresses}, which its certificate does not name",
            f"see `members` and `logs --node {name}`",
        )
    return replace(running, ports=cluster.ports)


def _with_names(cluster: ClusterSpec, extra_names: Mapping[str, tuple[str, ...]]) -> ClusterSpec:
    nodes = (replace(node, names=(*node.names, *extra_names.get(node.name, ()))) for node in cluster.nodes)
    return replace(cluster, nodes=tuple(nodes))


def _source_notes(cluster: ClusterSpec, sources: Mapping[str, tuple[str, ...]]) -> Iterator[str]:
    for name, old_addresses in sources.items():
        yield (
            f"{name} still connects to its peers from {', '.join(old_addresses)}, so that address stays in its "
            f"certificates and in its `names` in {cluster.source.name}. To drop it, keep this order: remove it from the "
            f"host, immediately run `restart --node {name}`, remove it from `names`, then run `deploy`"
        )
