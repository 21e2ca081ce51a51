"""A member list that changes: learners, promotions, removals, members that never started.

It models what planners depend on. A joining member needs the exact member list in its unit. A member that is listed at a
wrong address is unreachable. A learner neither votes nor answers linearizable reads. A removed member exits and never
returns. No member can be added while too few voters serve.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from etcdctl_remote.desired.host.identity import Identity, cluster_id, member_id
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.observed.member.member_state import Member
from etcdctl_remote.observed.state import HostState, quorum
from etcdctl_remote.plan.step import Step
from etcdctl_remote.plan.steps.membership import JoinAsLearner, MoveMember, PromoteMember, RemoveMember
from tests.simulation.machine import Machine
from tests.simulation.observation import listed_member
from tests.simulation.parts.part import Part

CHANGES = JoinAsLearner | MoveMember | PromoteMember | RemoveMember


@dataclass
class MemberEntry:
    """One line of the member list."""

    id: int
    name: str
    peer: str
    learner: bool = False
    started: bool = True


@dataclass
class Membership(Part):
    """The member list. Until `list_founders` fills it, every machine is a voter."""

    roster: dict[int, MemberEntry] = field(default_factory=dict)  # the member list, by ID
    member_id_on: dict[str, int] = field(default_factory=dict)
    """The ID of the member whose data each machine has."""
    ids_that_had_data: set[int] = field(default_factory=set)
    """The IDs of the members that have ever had data. None of them may start empty again."""
    cluster: int = 0  # the cluster's ID
    most_learners: int = 0  # the most learners that the list has had at once
    removed_leading: list[str] = field(default_factory=list)
    """The members that were the leader when their removal was requested."""
    loads_slowly: bool = False
    """Whether a process needs time to load its data."""
    loses_leaders_removal: bool = False
    """Whether a removal of the leader is lost in the election that it causes."""
    outages: list[str] = field(default_factory=list)
    """The steps after which no leader could be elected."""
    free_ids: Iterator[int] = field(default_factory=lambda: iter(range(0xABC0, 0xFFFF)))
    """The IDs for new members. An `itertools.count` would not do, because Python 3.14 cannot copy one."""

    # -- the member list -----------------------------------------------------------------------

    def list_founders(self) -> None:
        """Begin the member list with all machines, as members of the cluster that serves."""
        token = self._leaders_token()
        for name, machine in self.world.machines.items():
            id = member_id([machine.peer], token or machine.flag("initial-cluster-token"))
            self.roster[id] = MemberEntry(id, name, machine.peer)
            self.ids_that_had_data.add(id)
            if machine.token == token:
                self.member_id_on[name] = id
        self.cluster = cluster_id(list(self.roster))

    def _leaders_token(self) -> str:
        return self.world.machines[self.world.leader].token if self.world.leader else ""

    def entry(self, name: str) -> MemberEntry | None:
        return self.roster.get(self.member_id_on.get(name, 0))

    def votes(self, name: str) -> bool:
        entry = self.entry(name)
        return not self.roster or (entry is not None and not entry.learner)

    def voters(self) -> list[MemberEntry]:
        return [entry for entry in self.roster.values() if not entry.learner]

    def serving_voters(self) -> int:
        """Return the number of voters that serve."""
        return sum(self.votes(machine.name) for machine in self.world.serving())

    def majority(self) -> int:
        return quorum(len(self.voters() if self.roster else self.world.machines))

    def listing(self) -> tuple[Member, ...]:
        members = (
            listed_member(entry.id, entry.name, entry.peer, has_started=entry.started, learner=entry.learner)
            for entry in self.roster.values()
        )
        return tuple(sorted(members, key=lambda member: member.id))

    # -- what etcd does ------------------------------------------------------------------------

    def reachable(self, members: list[Machine]) -> list[Machine]:
        if not self.roster:
            return members
        # A member that is listed at a wrong address is unreachable. That does not matter in a cluster of one.
        awake = [m for m in members if not m.loading]
        alone = len(self.roster) == 1
        return [m for m in awake if (own_entry := self.entry(m.name)) and (alone or own_entry.peer == m.peer)]

    def after_settling(self) -> None:
        if not self.roster:
            return
        world = self.world
        for machine in world.serving():
            if entry := self.entry(machine.name):
                entry.started = True
                entry.name = machine.name
        if world.led and not world.leader:
            self.outages.append(": ".join(world.done[-1]) if world.done else "before the first step")

    def start(self, machine: Machine) -> bool:
        is_wiped = machine.marker and machine.log is None
        if not self.roster or is_wiped:
            return False
        if machine.running:
            return True
        if machine.log is None:
            self._begin(machine)
        elif self.entry(machine.name) is None:  # a removed member exits
            machine.failed = True
            return True
        machine.peer = machine.flag("initial-advertise-peer-urls")
        machine.loading = self.loads_slowly and bool(machine.log)
        return False

    def _begin(self, machine: Machine) -> None:
        """Join without data. Assert that the unit has the exact member list, and the identity file the right ID."""
        assert machine.flag("initial-cluster-state") == "existing", (
            f"{machine.name} would begin a new cluster"
        )
        # Each pair is NAME=URL.
        urls = {pair.partition("=")[2] for pair in machine.flag("initial-cluster").split(",")}
        assert urls == {entry.peer for entry in self.roster.values()}, "etcd: member count is unequal"
        own_entry = next(
            e for e in self.roster.values() if e.peer == machine.flag("initial-advertise-peer-urls")
        )
        assert own_entry.id not in self.ids_that_had_data, f"{machine.name}: a member begins a second time"
        identity = machine.paths["/etc/etcd/identity"].text or ""
        assert Identity.decode(identity.encode()).member_id == f"{own_entry.id:x}"
        self.ids_that_had_data.add(own_entry.id)
        self.member_id_on[machine.name] = own_entry.id
        machine.log = []
        machine.token = self._leaders_token()  # it gets the leader's data

    # -- what steps do -------------------------------------------------------------------------

    def do(self, step: Step) -> bool:
        if not isinstance(step, CHANGES):
            return False
        if not self.roster:
            self.list_founders()
        assert self.world.has_quorum(), "the list cannot change without a quorum"
        match step:
            case JoinAsLearner():
                self._join(step)
            case PromoteMember(peer_url=url):
                self._promote(next(entry for entry in self.roster.values() if entry.peer == url))
            case RemoveMember(member_id=id):
                self.remove(id)
            case MoveMember(member_id=id, peer_url=url):
                assert not self.roster[id].learner
                assert not any(each.peer == url for each in self.roster.values()), "Peer URLs already exists"
                self.roster[id].peer = url
        self.world.settle()
        return True

    def _join(self, step: JoinAsLearner) -> None:
        machine = self.world.machines[step.host]
        assert machine.log is None, "added beside data that is there"
        assert not machine.running, "added beside an etcd that runs"
        own_entry = next((entry for entry in self.roster.values() if entry.peer == step.peer_url), None)
        own_entry = own_entry or self.enlist(step.peer_url, learner=True)
        self.most_learners = max(self.most_learners, sum(e.learner for e in self.roster.values()))
        marker = Identity(step.cluster, f"{self.cluster:x}", f"{own_entry.id:x}", step.host)
        machine.write((FileSpec(step.identity, marker.encode()),))

    def enlist(self, url: str, *, learner: bool) -> MemberEntry:
        """Add a member to the list, under etcd's conditions."""
        voters = len(self.voters())
        needed = quorum(voters + 1) if voters > 1 else 1
        assert self.serving_voters() >= needed, "etcdserver: unhealthy cluster"
        assert not any(entry.learner for entry in self.roster.values()), "too many learner members"
        own_entry = MemberEntry(next(self.free_ids), name="", peer=url, learner=learner, started=False)
        self.roster[own_entry.id] = own_entry
        self.world.settle()
        return own_entry

    def _promote(self, entry: MemberEntry) -> None:
        """Promote a learner if its log is up to date. Like etcd, this does not check that it still runs."""
        machine = next(
            (m for m in self.world.machines.values() if self.member_id_on.get(m.name) == entry.id), None
        )
        assert machine is not None, "can only promote a learner member which is in sync with leader"
        assert machine.log == self.world.acknowledged, (
            "can only promote a learner member which is in sync with leader"
        )
        entry.learner = False

    def remove(self, id: int) -> None:
        if id not in self.roster:
            return
        name = next((name for name, owner_id in self.member_id_on.items() if owner_id == id), "")
        if name and self.world.leader == name:
            self.removed_leading.append(name)
            if self.loses_leaders_removal:
                return
        del self.roster[id]
        if name and self.world.machines[name].running:
            self.world.machines[name].running = self.world.machines[name].ready = False
            self.world.links = {pair for pair in self.world.links if name not in pair}
        self.world.settle()
        assert self.world.has_quorum(), "a removal has cost the quorum"

    # -- what an observation sees --------------------------------------------------------------

    def observe_host(self, machine: Machine, host: HostState) -> HostState:
        if not self.roster:
            return host
        own_entry = self.entry(machine.name)
        changes = {"halting": machine.halting}
        if host.ids_in_log:  # a new peer URL changes no ID in a log
            _, id_from_peer_url = host.ids_in_log
            member = self.member_id_on.get(machine.name, id_from_peer_url)
            changes["ids_in_log"] = self.cluster, member
        leader = self.entry(self.world.leader) if self.world.leader else None
        if host.endpoint and own_entry:
            leader_id = leader.id if leader and host.endpoint.leader else 0
            endpoint = replace(
                host.endpoint,
                cluster_id=self.cluster,
                member_id=own_entry.id,
                leader=leader_id,
                learner=own_entry.learner,
            )
            listed = self.listing() if host.members is not None and not own_entry.learner else None
            changes |= {"endpoint": endpoint, "members": listed}
        else:
            changes |= {"endpoint": None, "members": None}
        if host.wire and host.wire.links is not None:
            linked_ids = {
                peer_entry.id
                for m in self.world.connected_members(machine.name)
                if (peer_entry := self.entry(m.name)) and peer_entry is not own_entry
            }
            changes["wire"] = replace(host.wire, links=frozenset(linked_ids))
        return replace(host, **changes)
