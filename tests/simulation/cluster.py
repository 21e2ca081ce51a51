"""The simulated cluster: hosts that hold files, members that need a quorum, data that can be lost.

Steps are applied to a `World` instead of being run over SSH. It models etcd and systemd where planners depend on them:

- A member is ready only with a majority.
- A process keeps the digest that it started with.
- The unit's assertion refuses to start a member without its data.
- A member that starts as `new` a second time has forgotten its votes, which fails the test.

Every other subject is a *part*: a field of the world, with a file of the same name in `parts/`. The fields say which steps
each part simulates. Two parts are always there, and a test adds those that it needs:

    world = deployed_world(desired_cluster(tmp_path))
    world.snapshots = Snapshots(world)

A step goes to the parts in the order of the fields, until one has simulated it. An observation passes through them in
the opposite order, so the first part has the last word.

To simulate a new step, add a `case` to the `do` of the part that has its state, or to `Basics`. For a new subject, write a
`Part`, give it a field, and name it in `World.parts`.

The builders give a test a copy of a cluster that was deployed once: see `prototypes.py`.
"""

import itertools
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import datetime
from functools import cache
from typing import TYPE_CHECKING, Any

from etcdctl_remote.desired.host.identity import cluster_id, member_id
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Problem
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.observed.state import ClusterState, HostState, clock
from etcdctl_remote.plan.events import StageStarted
from etcdctl_remote.plan.step import Plan, Stage, Step
from etcdctl_remote.plan.steps.node import Remove
from tests.simulation.execution import SimulatedFleet, SimulatedStep, simulated_plan
from tests.simulation.machine import DATA, IDENTITY, MARKER, Machine, can_link
from tests.simulation.observation import plain_host
from tests.simulation.parts.basics import Basics
from tests.simulation.parts.membership import Membership
from tests.simulation.parts.part import Part

if TYPE_CHECKING:
    from tests.simulation.parts.addresses import Addresses
    from tests.simulation.parts.adoption import Adoption
    from tests.simulation.parts.attached import Attached
    from tests.simulation.parts.damage import Damage
    from tests.simulation.parts.databases import Databases
    from tests.simulation.parts.keys import Keys
    from tests.simulation.parts.kubernetes import Kubernetes
    from tests.simulation.parts.reinstall import Reinstall
    from tests.simulation.parts.rejoining import Rejoining
    from tests.simulation.parts.releases import Releases
    from tests.simulation.parts.site import Site
    from tests.simulation.parts.snapshots import Snapshots


UNITS_MARKER = PathState("link", 0o777, "root", "root", target="identity")


class Crash(BaseException):
    """Simulates a kill of the program."""


@dataclass
class World:
    """All hosts, what the cluster has acknowledged, and the parts."""

    machines: dict[str, Machine]
    _: KW_ONLY

    custom: Part | None = None
    """What only one test file needs."""
    reinstall: Reinstall | None = None
    """Stopping and retiring the unused etcd of another installation."""
    adoption: Adoption | None = None
    """Taking over members from another tool's units, and giving them back."""
    keys: Keys | None = None
    """Writing keys that have a history, which snapshots keep."""
    damage: Damage | None = None
    """No steps. Members have lost files, or have diverged."""
    site: Site | None = None
    """Clients' files, etcd's accounts, timers' backups and the shared store. A `Terminal` needs it."""
    rejoining: Rejoining | None = None
    """Adding a learner to such a cluster, and receiving its data."""
    attached: Attached | None = None
    """API servers and uploaded programs, on a cluster that another tool runs."""
    kubernetes: Kubernetes | None = None
    """Writing keys beside Kubernetes' controllers."""
    databases: Databases | None = None
    """Defragmentation, compaction and alarms."""
    releases: Releases | None = None
    """Trial starts, downgrades, and the checks before an upgrade."""
    membership: Membership = field(init=False)
    """Adding, promoting, moving and removing members."""
    addresses: Addresses | None = None
    """No steps. A member that was started for an old address is unreachable."""
    snapshots: Snapshots | None = None
    """Making, editing and restoring snapshots, and swapping data."""
    basics: Basics = field(init=False)
    """Users, files, units, starts and stops, leadership, and moving or deleting data."""

    acknowledged: list[str] = field(default_factory=list)
    led: bool = False
    """Whether the cluster has ever had a leader."""
    leader: str | None = None
    steps_until_kill: int | None = None
    """How many more steps run before the program is killed; None for no kill."""
    stage_of_kill: str = ""
    """The program is killed before the first step of a stage whose title starts with this; empty for no kill."""
    paths_removed_at_kill: int = 0
    """How many paths a `Remove` step still deletes if the program is killed during it."""
    done: list[tuple[str, str]] = field(default_factory=list)
    """The host and the title of each step that has run."""
    history: set[str] = field(default_factory=set)
    """The members that have ever had data. None of them may start as a new member again."""
    fewest_serving: int | None = None
    """The fewest serving members seen since the cluster first had a leader."""
    clock: datetime | None = None
    """The time at which certificates are validated; None if all count as valid."""
    links: set[frozenset[str]] = field(default_factory=set)
    """The pairs of members that are connected. A connection survives a change of certificates, but not a restart."""
    failed_reconnections: list[str] = field(default_factory=list)
    """One line for each pair of running members that could not have made a new connection after a step."""
    keeps_leader: bool = False
    """Whether etcd ignores requests to transfer the leadership."""

    def __post_init__(self) -> None:
        self.basics = Basics(self)
        self.membership = Membership(self)

    @property
    def parts(self) -> list[Part]:
        """The parts that this world has, from the most special to the most general."""
        parts = (
            self.custom,
            self.reinstall,
            self.adoption,
            self.keys,
            self.damage,
            self.site,
            self.rejoining,
            self.attached,
            self.kubernetes,
            self.databases,
            self.releases,
            self.membership,
            self.addresses,
            self.snapshots,
            self.basics,
        )
        return list(filter(None, parts))

    def reset_run(self, steps_until_kill: int | None = None) -> None:
        """Reset `fewest_serving`, and set the number of steps after which the program is killed."""
        self.fewest_serving = None
        self.steps_until_kill = steps_until_kill

    def write_files(self, name: str, files: Sequence[FileSpec]) -> None:
        """Write files on a host, outside of any step."""
        self.machines[name].write(files)

    # -- what etcd does ------------------------------------------------------------------------

    def members(self) -> list[Machine]:
        members = [
            machine for machine in self.machines.values() if machine.running and machine.log is not None
        ]
        for part in self.parts:
            members = part.reachable(members)
        return members

    def listed(self) -> set[str]:
        """Return the names in the member list."""
        return {entry.name for entry in self.membership.roster.values()} or set(self.machines)

    def member_ids(self, name: str, token: str) -> dict[str, int]:
        """Return the IDs of members that were founded with this cluster token. If it is empty, the unit on `name` has it."""
        token = token or self.machines[name].flag("initial-cluster-token")
        return {machine.name: _founder_id(machine.peer, token) for machine in self.machines.values()}

    def ids(self, name: str, token: str = "") -> tuple[int, int]:
        """Return the cluster ID and the member ID of one such member."""
        ids = self.member_ids(name, token)
        return cluster_id(ids.values()), ids[name]

    def holds(self) -> list[list[str] | None]:
        """Return the log in each host's data directory."""
        return [machine.log for machine in self.machines.values()]

    def has_quorum(self) -> bool:
        return bool(self.electable())

    def electable(self) -> list[str]:
        """List the voters that are connected to a majority."""
        members = self.members()
        self._link(members)
        voters = [machine for machine in members if self.membership.votes(machine.name)]
        majority = self.membership.majority()
        return [voter.name for voter in voters if len(self._linked(voter.name, voters)) >= majority]

    def serving(self) -> list[Machine]:
        """List the leader and the members that it is connected to."""
        return self.connected_members(self.leader) if self.leader else []

    def connected_members(self, name: str) -> list[Machine]:
        """List a member and the peers that it is connected to."""
        return self._linked(name, self.members())

    def _linked(self, name: str, members: Sequence[Machine]) -> list[Machine]:
        return [each for each in members if each.name == name or frozenset((name, each.name)) in self.links]

    def _link(self, members: Sequence[Machine]) -> None:
        """Connect every pair of members that can connect. Existing connections need no new handshake."""
        for first, second in itertools.combinations(members, 2):
            pair = frozenset((first.name, second.name))
            if pair not in self.links and can_link(first, second, self.clock):
                self.links.add(pair)

    def cut_links(self) -> None:
        """Break every connection, so that the members must shake hands again with their current certificates."""
        self.links.clear()
        self.settle()

    def settle(self) -> None:
        """Let elections and replication happen."""
        parts = self.parts
        for part in parts:
            part.before_settling()
        self._elect_and_replicate()
        for part in reversed(parts):
            part.after_settling()

    def _elect_and_replicate(self) -> None:
        candidates = self.electable()
        if self.leader not in candidates:
            self.leader = candidates[0] if candidates else None
        serving = self.serving()
        for machine in serving:
            self.led = machine.ready = True
            machine.log = list(self.acknowledged)
            if machine.unit:  # only our unit creates the marker
                machine.paths[MARKER] = UNITS_MARKER
        if self.led:
            self.note_serving(len(serving))

    def note_serving(self, count: int) -> None:
        if self.fewest_serving is None or count < self.fewest_serving:
            self.fewest_serving = count

    def write(self, key: str) -> None:
        """Write a key as a client, and fail if there is no quorum."""
        assert self.has_quorum(), "a client could not write"
        self.acknowledged.append(key)
        self.settle()

    def start(self, name: str) -> None:
        machine = self.machines[name]
        if not any(part.start(machine) for part in self.parts):
            self._start_unit(machine)

    def _start_unit(self, machine: Machine) -> None:
        name = machine.name
        assert machine.unit, f"{name}: started without a unit"
        assert machine.releases, f"{name}: started without a release"
        for place in re.findall(r"^ReadWritePaths=(.+)$", machine.unit, re.MULTILINE):
            assert place in machine.paths, f"{name}: systemd cannot open {place} to the unit"
        if machine.marker and machine.log is None:
            return  # the unit's `Assert…` line refuses a former member without data
        if machine.stuck:
            machine.looping = True
            return
        if machine.log is None:
            assert machine.flag("initial-cluster-state") == "new", f"{name}: an empty member cannot join"
            assert name not in self.history, f"{name}: forgot its votes and what it acknowledged"
            self.history.add(name)
            machine.log = []
        machine.running = True
        machine.starts += 1
        machine.load()
        if link := machine.paths.get(Layout().etcd):
            machine.program = link.target
        digest_match = re.search(r"ETCDCTL_REMOTE_DIGEST=(\w+)", machine.unit)
        machine.digest = digest_match[1] if digest_match else None
        # The unit has each flag on a line of its own, indented by two spaces.
        machine.flags = tuple(re.findall(r"^  (--.*?)(?: \\)?$", machine.unit, re.MULTILINE))
        self.settle()

    def stop(self, name: str) -> None:
        """Stop a member. Hosts with a pending shutdown go down too, because a shutdown waits for no member."""
        for machine in self.machines.values():
            if machine.halting or machine.name == name:
                machine.running = machine.ready = False
        self.machines[name].looping = self.machines[name].loading = False
        self.links = {pair for pair in self.links if name not in pair}
        self.settle()

    def stop_all(self) -> None:
        for name in self.machines:
            self.stop(name)

    # -- what steps do -------------------------------------------------------------------------

    def apply(self, step: Step) -> None:
        self._record_step(step)
        self.do(step)
        self.failed_reconnections += [
            f"{first.name} to {second.name} after: {step.host}: {step}"
            for first, second in itertools.combinations(self.members(), 2)
            if not can_link(first, second, self.clock)
        ]

    def _record_step(self, step: Step) -> None:
        """Record the next step, or raise Crash if the program is to be killed now."""
        if self.steps_until_kill is not None:
            if self.steps_until_kill == 0:
                if isinstance(step, Remove):
                    removed_before_kill = (step.certificates, *step.paths)[: self.paths_removed_at_kill]
                    self.machines[step.host].remove(removed_before_kill)
                raise Crash
            self.steps_until_kill -= 1
        self.done.append((step.host, str(step)))

    def do(self, step: Step) -> None:
        """Let the parts simulate a step. Tests wrap this to cause faults."""
        is_done = any(part.do(step) for part in self.parts)
        assert is_done, f"no part of this world simulates {step!r}"

    # -- what an observation sees --------------------------------------------------------------

    def observe(
        self, wanted_paths: Mapping[str, Collection[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        """Return the cluster's state. With `wanted_paths`, it has only those paths, as a real observation does.

        On the hosts in `dials`, new connections to both ports are tried as well.
        """
        self.settle()
        hosts = {name: self.observe_host(machine, name in dials) for name, machine in self.machines.items()}
        if wanted_paths is not None:
            for name, host in hosts.items():
                paths = {
                    path: state for path, state in host.paths.items() if path in wanted_paths.get(name, ())
                }
                hosts[name] = replace(host, paths=paths)
        state = ClusterState(hosts, {}, clock())
        for part in reversed(self.parts):
            state = part.observe_cluster(state)
        return state

    def observe_host(self, machine: Machine, dialled: bool) -> HostState:
        host = plain_host(self, machine, dialled=dialled)
        for part in reversed(self.parts):
            host = part.observe_host(machine, host)
        return host

    def dial(self, address: str, port: int, certificate: str) -> Served:
        """Open a new connection to a port, with this client certificate."""
        machine = next((m for m in self.machines.values() if m.peer.startswith(f"https://{address}:")), None)
        if machine is None:
            return Served(error="no route to host")
        is_peer_port = machine.peer.endswith(f":{port}")
        port_kind = "peer" if is_peer_port else "client"
        served_certificate = machine.file("peer.crt" if is_peer_port else "server.crt").encode()
        if not machine.running:
            return Served(error="connection refused")
        accepted = bool(served_certificate) and machine.takes(port_kind, certificate, self.clock)
        error = "" if accepted else "tls alert bad certificate"
        return Served(served_certificate, accepted, error, sent_tls_alert=not accepted)


@cache
def _founder_id(peer: str, token: str) -> int:
    return member_id([peer], token)


@dataclass
class SimulatedClock:
    """A clock that advances only in `sleep`, so that no deadline passes on a slow machine."""

    now: float = 0.0

    def __call__(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        """Advance the clock, by at least a tenth of a second."""
        self.now += max(seconds, 0.1)


def run(
    plan: Plan,
    world: World,
    order: Callable[[Collection[str]], Sequence[str]] = sorted,
    observe: Callable[[Collection[str]], ClusterState] | None = None,
) -> None:
    """Execute a plan with the real executor, in the world."""
    from etcdctl_remote.plan.execute import Executor
    from etcdctl_remote.plan.permit import refuse_unpermitted

    def explain(state: ClusterState, reason: str) -> Problem:
        return Problem(reason)

    refuse_unpermitted(plan)
    fleet: Any = SimulatedFleet(order, tuple(world.machines))
    observe_world = observe or (lambda dials: world.observe({}, dials))

    def disturbs(step: Step) -> object:
        assert isinstance(step, SimulatedStep)
        return step.step.disturbs

    def notice(event: object) -> None:
        if (
            world.stage_of_kill
            and isinstance(event, StageStarted)
            and event.title.startswith(world.stage_of_kill)
        ):
            world.steps_until_kill = 0

    time = SimulatedClock()
    executor = Executor(
        fleet,
        lambda dials: replace(observe_world(dials), taken_at=time()),
        notice,
        explain,
        disturbs=disturbs,
        clock=time,
        sleep=time.sleep,
    )
    executor.run_stages(simulated_plan(plan, world))


__all__ = ["DATA", "IDENTITY", "MARKER", "Crash", "Machine", "Stage", "World", "run"]
