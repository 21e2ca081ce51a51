"""What `add-node` and `replace-node` do for a host before it joins: certificates, checks, the release archive."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta

from ...desired.etcd import settings
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...engine.connect.unreachable_hosts import explain_unreachable
from ...engine.preflight import checks, unit
from ...engine.rollout import apply, membership
from ...engine.rollout.checks.misplaced_data import in_place
from ...engine.rollout.checks.release import version_to_join
from ...engine.rollout.checks.safety import refuse_unfit_hosts
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.switch_certificates import refuse_other_secrets
from ...engine.rollout.trials.new_settings import refuse_unstartable
from ...engine.session.session import Session
from ...errors import Refused, mark_unchanged
from ...observed.member.matching import advise_peer_url, member_at_url, member_of
from ...observed.state import ClusterState, Data
from ...pki.generation import Due
from ...pki.profiles import Kind
from ...plan.key_uploads import refuse_recorded
from ...plan.step import Plan
from ...plan.steps.membership import JoinAsLearner
from ..team.inventory_check import version_was_changed_elsewhere


@dataclass(frozen=True)
class Turnover:
    """The nodes that get a new member, and those whose member leaves; one node can be both."""

    joining: Sequence[str]
    leaving: Sequence[str] = ()


def refuse_unreachable(session: Session, names: Collection[str]) -> None:
    """Refuse hosts that cannot be reached, or that have another etcd: nothing can be installed there."""
    if problems := {name: session.unreachable[name] for name in names if name in session.unreachable}:
        raise mark_unchanged(explain_unreachable(replace(session, unreachable=problems)))


def observe_for_join(
    session: Session, names: Sequence[str], leaving: str = ""
) -> tuple[DesiredState, ClusterState]:
    """Return the desired state for these new members, at a version that the others accept, and observe the hosts."""
    desired = _prepare_desired(session, names)
    state = apply.observe(session, desired, links=True, leaving=[leaving])
    _refuse_uncertified_members(session.cluster, desired, state)
    version = version_to_join(desired.cluster, state, names)
    if version == desired.cluster.version or version_was_changed_elsewhere(session):
        return desired, state
    session.ui.tell(f"a change of etcd's version is unfinished, so new members get etcd {version}")
    desired = replace(desired, cluster=settings.at_release(desired.cluster, version))
    return desired, apply.observe(session, desired, links=True, leaving=[leaving])


def _prepare_desired(session: Session, names: Sequence[str]) -> DesiredState:
    """Return the desired state, with certificates prepared for these nodes, or for all if none is named.

    It leaves out nodes whose address is unknown: a dead host cannot report the address of its interface. It also leaves
    out new nodes that are not named, and so have no certificates.
    """
    generation = session.certs.prepare(Due(timedelta(0), only=names or None))  # only missing or expired
    certified = {name for name, _ in generation.credentials}
    with_address = (node for node in session.cluster.nodes if node.address or node.advertise)
    nodes = tuple(node for node in with_address if node.name in certified)
    return DesiredState(replace(session.cluster, nodes=nodes), generation)


def _refuse_uncertified_members(cluster: ClusterSpec, desired: DesiredState, state: ClusterState) -> None:
    for node in cluster.nodes:
        if node.name in state.hosts and member_of(cluster, state, node):
            desired.generation.credential(node.name, Kind.SERVER)  # raises Refused if there is none


def refuse_unfit_nodes(desired: DesiredState, state: ClusterState, names: Sequence[str]) -> None:
    """Refuse nodes whose address is another member's, or whose hosts hold data or run an etcd."""
    for name in names:
        _refuse_address(desired, state, desired.cluster.node(name))
    refuse_unfit_hosts(desired, state, names)
    refuse_other_secrets(desired, state)


def _refuse_address(desired: DesiredState, state: ClusterState, node: NodeSpec) -> None:
    peer = desired.cluster.peer_url(node)
    host = state.hosts.get(node.name)
    holder = member_at_url(state.members, peer)
    own_member = member_of(desired.cluster, state, node)
    if own_member and holder is None:
        raise Refused.unchanged(
            f"{node.name} is member {own_member.id:x} at {' '.join(own_member.peer_urls)}, "
            f"but the inventory gives it {peer}",
            f"its host does not have that member's data: run `replace-node --name {node.name}`"
            if host and host.data is not Data.MEMBER
            else advise_peer_url(desired.cluster, node, own_member),
        )
    claimed_ids = membership.claimed_ids(host)
    if holder and holder.started and holder.name != node.name and holder.id not in claimed_ids:
        raise Refused.unchanged(
            f"{peer} is the address of member {holder.id:x} ({holder.name}), not of {node.name}",
            f"see `members`; remove that member first with `remove-node --name {holder.id:x}`, or give the node another "
            "address or its old name",
        )


def run_preflight(
    session: Session, desired: DesiredState, state: ClusterState, plan: Plan, turnover: Turnover
) -> None:
    """Check the hosts, the network between them and the members, and the settings.

    Faults of a leaving node are tolerated: they may be why it leaves. So are faults of a member that is down: the safety
    check counts it as down, and its repair may have to wait for this task.
    A replacement also tolerates healthy members whose data is not in the inventory's directories: such members are moved
    by replacing them in turn.
    """
    # Skip members that an unfinished adoption has left under their old unit: they look foreign on our ports.
    checked = {name for name, host in state.hosts.items() if not host.old_unit}
    fleet = session.among(checked & {node.name for node in desired.cluster.nodes}).fleet
    down = state.hosts.keys() - state.serving.keys()
    cluster = replace(
        desired.cluster, nodes=tuple(node for node in desired.cluster.nodes if node.name in fleet.hosts)
    )
    with_misplaced_data = [name for name, host in state.serving.items() if not in_place(cluster, host)]
    cleared = (*turnover.leaving, *with_misplaced_data) if turnover.leaving else ()
    download_sizes = {
        step.host: state.largest_database for step in plan.steps if isinstance(step, JoinAsLearner)
    }
    # If a joining host was skipped above, it has been a member until now, and needs no checks to join again.
    if fleet.hosts.keys() >= set(turnover.joining):
        checks.refuse_failing(
            cluster,
            desired.generation,
            fleet,
            checks.Scope(
                units=unit.customised_nodes(cluster, turnover.joining),
                joining=download_sizes,
                ignored=dict.fromkeys(cleared, ("data",)),
                skips=session.ui.skips,
            ),
            leaving={*turnover.leaving, *down} - set(turnover.joining),
        )
    apply.check_signable(session, desired)
    refuse_recorded(session.fleet, plan)  # before the trial, which is a step
    refuse_unstartable(session, desired, state, turnover.joining)


def issue_certificates(session: Session, desired: DesiredState) -> DesiredState:
    """Have the prepared certificates signed, and save them. Call this only after the operator has agreed to the plan."""
    generation = session.certs.sign(desired.generation)
    if generation.unsaved_changes:
        session.certs.save(generation)
    return replace(desired, generation=session.certs.prepare(Due(timedelta(0))))
