"""Move one member to another address of its host, and write that address into the inventory.

Dangers, and what is done about them:

- SSH may use that address after the move, and fail or reach another machine. A login there is tried first.
- etcd cannot listen on an address that its host lacks. The host is asked whether it has the address.

The move itself, and its dangers, are those of `readdress_rolling`.
"""

from dataclasses import replace

from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...engine.rollout import apply, membership
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import DesiredState
from ...engine.session.consent import Consent
from ...engine.session.session import Session, require_addresses
from ...errors import Refused, UsageError
from ...observed.member.matching import member_of
from ...observed.state import ClusterState
from ...plan.step import Plan
from . import readdress_rolling, ssh_address


def readdress_to_address(session: Session, consent: Consent, name: str, address: str) -> Plan:
    cluster = require_addresses(session.cluster)
    editing.refuse_uneditable(editing.set_address, cluster.source, name, address)
    state = apply.observe(session, DesiredState(cluster, session.certs.prepare()))

    node = cluster.node(name)
    after_move = with_address(cluster, name, address)
    membership.refuse_unchangeable_list(cluster, state)
    refuse_unreachable(state)
    refuse_non_voter(after_move, state, name)
    _refuse_absent(session, name, address, node.bind_address)
    ssh_address.refuse_out_of_reach(session, node, node.bind_address, address)

    move = readdress_rolling.prepare_move(replace(session, cluster=after_move), state, frozenset({name}))
    notes = (
        f"the new address is written to {cluster.source.name} first; the host needs both addresses until the move is done",
        *move.notes,
        *ssh_address.notes(cluster, node, node.bind_address, address),
    )
    return readdress_rolling.move_one_by_one(
        session, consent, replace(move, edited=move.edited | {name}, notes=notes)
    )


def with_address(cluster: ClusterSpec, name: str, address: str) -> ClusterSpec:
    """Return the cluster with the node `name` at `address`. If that was among its extra `names`, it is dropped there."""

    def at_new_address(node: NodeSpec) -> NodeSpec:
        other_names = tuple(extra for extra in node.names if extra != address)
        return replace(node, address=address, names=other_names)

    nodes = tuple(at_new_address(node) if node.name == name else node for node in cluster.nodes)
    return replace(cluster, nodes=nodes)


def refuse_non_voter(cluster: ClusterSpec, state: ClusterState, name: str) -> None:
    """Refuse a node that is not a member, and a learner: some versions make it a voter when its URL changes."""
    member = member_of(cluster, state, cluster.node(name))
    if member is None or member.learner:
        role = "a learner" if member else "not a member"
        hint = f"run `promote --name {name}` first" if member else f"add it with `add-node --name {name}`"
        raise UsageError.unchanged(f"{name} is {role}", hint)


def _refuse_absent(session: Session, name: str, address: str, old: str) -> None:
    if readdress_rolling.lacks_address(session, name, address):
        raise Refused.unchanged(
            f"{name} does not have the address {address}",
            f"add it on that host with `sudo ip addr add {address}/PREFIX dev INTERFACE` and in its network configuration; "
            f"keep {old} until the move is done",
        )
