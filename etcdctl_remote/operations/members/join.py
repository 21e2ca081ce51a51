"""The stages by which one node becomes a member: as a learner, which votes only once it has caught up. Pure.

etcd lets nobody start as part of an `existing` cluster before the list has it, so the member is added
first. As a learner that is no danger: it counts for no quorum, whether it ever starts or not.
No process of another member is touched.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from ...desired.host.hostspec import Membership, host_spec
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import NodeSpec, Version, url
from ...errors import Refused
from ...observed.state import ClusterState, Data, HostState, Member, quorum
from ...plan import gates
from ...plan.board import LAG
from ...plan.permit import over
from ...plan.step import Gate, Stage
from ...plan.steps.membership import JoinAsLearner, RemoveMember
from ...plan.steps.node import Remove, StartEtcd
from ...quantities import size
from ..ownership import identity_path
from ..rollout import membership
from ..rollout.check_settings import installed
from ..rollout.desired_state import Wish
from ..rollout.first_start import clearing, failing
from ..rollout.planner import installing
from .promote import promoting

CATCH_UP = 3600.0
"""Seconds for a learner to take in a whole database: 8 GB over a slow link."""

NEAR = 0.9
"""Share of the leader's log that etcd wants a learner to have (`readyPercentThreshold`)."""


@dataclass(frozen=True)
class Joiner:
    """A node that becomes a member."""

    want: Wish
    node: NodeSpec
    host: HostState
    """As it is, or as it will be once what was there is taken away."""
    others: tuple[Member, ...]
    """Who is listed by then, without it."""
    mine: Member | None = None
    """Its entry, if it is listed already."""

    @property
    def url(self) -> str:
        """The peer URL it will have."""
        return self.want.cluster.peer_url(self.node)

    @property
    def listing(self) -> tuple[Member, ...]:
        """Who is listed then, with it."""
        return (*self.others, self.mine or newcomer(self.want, self.node))

    def spec(self) -> HostSpec:
        """Say what its host should look like before its first start: no marker yet, and no identity."""
        cluster, generation = self.want.cluster, self.want.generation
        whole = membership.initial_cluster(cluster, self.listing)
        return host_spec(
            cluster,
            self.node,
            Membership(generation.token, "existing", initial_cluster=whole),
            generation.node_files(self.node.name),
            dropins=self.host.dropins_hash,
            arch=self.host.arch,
            systemd=self.host.systemd,
        )


def newcomer(want: Wish, node: NodeSpec) -> Member:
    """Imagine a member that is not added yet."""
    return Member(0, node.name, (want.cluster.peer_url(node),), (want.cluster.client_url(node),))


def join(joiner: Joiner, now: ClusterState) -> Iterator[Stage]:
    """Install, add as a learner, start, let it catch up, promote: whatever of it is still to do."""
    name, mine, begun = joiner.node.name, joiner.mine, joiner.host.data is Data.MEMBER
    if mine and not mine.learner and mine.started:
        return
    if mine and lost(joiner):
        yield from _off(joiner, mine, now)
        joiner, mine = replace(joiner, mine=None), None
    if not joiner.host.unit.running and not begun:
        yield from _clear(joiner, now)
        spec = joiner.spec()
        install = [*installing(joiner.want, spec, joiner.host), installed(joiner.want, now, spec)]
        by_hand = mine is not None and not mine.learner
        untouched = _untouched(joiner)
        gate = untouched if by_hand else gates.every(untouched, may_join(joiner))
        yield Stage(f"Install on {name}", tuple(install), gate=gate)
        title = f"Make {name} the voter that was added" if by_hand else f"Add {name} as a learner"
        yield Stage(title, (replace(_add(joiner, now), listed=by_hand),), gate=gate)
    yield Stage(
        f"Start {name}, and let it catch up",
        (StartEtcd(name),),
        gate=_listed(joiner),
        until=CatchUp(name),
        deadline=CATCH_UP,
    )
    if mine is None or mine.learner:
        yield from promoting(now, name, joiner.url)


def lost(joiner: Joiner) -> bool:
    """Whether a learner has had data once, which is gone: its leader would count on what it has forgotten."""
    mine, host = joiner.mine, joiner.host
    known = host.marker is not None and mine is not None and host.marker.member_id == mine.id
    return mine is not None and mine.learner and host.data is not Data.MEMBER and (mine.started or known)


def _off(joiner: Joiner, mine: Member, now: ClusterState) -> Iterator[Stage]:
    """Take our own learner off the list: it votes for nothing."""
    name = joiner.node.name
    via, etcdctl = membership.asked(now, but=[name])
    step = RemoveMember(via, name, mine.id, etcdctl)
    yield Stage(
        f"Take the learner {name} off the list: its data is gone",
        (step,),
        gate=over((step,)),
        until=membership.absent(mine, name),
        deadline=membership.CONFIRMED,
    )
    marks = membership.marks(joiner.want.cluster)
    forget = Remove(name, f"remove {', '.join(marks)}", marks)
    yield Stage(f"Forget on {name} which member it was", (forget,), gate=_unlisted(joiner))


def _unlisted(joiner: Joiner) -> Gate:
    """Nobody lists a member at its address, and nothing runs or lies there."""
    untouched = _untouched(joiner)

    def gate(now: ClusterState) -> str | None:
        if not now.members:
            return "no member says who is listed"
        listed = membership.at(now.members, joiner.url)
        return f"member {listed.id:x} is listed at {joiner.url}" if listed else untouched(now)

    return gate


def _clear(joiner: Joiner, now: ClusterState) -> Iterator[Stage]:
    """Set aside a first start of its own that was cut off where etcd does not go on from."""
    cluster, name = joiner.want.cluster, joiner.node.name
    alone = replace(now, hosts={name: joiner.host})
    stopping = failing(alone, [name])
    yield from (stage for stage in clearing(cluster, alone, stopping, _listed(joiner)) if stage.steps)


def _add(joiner: Joiner, now: ClusterState) -> JoinAsLearner:
    """Build the step that adds it, by its own etcdctl against the voters that serve."""
    cluster = joiner.want.cluster
    nodes = membership.owners(cluster, now)
    serve = [
        node
        for member in now.voters
        if (node := nodes.get(member.id)) and (host := now.hosts.get(node.name)) and host.serving
    ]
    endpoints = ",".join(url(node.advertised, cluster.ports.client) for node in serve)
    pki = f"{cluster.paths.config}/pki/current"
    etcdctl = (
        f"{cluster.paths.bin}/etcdctl",
        f"--endpoints={endpoints}",
        f"--cacert={pki}/ca.crt",
        f"--cert={pki}/etcdctl.crt",
        f"--key={pki}/etcdctl.key",
    )
    return JoinAsLearner(joiner.node.name, joiner.url, cluster.name, identity_path(cluster), etcdctl)


def _untouched(joiner: Joiner) -> Gate:
    """What the host holds is what it held when this was planned, and nothing runs there."""
    name = joiner.node.name

    def gate(now: ClusterState) -> str | None:
        host = now.hosts.get(name)
        if host is None:
            return f"{name}: {now.unreachable.get(name, 'not observed')}"
        if host.unit.running:
            return f"{name}: an etcd runs there"
        if not (host.data.blank or host.data.unfinished):
            return f"{name}: its data directory holds {host.data}: it must be proven empty"
        return None

    return gate


def may_join(joiner: Joiner) -> Gate:
    """There is a quorum, one cluster, no learner but this one, and as many voters serve as etcd wants to see."""
    return lambda now: unaddable(joiner, now, way=": mend it, or `replace-node` it, which removes first")


def unaddable(joiner: Joiner, now: ClusterState, way: str = "") -> str | None:
    """Say why etcd would not add a node, and which `way` leads on where too few voters serve."""
    if not now.has_quorum:
        return "no member answers a linearizable read: the quorum is lost"
    if len(now.cluster_ids) > 1:
        return f"{len(now.cluster_ids)} different clusters answer"
    learners = [m for m in now.members if m.learner and joiner.url not in m.peer_urls]
    if learners:
        other = learners[0].name or f"{learners[0].id:x}"
        return f"{other} is a learner: `promote` it, or `remove-node --name {other}`, before {joiner.node.name} is added"
    if odd := [m for m in now.members if m.odd and joiner.url not in m.peer_urls]:
        other = odd[0].name or f"{odd[0].id:x}"
        return (
            f"{other} is listed at an address that no member has, and who joins needs all addresses: "
            f"`remove-node --name {other}` before {joiner.node.name} is added"
        )
    few = None if membership.at(now.members, joiner.url) else _too_few(now)
    return few and few + way


def _too_few(now: ClusterState) -> str | None:
    """Say why etcd would add nobody: it wants a majority of one more to be there, before 3.5.30 and 3.6.11 all."""
    voters = now.voters
    serving = {host.member_id for host in now.hosts.values() if host.serving}
    away = [voter.name or f"{voter.id:x}" for voter in voters if voter.id not in serving]
    careful = any(_wants_all(host.endpoint.version) for host in now.hosts.values() if host.endpoint)
    need = len(voters) if careful or len(voters) == 1 else quorum(len(voters) + 1)
    if len(voters) - len(away) >= need:
        return None
    return f"{', '.join(away)} does not serve, and etcd adds nobody unless {need} of {len(voters)} voters do"


def _wants_all(version: str) -> bool:
    """Whether this release adds nobody while any voter is away (etcd-io/etcd#21667)."""
    try:
        running = Version.leading(version)
    except ValueError:
        return True
    mended = {"3.5": Version(3, 5, 30), "3.6": Version(3, 6, 11)}.get(running.line)
    return running < mended if mended else running.line == "3.4"


def _listed(joiner: Joiner) -> Gate:
    """It is in the list: a member that is not would find no cluster to join."""

    def gate(now: ClusterState) -> str | None:
        if joiner.host.data is Data.MEMBER and joiner.mine:
            return None
        found = membership.at(now.members, joiner.url)
        return None if found else f"{joiner.node.name} is not listed at {joiner.url}"

    return gate


@dataclass
class CatchUp:
    """A learner has applied nearly all that the others have; says how far it is, how fast, and how long yet.

    etcd is silent until it has caught up. What it is sent first, the whole database, is seen on its disk.
    """

    node: str
    first: dict[str, tuple[float, int]] = field(default_factory=dict)
    """When it was first seen with how many bytes, and with how many entries."""

    def __call__(self, now: ClusterState) -> str | None:
        host = now.hosts.get(self.node)
        if host is None or not host.unit.running:
            return gates.why_silent(now, self.node)
        if host.endpoint is None:
            return self._takes_in(now, host.taken_in) or gates.why_silent(now, self.node)
        furthest, applied = now.furthest, host.endpoint.raft_applied
        if host.serving or (furthest - applied <= LAG and applied >= NEAR * furthest):
            return None
        pace = self._pace("entries", now, applied, furthest, lambda rate: f"{rate:.0f}")
        return f"{self.node} has applied {applied} of {furthest} entries{pace}"

    def _takes_in(self, now: ClusterState, there: int) -> str:
        """Say how much of the database has arrived; empty while none has."""
        whole = max((h.endpoint.db_size for h in now.hosts.values() if h.endpoint), default=0)
        if not there:
            return ""
        if there >= whole:
            return f"{self.node} has the database, {size(there)}, and reads it"
        return f"{self.node} has {size(there)} of the database's {size(whole)}{self._pace('bytes', now, there, whole, size)}"

    def _pace(
        self, what: str, now: ClusterState, there: int, whole: int, spelt: Callable[[float], str]
    ) -> str:
        """Say how fast it gains since it was first seen, and how long yet; empty while it does not."""
        since, before = self.first.setdefault(what, (now.taken_at, there))
        rate = (there - before) / max(now.taken_at - since, 0.001)
        return f", {spelt(rate)} a second, about {(whole - there) / rate:.0f} s more" if rate > 0 else ""


def refuse_taken(want: Wish, now: ClusterState, node: NodeSpec) -> None:
    """Refuse an address that another member has."""
    peer = want.cluster.peer_url(node)
    found = membership.at(now.members, peer)
    mine = membership.member_of(want.cluster, now, node)
    host = now.hosts.get(node.name)
    if mine and found is None:
        anew = host is not None and host.data is not Data.MEMBER
        raise Refused(
            f"{node.name} is member {mine.id:x} at {' '.join(mine.peer_urls)}, the inventory gives it {peer}; "
            "nothing was changed",
            f"its host has no data of that one: `replace-node --name {node.name}`"
            if anew
            else membership.way_back(want.cluster, node, mine),
        )
    own = {host.member_id, host.marker.member_id if host.marker else None} if host else set()
    if found and found.started and found.name != node.name and found.id not in own:
        raise Refused(
            f"{peer} is the address of member {found.id:x} ({found.name}), not of {node.name}; nothing was changed",
            "see `members`: `remove-node` that one first, or give the node another address or its old name",
        )


def listed_with(members: Sequence[Member], joiner: Joiner) -> tuple[Member, ...]:
    """The list once it has joined."""
    return (*(m for m in members if joiner.url not in m.peer_urls), newcomer(joiner.want, joiner.node))
