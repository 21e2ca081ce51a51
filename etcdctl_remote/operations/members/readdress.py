"""Move one member to another address of its host: the inventory is edited once the cluster says that it is there.

Dangers, and what is done about them:

- SSH dials that address from then on, and does not get in, or ends on another machine: it is tried first.
- etcd cannot listen on an address that its host lacks: that is looked for.
- All else is as where the inventory has the new address already: `relocate`.
"""

from __future__ import annotations

from dataclasses import replace

from ... import scripts
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError, refuse_mistakes
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...remote.host import Command
from ..consent import Consent
from ..rollout import membership
from ..rollout.desired_state import Wish
from ..rollout.verify import seen
from ..session import Session, resolved
from . import arguments, ssh_address
from .relocate import Way, formerly, leaving_from, move, named, noted


def readdress(session: Session, consent: Consent, name: str, address: str) -> Plan:
    """Move a member to where the inventory does not have it yet."""
    cluster = resolved(session.cluster)
    refuse_bad_input(cluster, name, address)
    editing.refuse_uneditable(editing.set_address, cluster.source, name, address)
    now = seen(Wish(cluster, session.prepare(), {}), session, links=True)
    membership.refuse_no_quorum(cluster, now)
    there = moved(cluster, name, address)
    refuse_unfit(there, now, name)
    old = cluster.node(name).bind
    _refuse_absent(session, name, address, old)
    ssh_address.refuse_out_of_reach(session, cluster.node(name), old, address)
    leaving = {node: found for node, found in leaving_from(session, there).items() if node == name}
    there = named(there, leaving)
    way = Way(
        frozenset({name}),
        ((cluster.source, name, address, there.node(name).names),),
        ahead=False,
        former={name: formerly(there, now, name, session.held())},
        notes=(
            f"both addresses have to be there until it is done; then {cluster.source.name} is edited",
            *noted(there, leaving),
            *ssh_address.notes(cluster, cluster.node(name), old, address),
        ),
    )
    return move(replace(session, cluster=there), consent, way)


def refuse_bad_input(cluster: ClusterSpec, name: str, address: str) -> None:
    """Refuse before any host is asked: nothing was changed."""
    refuse_mistakes(arguments.moving(cluster, name, address))


def moved(cluster: ClusterSpec, name: str, address: str) -> ClusterSpec:
    """Return the cluster with a node at another address; that is none of its further names any more."""
    nodes = tuple(
        replace(node, address=address, names=tuple(each for each in node.names if each != address))
        if node.name == name
        else node
        for node in cluster.nodes
    )
    return replace(cluster, nodes=nodes)


def refuse_unfit(cluster: ClusterSpec, now: ClusterState, name: str) -> None:
    """Refuse to move who is no voter, or to the address of another member."""
    node = cluster.node(name)
    member = membership.member_of(cluster, now, node)
    if member is None or member.learner:
        what = "a learner" if member else "no member"
        hint = f"`promote --name {name}` first" if member else f"`add-node --name {name}` adds it"
        raise UsageError(f"{name} is {what}; nothing was changed", hint)
    membership.refuse_mistaken(cluster, now, node, member)
    url = cluster.peer_url(node)
    if (other := membership.at(now.members, url)) and other.id != member.id:
        raise Refused(f"{url} is the address of member {other.id:x}; nothing was changed", "see `members`")


def _refuse_absent(session: Session, name: str, address: str, old: str) -> None:
    """Refuse an address that the host does not have."""
    command = Command(
        scripts.load("observe/has_address"),
        (address,),
        about="look for the address",
        writes=False,
        root=False,
    )
    if session.fleet.hosts[name].run(command).text.split() == ["absent"]:
        raise Refused(
            f"{name} does not have the address {address}; nothing was changed",
            f"add it there, beside {old}, which has to stay until this is done: "
            f"`sudo ip addr add {address}/PREFIX dev INTERFACE`, and in the network's configuration",
        )
