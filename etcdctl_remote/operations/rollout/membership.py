"""Whom a task about members means, what the member list will say, and who confirms it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from ...desired.host.hostspec import UNIT_PATH
from ...desired.host.render import systemd
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Failed, Refused, UsageError
from ...observed import data_loss
from ...observed.matching import at as at
from ...observed.matching import member_of as member_of
from ...observed.matching import name_back, other_port
from ...observed.matching import peer_url as peer_url
from ...observed.matching import way_back as way_back
from ...observed.state import ClusterState, Data, HostState, Member, quorum
from ...plan.board import board
from ...plan.permit import refuse_hopeless, risks
from ...plan.reconcile import unit_step
from ...plan.step import Gate, Plan, Stage, Step
from ..ownership import identity_path
from ..session import Session
from .canary import watched

CONFIRMED = 60.0
"""Seconds for a change of the list to be seen by a majority: an election may come between."""

_INITIAL_CLUSTER = re.compile(r"^(  --initial-cluster=|  \"--initial-cluster=).*?( \\)?$", re.M)


@dataclass(frozen=True)
class Target:
    """Whom a task is about: a node, a member, or a node that is one."""

    name: str
    """As the gate calls it: the node, or what the member calls itself, or its id in hex."""
    node: NodeSpec | None
    member: Member | None


def claimed_ids(host: HostState | None) -> set[int]:
    """Return the member ids that a host claims: by what its etcd answers, and by its marker."""
    ids = (host.member_id, host.marker.member_id if host.marker else None) if host else ()
    return {each for each in ids if each is not None}


def lost_data(member: Member, host: HostState) -> bool:
    """Whether a member had data once, and its host has none: the leader counts on entries that it has lost."""
    return host.data is not Data.MEMBER and (member.started or member.id in claimed_ids(host))


def silent_voters(now: ClusterState) -> list[str]:
    """Name the voters that do not serve."""
    serving = {host.member_id for host in now.hosts.values() if host.serving}
    return [voter.name or f"{voter.id:x}" for voter in now.voters if voter.id not in serving]


def elsewhere(cluster: ClusterSpec, now: ClusterState) -> dict[str, Member]:
    """Find the voters that are listed at another peer URL than the inventory gives their nodes."""
    found = ((node, member_of(cluster, now, node)) for node in cluster.nodes)
    return {
        node.name: member
        for node, member in found
        if member
        and member.started
        and not member.learner
        and peer_url(cluster, node) not in ("", *member.peer_urls)
    }


def refuse_elsewhere(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse where members are elsewhere than the inventory has them: who joins may not find them there."""
    if away := elsewhere(cluster, now):
        raise Refused(
            f"{', '.join(away)}: the inventory has another address; nothing was changed",
            "; ".join(dict.fromkeys(way_back(cluster, cluster.node(name), away[name]) for name in away)),
            {name: f"is at {' '.join(member.peer_urls)}" for name, member in away.items()},
        )


def ported(cluster: ClusterSpec, now: ClusterState) -> dict[str, Member]:
    """Find those of them that are at their node's address, with another peer port: `deploy` moves them."""
    away = elsewhere(cluster, now)
    return {name: away[name] for name in away if other_port(cluster, cluster.node(name), away[name])}


def misnamed(cluster: ClusterSpec, now: ClusterState) -> dict[str, str]:
    """Find the nodes whose hosts are this cluster's members of other names."""
    marks = {name: host.marker for name, host in now.hosts.items() if host.marker}
    return {
        name: f"is the member {mark.name}, not {name}: {name_back(cluster, name, mark.name)}"
        for name, mark in marks.items()
        if mark.cluster == cluster.name and mark.name not in ("", name)
    }


def owners(cluster: ClusterSpec, now: ClusterState) -> dict[int, NodeSpec]:
    """Map the ids of members to their nodes."""
    found = ((member_of(cluster, now, node), node) for node in cluster.nodes)
    return {member.id: node for member, node in found if member}


def called(now: ClusterState, member: Member) -> str:
    """Name a member as the gate does."""
    return dict(zip((m.id for m in now.members), board(now).members, strict=True))[member.id].name


def find(cluster: ClusterSpec, now: ClusterState, name: str) -> Target:
    """Find whom a task names: a node, or a member of no node by its name or its id; UsageError if nobody."""
    node = next((node for node in cluster.nodes if node.name == name), None)
    if node:
        member = member_of(cluster, now, node)
        refuse_mistaken(cluster, now, node, member)
        return Target(called(now, member) if member else name, node, member)
    nodes = owners(cluster, now)
    ghosts = [member for member in now.members if member.id not in nodes]
    same = [member for member in ghosts if name in (member.name, f"{member.id:x}")]
    if len(same) > 1:
        ids = ", ".join(f"{member.id:x}" for member in same)
        raise UsageError(f"{len(same)} members call themselves {name}", f"name one by its id: {ids}")
    if same:
        return Target(called(now, same[0]), None, same[0])
    owner = next((nodes[m.id].name for m in now.members if m.id in nodes and name == f"{m.id:x}"), "")
    if owner:
        raise UsageError(f"member {name} is the node {owner}", f"name it so: --name {owner}")
    known = [node.name for node in cluster.nodes] + [member.name or f"{member.id:x}" for member in ghosts]
    raise UsageError(f"there is no node and no member {name}; nothing was changed", f"of: {', '.join(known)}")


def nobody(cluster: ClusterSpec, now: ClusterState, name: str) -> bool:
    """Whether no node has this name, and no listed member this name or id."""
    called = {each for member in now.members for each in (member.name, f"{member.id:x}")}
    return name not in called | {node.name for node in cluster.nodes}


def refuse_mistaken(cluster: ClusterSpec, now: ClusterState, node: NodeSpec, member: Member | None) -> None:
    """Refuse a node of which it is not certain which member it is: another one would go in its place."""
    if seen := list(_mistakable(cluster, now, node, member)):
        raise Refused(
            f"it is not certain which member {node.name} is; nothing was changed",
            "`members` shows them all; a member goes by its id, too",
            {node.name: "; ".join(seen)},
        )


def _mistakable(
    cluster: ClusterSpec, now: ClusterState, node: NodeSpec, member: Member | None
) -> Iterator[str]:
    host = now.hosts.get(node.name)
    if host and host.marker and host.marker.name and host.marker.name != node.name:
        back = name_back(cluster, node.name, host.marker.name)
        yield f"its host is marked as the member {host.marker.name}: {back}"
    if member:
        yield from _doubtful(cluster, now, node, member)
    nodes = owners(cluster, now)
    for same in now.members:
        if same.name == node.name and (member is None or same.id != member.id):
            own = nodes.get(same.id)
            way = f"it is {own.name}'s" if own else f"`remove-node --name {same.id:x}` first"
            yield f"member {same.id:x} at {' '.join(same.peer_urls)} calls itself {node.name}, too: {way}"
    ghosts = [each for each in now.members if each.id not in nodes]
    if member is None and host is None and ghosts:
        found = ", ".join(f"{each.id:x} ({each.name or 'never started'})" for each in ghosts)
        yield f"its host does not tell, and these are of no node: {found}. Is it one of them? `remove-node` that first"


def _doubtful(cluster: ClusterSpec, now: ClusterState, node: NodeSpec, member: Member) -> Iterator[str]:
    """What speaks against a member that was found by its id."""
    twice = [name for name, host in now.hosts.items() if name != node.name and member.id in claimed_ids(host)]
    if twice:
        yield f"{', '.join(twice)} says that it is member {member.id:x}, too: one is a copy of the other's disk"
    if member.name not in ("", node.name) and peer_url(cluster, node) not in member.peer_urls:
        yield f"member {member.id:x} calls itself {member.name}, at {' '.join(member.peer_urls)}"


def refuse_no_quorum(cluster: ClusterSpec, now: ClusterState) -> None:
    """Nobody can change members, or be sure of the list, without a quorum."""
    if not now.has_quorum:
        why = {
            name: host.endpoint_error or host.members_error or f"etcd is {host.unit.active}"
            for name, host in now.hosts.items()
        }
        why |= now.unreachable
        raise Refused(
            f"{cluster.name}: no member answers a linearizable read, so nobody can tell who is a member; "
            "nothing was changed",
            f"`status` says what is wrong; get the quorum back first: {data_loss.way_out(cluster, now)}",
            why,
        )


# -- the others' view --------------------------------------------------------------------------


def confirmed(now: ClusterState, says: Callable[[Sequence[Member]], str | None], but: str = "") -> str | None:
    """Say why it is not so by the lists of a majority of the voters, each its own linearizable read."""
    told = {
        name: host.members
        for name, host in now.hosts.items()
        if host.serving and host.members and name != but
    }
    for name, members in sorted(told.items()):
        if reason := says(members):
            return f"by {name}: {reason}"
    voters = max((sum(not m.learner for m in members) for members in told.values()), default=0)
    if not told or len(told) < quorum(voters):
        return f"only {len(told)} of {voters} voters say what the member list is"
    return None


def absent(member: Member, name: str) -> Gate:
    """A majority of the others no longer lists a member."""

    def says(members: Sequence[Member]) -> str | None:
        still = any(each.id == member.id for each in members)
        return f"{name} ({member.id:x}) is listed" if still else None

    return lambda now: confirmed(now, says, but=name)


def voter_at(url: str, name: str) -> Gate:
    """A majority lists a voter at a peer URL."""

    def says(members: Sequence[Member]) -> str | None:
        found = at(members, url)
        if found is None:
            return f"{name} is not listed at {url}"
        return f"{name} is a learner still" if found.learner else None

    return lambda now: confirmed(now, says)


def listed_at(url: str, name: str, now: ClusterState) -> Gate:
    """A majority, of the others where there are any, lists a member at a peer URL."""

    def says(members: Sequence[Member]) -> str | None:
        return None if at(members, url) else f"{name} is not listed at {url} yet"

    return lambda later: confirmed(later, says, but=name if len(now.voters) > 1 else "")


def not_leading(name: str, member: int | None) -> Gate:
    """Somebody leads by what the members say, and it is not `name`: the leader's own host may be out of reach."""

    def gate(now: ClusterState) -> str | None:
        leaders = {host.endpoint.leader for host in now.hosts.values() if host.endpoint} - {0}
        if not leaders:
            return "no leader is seen"
        return f"{name} leads still" if member in leaders else None

    return gate


def asked(now: ClusterState, but: Collection[str] = ()) -> tuple[str, tuple[str, ...]]:
    """Choose the voter that is told of a change, the leader if it may be: its node, and etcdctl there."""
    able = [
        name for name, host in sorted(now.hosts.items()) if host.serving and host.told and name not in but
    ]
    able.sort(key=lambda name: name != now.leader)
    told = now.hosts[able[0]].told if able else None
    if told is None:
        raise Refused(
            "no other member answers, so nobody can be told of the change; nothing was changed",
            "see `status`",
        )
    return able[0], told.argv


# -- initial-cluster ---------------------------------------------------------------------------


def initial_cluster(cluster: ClusterSpec, members: Sequence[Member]) -> str:
    """etcd's `initial-cluster` for these members, sorted as the inventory's is.

    Of two that call themselves the same etcd would make one: they go by their ids. It finds members that are
    there by their URLs (`ValidateClusterAndAssignIDs`), so the name of another is only for whoever reads it.
    """
    nodes = {peer_url(cluster, node): node.name for node in cluster.nodes}
    named = Counter(member.name for member in members)
    pairs = sorted(
        (nodes.get(url) or (m.name if named[m.name] == 1 and m.name else f"{m.id:x}"), url)
        for m in members
        for url in m.peer_urls
    )
    return ",".join(f"{name}={url}" for name, url in pairs)


def relisting(
    cluster: ClusterSpec, now: ClusterState, members: Sequence[Member], joined: Mapping[str, HostState]
) -> Stage:
    """Plan to write `initial-cluster` into the units of these members, and of the hosts that have `joined` by then.

    On disk only: etcd does not read it as long as it has its data.
    """
    nodes, wanted = owners(cluster, now), initial_cluster(cluster, members)
    staying = {nodes[member.id].name for member in members if member.id in nodes}
    hosts = {name: host for name, host in now.hosts.items() if name in staying and host.told}
    steps: list[Step] = []
    for name, host in sorted({**hosts, **joined}.items()):
        unit = host.paths.get(UNIT_PATH)
        if unit and unit.text and (text := relisted(unit.text, wanted)) != unit.text:
            steps.append(unit_step(name, FileSpec(UNIT_PATH, text.encode()), host))
    return Stage("Write the new list of members into all units; no restart", tuple(steps))


def relisted(unit: str, wanted: str) -> str:
    """The unit with another `initial-cluster`, and nothing else changed."""
    line = systemd(f"--initial-cluster={wanted}")
    return _INITIAL_CLUSTER.sub(lambda found: f"  {line}{found[2] or ''}", unit)


def marks(cluster: ClusterSpec) -> tuple[str, str]:
    """Name what says on a host which member it is: the marker, and the file it points to."""
    return f"{cluster.paths.config}/member", identity_path(cluster)


# -- carrying out ---------------------------------------------------------------------------------


def told_risks(todo: Plan) -> Plan:
    """The plan with what it may cost among its notes; Refused where it could not be carried out to its end."""
    refuse_hopeless(todo)
    return replace(todo, notes=(*todo.notes, *(risk.value for risk in risks(todo) if risk.named)))


def execute(session: Session, todo: Plan) -> None:
    """Carry a plan out, and measure what applications see of it."""
    with watched(session, todo):
        session.execute(todo)


def verify_done(left: Plan, message: str) -> None:
    """Fail if a plan that was made after the change still has steps."""
    if left:
        steps = {step.host: str(step) for stage in left.stages for step in stage.steps}
        raise Failed(message, "run it again; it goes on from here", steps)
