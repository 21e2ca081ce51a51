"""Take the members to where the inventory has them, whether their old addresses are still there or not.

Dangers, and what is done about them:

- Others turn away a member whose certificate does not name the address it dials from: from where each host's connections
  leave is asked, and certificates name that as well; the inventory says so from then on, or the next deploy took it out.
- Between the list and the restart the others look for a member where it is not yet: one at a time, leadership first,
  behind the gates of every restart.
- The old addresses are gone, and nobody finds anybody: no list can be changed then. All data is there, so a majority of the
  logs has all that was acknowledged: the cluster is made anew from the furthest, as a recovery does it.
- The inventory names another cluster's hosts: what lies on them says whose they are, never their address.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from ... import scripts, untrusted
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Refused
from ...observed.data_loss import scattered
from ...observed.ports import placed
from ...observed.state import ClusterState, Data
from ...pki.generation import Generation
from ...pki.profiles import Kind, node_profiles
from ...plan.step import Fact, Plan
from ...plan.steps.node import RestartEtcd
from ...preflight.packages import warned
from ...remote.host import Command, Host
from ..consent import Consent
from ..recovery.recover import MOVE, readdress_all
from ..rollout import membership, planner
from ..rollout.apply import carried_out
from ..rollout.desired_state import Wish
from ..rollout.restore_state import unfinished
from ..rollout.safety_checks import refuse_wiped
from ..rollout.verify import seen
from ..session import Session, resolved


def ahead(cluster: ClusterSpec, name: str, address: str) -> bool:
    """Whether the inventory has an address for a node already."""
    return cluster.node(name).advertised == address


def relocate(session: Session, consent: Consent, folder: Path, name: str = "") -> Plan:
    """Move all members, or one, that are elsewhere than the inventory has them."""
    cluster = resolved(session.cluster)
    want = Wish(cluster, session.prepare(), {})
    now = seen(want, session)
    begun = unfinished(cluster, now)
    cut_off = begun is not None and begun.task == MOVE
    session = _among(session, _members(cluster, now))
    if cut_off or (scattered(cluster, now) and not name):
        return readdress_all(session, consent, folder)
    membership.refuse_no_quorum(cluster, now)
    refuse_wiped(want, now)
    return one_by_one(session, consent, now, name)


def _members(cluster: ClusterSpec, now: ClusterState) -> tuple[NodeSpec, ...]:
    """Choose the nodes that are members; whoever is to join does so afterwards."""
    if now.has_quorum:
        return tuple(node for node in cluster.nodes if membership.member_of(cluster, now, node))
    listed = {pair.partition("=")[0] for host in now.hosts.values() if host.told for pair in host.told.listed}
    data = {name for name, host in now.hosts.items() if host.data is Data.MEMBER}
    return tuple(node for node in cluster.nodes if node.name in listed | data)


def _among(session: Session, nodes: Collection[NodeSpec]) -> Session:
    """Leave all other nodes alone."""
    names = {node.name for node in nodes}
    hosts = {name: host for name, host in session.fleet.hosts.items() if name in names}
    cluster = replace(session.cluster, nodes=tuple(nodes))
    return replace(session, cluster=cluster, fleet=replace(session.fleet, hosts=hosts))


@dataclass(frozen=True)
class Way:
    """Which nodes go where the cluster of a session has them, and what the inventory has to say by then."""

    going: frozenset[str]
    edits: tuple[tuple[Path, str, str, tuple[str, ...]], ...]
    """The nodes that get another address there, or further names: with these arguments of `editing.set_address`."""
    ahead: bool
    """Whether the inventory has the addresses already: names are written before certificates have them."""
    former: Mapping[str, tuple[str, ...]]
    """Where members are dialled until they restart: certificates name that as well for as long."""
    notes: tuple[str, ...] = ()

    def write(self) -> None:
        """Edit the inventory."""
        for edit in self.edits:
            editing.set_address(*edit)


def one_by_one(session: Session, consent: Consent, now: ClusterState, name: str = "") -> Plan:
    """Move who is elsewhere than the inventory has it, or one of them; the others stay where they are."""
    cluster = session.cluster
    away = {node.name for node in cluster.nodes if _away(cluster, now, node)}
    going = frozenset(away & {name} if name else away)
    for other in sorted(away - going):
        cluster = staying(cluster, now, other, session.held())
    if not going:
        who = name or "every member"
        return Plan(f"move {who}", notes=(Fact(f"{who} is where {cluster.source.name} has it"),))
    _refuse_taken(cluster, now, going)
    leaving = leaving_from(session, cluster)
    cluster = named(cluster, leaving)
    edits = tuple(
        (cluster.source, each, cluster.node(each).bind, cluster.node(each).names) for each in leaving
    )
    former = {each: formerly(cluster, now, each, session.held()) for each in going}
    way = Way(going, edits, ahead=True, former=former, notes=tuple(noted(cluster, leaving)))
    return move(replace(session, cluster=cluster), consent, way)


def move(session: Session, consent: Consent, way: Way) -> Plan:
    """Tell the members of each move, and restart who moves: one at a time, there is a quorum all the time.

    Then certificates that name the former addresses as well are changed, without a restart.
    """
    cluster = named(session.cluster, way.former)
    for edit in way.edits:
        editing.refuse_uneditable(editing.set_address, *edit)

    def planned(want: Wish, now: ClusterState) -> Plan:
        todo = planner.plan(want, now)
        if not way.ahead:
            _refuse_others(todo, way.going)
        if todo:
            todo = membership.told_risks(replace(todo, notes=(*todo.notes, *way.notes)))
        return warned(replace(todo, title=_title(cluster, way.going)), cluster, session.fleet)

    moving = replace(session, cluster=cluster)

    def signed(generation: Generation) -> Generation:
        if way.ahead:
            way.write()
        return moving.signed(generation)

    todo = carried_out(moving, consent, Wish(cluster, moving.prepare(), {}, way.going), planned, sign=signed)
    if consent.dry_run:
        return todo
    if cluster != session.cluster:
        after = Wish(session.cluster, session.prepare(), {})
        carried_out(session, replace(consent, yes=True, show=lambda plan: None), after, planner.plan)
    if not way.ahead:
        way.write()
    return todo


def _refuse_others(todo: Plan, going: Collection[str]) -> None:
    """Refuse to restart somebody for other reasons, where a deploy can do that first."""
    restarts = {step.host for stage in todo.stages for step in stage.steps if isinstance(step, RestartEtcd)}
    if others := sorted(restarts - set(going)):
        raise Refused(
            f"{', '.join(others)} would restart for other reasons, too; nothing was changed",
            "`plan` shows them: `deploy` first",
        )


def _refuse_taken(cluster: ClusterSpec, now: ClusterState, going: Collection[str]) -> None:
    """Refuse the address of a member that stays, and to move a member of which it is not certain whose it is."""
    nodes = membership.owners(cluster, now)
    for name in sorted(going):
        node = cluster.node(name)
        membership.refuse_mistaken(cluster, now, node, membership.member_of(cluster, now, node))
        held = membership.at(now.members, cluster.peer_url(cluster.node(name)))
        owner = nodes[held.id].name if held and held.id in nodes else ""
        if held and owner not in going:
            raise Refused(
                f"{cluster.peer_url(cluster.node(name))} is the address of member {held.id:x}; nothing was changed",
                f"`readdress` moves {owner}, too" if owner else "see `members`",
            )


def _away(cluster: ClusterSpec, now: ClusterState, node: NodeSpec) -> bool:
    """Whether a member is listed elsewhere than the inventory has it, or runs there."""
    url, member, there = (
        cluster.peer_url(node),
        membership.member_of(cluster, now, node),
        placed(cluster, now.hosts[node.name]),
    )
    listed = member.peer_urls if member else (url,)
    return url not in listed or url != there.peer_url(there.node(node.name))


def leaving_from(session: Session, cluster: ClusterSpec) -> Mapping[str, tuple[str, ...]]:
    """Name the addresses from which connections to the others leave, and that new certificates would not name any more.

    A host may say what it likes: what its present certificate does not name never comes into another one.
    """
    nodes = [node for node in cluster.nodes if not node.interface]
    held = session.held()

    def ask(host: Host) -> tuple[str, ...]:
        others = tuple(node.bind for node in cluster.nodes if node.name != host.name)
        command = Command(
            scripts.load("observe/source_addresses"),
            others,
            about="see from where connections leave",
            writes=False,
            root=False,
        )
        known = node_profiles(cluster, cluster.node(host.name))[Kind.PEER].names
        found = set(host.run(command).text.split()) & _certified(held, host.name)
        return tuple(sorted(found - known))

    hosts = [node.name for node in nodes]
    answers = session.fleet.each(ask, hosts=hosts, doing="see from where connections leave")
    return {name: found for name, found in answers.items() if found}


def _certified(held: Generation | None, name: str) -> frozenset[str]:
    """Return what a node's peer certificate names."""
    leaf = held.leaves.get((name, Kind.PEER)) if held else None
    return leaf.names if leaf else frozenset()


def formerly(cluster: ClusterSpec, now: ClusterState, name: str, held: Generation | None) -> tuple[str, ...]:
    """Return where a member is dialled until it restarts, and would not be found by its new certificates."""
    there, node = placed(cluster, now.hosts[name]).node(name), cluster.node(name)
    found = {there.bind, there.advertised} & _certified(held, name)
    return tuple(sorted(found - {node.bind, node.advertised, *node.names}))


def staying(cluster: ClusterSpec, now: ClusterState, name: str, held: Generation | None) -> ClusterSpec:
    """Return the cluster with a member where it runs; Refused where its certificate does not name that."""
    there = placed(cluster, now.hosts[name])
    node = there.node(name)
    if strange := {node.bind, node.advertised} - _certified(held, name):
        said = untrusted.line(", ".join(sorted(strange)), 200)
        raise Refused(
            f"{name} says that it is at {said}, which its certificate does not name; nothing was changed",
            f"see `members`, and `logs --node {name}`",
        )
    return replace(there, ports=cluster.ports)


def named(cluster: ClusterSpec, more: Mapping[str, tuple[str, ...]]) -> ClusterSpec:
    """Give nodes further names."""
    nodes = (replace(node, names=(*node.names, *more.get(node.name, ()))) for node in cluster.nodes)
    return replace(cluster, nodes=tuple(nodes))


def _title(cluster: ClusterSpec, going: Collection[str]) -> str:
    return f"move {', '.join(f'{name} to {cluster.node(name).advertised}' for name in sorted(going))}"


def noted(cluster: ClusterSpec, leaving: Mapping[str, tuple[str, ...]]) -> Iterator[str]:
    """Say how one gets rid of an old address."""
    for name, old in leaving.items():
        yield (
            f"connections of {name} leave from {', '.join(old)} still: its certificates name that as well, and so does "
            f"{cluster.source.name}, as its `names`. Remove it from the host, at once `restart --node {name}`, then take it "
            "out of `names`, and `deploy`; in that order"
        )
