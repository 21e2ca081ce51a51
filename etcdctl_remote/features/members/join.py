"""The stages by which a node joins: as a learner, which is promoted once it has caught up. Pure.

etcd starts a member of an `existing` cluster only if it is in the member list, so it is added first. That is
safe for a learner, which never counts for the quorum, whether it starts or not. No other member is restarted.
A *gate* is a function of a fresh observation. It returns why a stage must still wait, or None.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from ...desired.host.identity import Identity
from ...desired.host.spec import FileSpec, HostSpec
from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec, NodeSpec, Version
from ...engine.rollout import membership, pending_change
from ...engine.rollout.desired_state import DesiredState, as_paths
from ...engine.rollout.first_start import failing_first_starts, set_aside_stages, started_without_log
from ...engine.rollout.install import install_steps
from ...engine.rollout.trials.new_settings import first_trial_start
from ...observed.diagnosis.remedies import wording_of
from ...observed.health import LAG
from ...observed.member.matching import member_at_url, own_peer_url
from ...observed.member.member_state import Member
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.step import Gate, Stage
from ...plan.steps.membership import JoinAsLearner
from ...plan.steps.node import StartEtcd, WriteFiles
from ...values.quantities import size
from ..attach.steps.first_start import CATCH_UP
from . import initial_cluster
from .promote import promote_stages

LEARNER_READY_SHARE = 0.9
"""Share of the leader's log that etcd wants a learner to have (`readyPercentThreshold`)."""

SMALL_DATABASE = 17 << 20
"""Bytes up to which a learner's disk does not show that the database has arrived: an empty one is as large."""


@dataclass(frozen=True)
class Joiner:
    """A node that becomes a member."""

    desired: DesiredState
    node: NodeSpec
    host: HostState
    """Its present state, or its state once the old member's files are removed."""
    members: tuple[Member, ...]
    """The member list just before this node joins."""

    @property
    def url(self) -> str:
        """The peer URL it will have."""
        return self.desired.cluster.peer_url(self.node)

    @property
    def member(self) -> Member | None:
        """The node's entry in the member list; None if it is not listed yet."""
        return member_at_url(self.members, self.url)

    @property
    def started(self) -> bool:
        """Whether its etcd runs as a listed member, or has a log: then its files stay as they are."""
        return (self.host.unit.running and self.member is not None) or self.host.data is Data.MEMBER

    @property
    def members_after(self) -> tuple[Member, ...]:
        """The member list once it has joined; etcd chooses its id."""
        other_members = (member for member in self.members if self.url not in member.peer_urls)
        client_url = self.desired.cluster.client_url(self.node)
        new_member = Member(id=0, name=self.node.name, peer_urls=(self.url,), client_urls=(client_url,))
        return (*other_members, new_member)

    @property
    def host_after(self) -> HostState:
        """The host with the files that joining writes."""
        if self.started:
            return self.host
        return replace(self.host, paths={**self.host.paths, **as_paths(self.spec())})

    def spec(self) -> HostSpec:
        """Return the desired state of its host before the first start, which has no marker and no identity file yet."""
        member_list = initial_cluster.format_members(self.desired.cluster, self.members_after)
        joining = replace(self.desired.membership(self.node), initial_cluster=member_list)
        return self.desired.spec_as(self.node, self.host, joining)


def join(joiner: Joiner, state: ClusterState) -> Iterator[Stage]:
    """Yield the remaining stages of: install, add as a learner, start, wait until it has caught up, promote."""
    name = joiner.node.name
    member = joiner.member
    if member and member.started and not member.learner:
        return
    if not joiner.started:
        yield from _set_aside(joiner, state)
        yield from _install_and_add(joiner, state)
    else:
        yield from _record_ids(joiner)
    yield catch_up_stage(StartEtcd(name), _listed_gate(joiner))
    if member is None or member.learner:
        yield from promote_stages(state, name, joiner.url)


def catch_up_stage(start: StartEtcd, gate: Gate) -> Stage:
    title = f"Start {start.host}, and let it catch up"
    return Stage(title, (start,), gate=gate, until=CatchUp(start.host), deadline=CATCH_UP)


def _record_ids(joiner: Joiner) -> Iterator[Stage]:
    """Plan to write the identity file from the ids in the log, if a reboot started the learner before that file existed."""
    cluster = joiner.desired.cluster
    name = joiner.node.name
    path = cluster.paths.identity
    if path in joiner.host.paths or not joiner.host.ids_in_log:
        return
    cluster_id, member_id = joiner.host.ids_in_log
    if joiner.member and joiner.member.id == member_id:
        file = FileSpec(path, Identity(cluster.name, f"{cluster_id:x}", f"{member_id:x}", name).encode())
        yield Stage(f"Record the ids of {name}", (WriteFiles(name, f"write {path}", (file,)),))


def _set_aside(joiner: Joiner, state: ClusterState) -> Iterator[Stage]:
    """Move aside what an interrupted first start of this node has left.

    A host that was rebooted after the install starts etcd before it is in the member list, and etcd keeps failing.
    """
    cluster = joiner.desired.cluster
    name = joiner.node.name
    joiner_state = replace(state, hosts={name: joiner.host})
    stopping = (
        failing_first_starts(joiner_state, [name]) if joiner.member else started_without_log(joiner_state)
    )
    stages = set_aside_stages(cluster, joiner_state, stopping, _no_log_gate(name))
    yield from (stage for stage in stages if stage.steps)


def _install_and_add(joiner: Joiner, state: ClusterState) -> Iterator[Stage]:
    """Install etcd and add the learner. For a voter that was added by hand, only record its id."""
    name = joiner.node.name
    spec = joiner.spec()
    install = (
        *install_steps(joiner.desired, spec, joiner.host),
        first_trial_start(joiner.desired, state, spec),
    )
    added_by_hand = joiner.member is not None and not joiner.member.learner
    is_blank = _blank_gate(name)
    gate = is_blank if added_by_hand else conditions.all_gates(is_blank, _addable_gate(joiner))
    yield Stage(f"Install on {name}", install, gate=gate)
    title = (
        f"Set up {name} as the voter that was already added" if added_by_hand else f"Add {name} as a learner"
    )
    yield Stage(title, (replace(_add_step(joiner, state), listed=added_by_hand),), gate=gate)


def _add_step(joiner: Joiner, state: ClusterState) -> JoinAsLearner:
    """Build the step that adds the node, using its own etcdctl against the healthy voters."""
    cluster = joiner.desired.cluster
    nodes = membership.nodes_by_id(cluster, state)
    voter_nodes = [nodes[member.id] for member in state.voters if member.id in nodes]
    healthy = [node for node in voter_nodes if node.name in state.serving]
    endpoints = ",".join(cluster.endpoint(node.advertised) for node in healthy)
    etcdctl = cluster.paths.argv(endpoints)
    return JoinAsLearner(joiner.node.name, joiner.url, cluster.name, cluster.paths.identity, etcdctl)


def _no_log_gate(name: str) -> Gate:
    def gate(state: ClusterState) -> str | None:
        host = state.hosts.get(name)
        if host is None:
            return f"{name}: {state.why_unseen(name)}"
        return f"{name} has started since the plan was made" if host.data is Data.MEMBER else None

    return gate


def _blank_gate(name: str) -> Gate:

    def gate(state: ClusterState) -> str | None:
        host = state.hosts.get(name)
        if host is None:
            return f"{name}: {state.why_unseen(name)}"
        if host.unit.running:
            return f"{name}: an etcd is already running there"
        if not (host.data.blank or host.data is Data.NO_LOG):
            return f"{name}: its data directory must be empty, but its state is '{host.data}'"
        return None

    return gate


def _addable_gate(joiner: Joiner) -> Gate:
    advice = ": fix that, or replace a lost voter with `replace-node --name NODE`, which removes it first"
    return lambda state: why_not_addable(joiner.desired.cluster, joiner.node, state, advice)


def why_not_addable(
    cluster: ClusterSpec, node: NodeSpec, state: ClusterState, advice: str = ""
) -> str | None:
    """Say why etcd would not add a node; `advice` is appended if too few voters are healthy."""
    if not state.has_quorum:
        return "the cluster has no quorum (no member answers a linearizable read)"
    if len(state.cluster_ids) > 1:
        return f"{len(state.cluster_ids)} different clusters respond"
    peer = own_peer_url(cluster, state, node)
    other_members = (member for member in state.members if peer not in member.peer_urls)
    if blocker := next(
        (member for member in other_members if member.learner or member.has_invalid_peer_url), None
    ):
        blocker_name = blocker.name or f"{blocker.id:x}"
        if blocker.learner:
            return (
                f"{blocker_name} is a learner, and etcd has only one at a time: "
                f"{_ways_to_end_join(cluster, state, blocker)} before you add {node.name}"
            )
        return (
            f"{blocker_name} has an unusable peer URL in the member list, and a new member needs all peer URLs: "
            f"run `remove-node --name {blocker_name}` before you add {node.name}"
        )
    if member_at_url(state.members, peer):
        return None
    reason = _why_too_few(state)
    return reason + advice if reason else None


def _ways_to_end_join(cluster: ClusterSpec, state: ClusterState, learner: Member) -> str:
    """Name the command that finishes a learner's join, and the one that cancels it."""
    node = membership.nodes_by_id(cluster, state).get(learner.id)
    if node is None:
        return f"run `remove-node --name {learner.name or f'{learner.id:x}'}`"
    if not allows(cluster, "add-node"):
        return str(wording_of(cluster, state).replace(node.name))
    return f"run `{pending_change.command_to_join(state, node.name)}` (or `remove-node --name {node.name}`)"


def _why_too_few(state: ClusterState) -> str | None:
    """Say that too few voters are healthy for etcd to add a member; None if there are enough.

    etcd needs as many as the quorum of a cluster with one more voter. Before 3.5.30 and 3.6.11, it needs all.
    """
    voters = state.voters
    unhealthy = membership.silent_voters(state)
    is_old = any(_needs_all_voters(host.endpoint.version) for host in state.hosts.values() if host.endpoint)
    needed = len(voters) if is_old or len(voters) == 1 else quorum(len(voters) + 1)
    if len(voters) - len(unhealthy) >= needed:
        return None
    return f"etcd adds a member only if {needed} of {len(voters)} voters are healthy (unhealthy: {', '.join(unhealthy)})"


def _needs_all_voters(version: str) -> bool:
    """Whether this version adds no member while any voter is unavailable (etcd-io/etcd#21667)."""
    try:
        running = Version.parse_leading(version)
    except ValueError:
        return True
    fixed_in = {"3.5": Version(3, 5, 30), "3.6": Version(3, 6, 11)}.get(running.minor_version)
    return (running < fixed_in) if fixed_in else (running.minor_version == "3.4")  # 3.4 has no fix


def _listed_gate(joiner: Joiner) -> Gate:
    """Require that the node is in the member list: otherwise its etcd would find no cluster to join."""

    def gate(state: ClusterState) -> str | None:
        if joiner.host.data is Data.MEMBER and joiner.member:
            return None
        member = member_at_url(state.members, joiner.url)
        return None if member else f"{joiner.node.name} is not in the member list at {joiner.url}"

    return gate


@dataclass
class CatchUp:
    """A gate that opens once a learner has applied nearly all entries. Until then it reports progress and time left.

    etcd does not respond until it has caught up. It first receives the whole database, which is seen on its disk.
    That transfer often loses the request by which the learner announces itself. It then stays silent until it asks
    again, after 5 s and two election timeouts (`publishV3` in server/etcdserver/server.go), however small the database.
    """

    node: str
    first: dict[str, tuple[float, int]] = field(default_factory=dict)
    """Under "bytes" and "entries": the time and the count of the first observation, from which the speed is computed."""

    def __call__(self, state: ClusterState) -> str | None:
        host = state.hosts.get(self.node)
        if host is None or not host.unit.running:
            return conditions.name_unhealthy(state, self.node)
        if host.endpoint is None:
            download = self._describe_download(state, host.db_file_bytes)
            return download or conditions.name_unhealthy(state, self.node)
        furthest = state.commit_index
        applied = host.endpoint.raft_applied
        is_close = furthest - applied <= LAG and applied >= LEARNER_READY_SHARE * furthest
        if host.health.serves_reads or is_close:
            return None
        pace = self._describe_pace("entries", state, applied, furthest, lambda rate: f"{rate:.0f}")
        return f"{self.node} has applied {applied} of {furthest} entries{pace}"

    def _describe_download(self, state: ClusterState, received: int) -> str:
        total = state.largest_database
        if not received or total <= SMALL_DATABASE:
            return ""
        if received >= total:
            return f"{self.node} has received the database ({size(received)}) and is loading it"
        pace = self._describe_pace("bytes", state, received, total, size)
        return f"{self.node} has received {size(received)} of the database's {size(total)}{pace}"

    def _describe_pace(
        self, unit: str, state: ClusterState, count: int, total: int, show: Callable[[float], str]
    ) -> str:
        """Report the speed since the first observation, and the time left; empty while there is no progress."""
        first_time, first_count = self.first.setdefault(unit, (state.taken_at, count))
        rate = (count - first_count) / max(state.taken_at - first_time, 0.001)
        return f", {show(rate)} per second, about {(total - count) / rate:.0f} s left" if rate > 0 else ""
