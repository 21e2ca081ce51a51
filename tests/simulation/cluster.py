"""The simulated cluster: hosts that hold files, members that need a quorum, data that can be lost.

Steps are applied to the world instead of being run over SSH.
The world models etcd and systemd where planners depend on them:
- A member is ready only with a majority.
- A process keeps the digest that it started with.
- The unit's assertion refuses to start a member without its data.
- A member that starts as `new` a second time has forgotten its votes, which fails the test.
"""

import itertools
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from etcdctl_remote.desired.host.identity import cluster_id, member_id
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import CommandFailed, Problem
from etcdctl_remote.features.backups.steps.schedule import InstallTimer, TakeBackup
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.member.member_state import Endpoint, Member, Served, Wire
from etcdctl_remote.observed.state import ClusterState, HostState, clock, quorum
from etcdctl_remote.plan.step import Plan, Stage, Step
from etcdctl_remote.plan.steps.data import DeleteData, MoveAside, SetAside
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.next_start import TryNextStart
from etcdctl_remote.plan.steps.node import (
    CreateUser,
    ForgetUnit,
    InstallUnit,
    LoadUnit,
    Remove,
    RestartEtcd,
    StartEtcd,
    StopEtcd,
    WriteFiles,
)
from etcdctl_remote.plan.steps.timer import ForgetTimer
from etcdctl_remote.plan.steps.trial_start import TrialStart
from tests.simulation.execution import SimulatedFleet, SimulatedStep, simulated_plan
from tests.simulation.machine import DATA, IDENTITY, MARKER, Machine, can_link


class Crash(BaseException):
    """Simulates a kill of the program."""


@dataclass
class ClusterWorld:
    """All hosts, and what the cluster has acknowledged."""

    machines: dict[str, Machine]
    acknowledged: list[str] = field(default_factory=list)
    led: bool = False
    """Whether the cluster has ever had a leader."""
    leader: str | None = None
    steps_until_kill: int | None = None
    """How many more steps run before the program is killed; None for no kill."""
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

    def reset_run(self, steps_until_kill: int | None = None) -> None:
        """Reset `fewest_serving`, and set the number of steps after which the program is killed."""
        self.fewest_serving = None
        self.steps_until_kill = steps_until_kill

    def write_files(self, name: str, files: Sequence[FileSpec]) -> None:
        """Write files on a host, outside of any step."""
        self._write(self.machines[name], files)

    # -- what etcd does ------------------------------------------------------------------------

    def members(self) -> list[Machine]:
        return [machine for machine in self.machines.values() if machine.running and machine.log is not None]

    def listed(self) -> set[str]:
        """Return the names in the member list."""
        return set(self.machines)

    def has_quorum(self) -> bool:
        return bool(self._electable())

    def _electable(self) -> list[str]:
        """List the members that are connected to a majority."""
        self._link()
        return [
            m.name
            for m in self.members()
            if len(self._connected_members(m.name)) >= quorum(len(self.machines))
        ]

    def _connected_members(self, name: str) -> list[Machine]:
        """List a member and the peers that it is connected to."""
        return [m for m in self.members() if m.name == name or frozenset((name, m.name)) in self.links]

    def _link(self) -> None:
        """Connect every pair of members that can connect. Existing connections need no new handshake."""
        for first, second in itertools.combinations(self.members(), 2):
            pair = frozenset((first.name, second.name))
            if pair not in self.links and can_link(first, second, self.clock):
                self.links.add(pair)

    def cut_links(self) -> None:
        """Break every connection, so that the members must shake hands again with their current certificates."""
        self.links.clear()
        self.settle()

    def settle(self) -> None:
        """Let elections and replication happen."""
        candidates = self._electable()
        if self.leader not in candidates:
            self.leader = candidates[0] if candidates else None
        serving = self._connected_members(self.leader) if self.leader else []
        for machine in serving:
            self.led = machine.ready = True
            machine.log = list(self.acknowledged)
            machine.paths[MARKER] = PathState("link", 0o777, "root", "root", target="identity")
        if self.led:
            self._note_serving(len(serving))

    def _note_serving(self, count: int) -> None:
        if self.fewest_serving is None or count < self.fewest_serving:
            self.fewest_serving = count

    def write(self, key: str) -> None:
        """Write a key as a client, and fail if there is no quorum."""
        assert self.has_quorum(), "a client could not write"
        self.acknowledged.append(key)
        self.settle()

    def start(self, name: str) -> None:
        machine = self.machines[name]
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
        self.machines[name].running = self.machines[name].ready = self.machines[name].looping = False
        self.links = {pair for pair in self.links if name not in pair}
        self.settle()

    def stop_all(self) -> None:
        for name in self.machines:
            self.stop(name)

    # -- what steps do -------------------------------------------------------------------------

    def apply(self, step: Step) -> None:
        self._record_step(step)
        self._do(step)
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
                    self._remove(self.machines[step.host], removed_before_kill)
                raise Crash
            self.steps_until_kill -= 1
        self.done.append((step.host, str(step)))

    def _do(self, step: Step) -> None:
        machine = self.machines[step.host]
        match step:
            case CreateUser():
                machine.user = True
            case InstallRelease(version=version):
                machine.releases.add(version)
            case WriteFiles(files=files, dirs=dirs, links=links):
                self._write(machine, files)
                for each in dirs:
                    machine.paths[each.path] = PathState("directory", each.mode, each.owner, each.group)
                for link in links:
                    machine.paths[link.path] = PathState("link", 0o777, "root", "root", target=link.target)
            case InstallUnit(unit=unit):
                self._write(machine, (unit,))
            case InstallTimer(units=units):
                self._write(machine, units)
            case ForgetTimer(files=files):
                self._remove(machine, files)
            case TrialStart(version=version):
                assert version in machine.releases, "asked before it is there"
                assert machine.user, "asked before there is its user"
            case LoadUnit() | TakeBackup() | TryNextStart():
                pass
            case StartEtcd():
                self.start(step.host)
            case RestartEtcd():
                self.stop(step.host)
                self.start(step.host)
            case StopEtcd():
                self.stop(step.host)
            case MoveLeader(to=to) if self.leader == step.host and self.keeps_leader:
                raise CommandFailed(step.host, str(step), 69, "context deadline exceeded")
            case MoveLeader(to=to):
                self.leader = to if self.leader == step.host else self.leader
            case ForgetUnit():
                assert not machine.running, "the unit of a running member was removed"
                machine.paths.pop(Layout.UNIT, None)
            case Remove(paths=paths, certificates=certificates):
                self._remove(machine, (certificates, *paths))
            case DeleteData(path=path):
                assert path == DATA
                self._take_data(machine, into=machine.deleted)
            case MoveAside(path=path):
                assert path == DATA
                self._take_data(machine, into=machine.aside)
            case SetAside(data=path):
                assert path == DATA
                assert not machine.running, "set aside under an etcd"
                assert not machine.looping, "set aside under a unit that starts again and again"
                machine.stuck = False
            case _:
                raise AssertionError(f"the world knows no {step!r}")

    def _remove(self, machine: Machine, paths: Sequence[str]) -> None:
        for path in filter(None, paths):
            assert path != DATA
            # A release's folder is /opt/etcd/vVERSION.
            machine.releases.discard(path.removeprefix("/opt/etcd/v"))
            for each in [name for name in machine.paths if name == path or name.startswith(f"{path}/")]:
                del machine.paths[each]

    @staticmethod
    def _take_data(machine: Machine, into: list[list[str]]) -> None:
        assert not machine.running, "data was taken from under a running member"
        assert not machine.foreign, "somebody else's files were touched"
        if machine.log is not None:
            into.append(machine.log)
        machine.log = None

    @staticmethod
    def _write(machine: Machine, files: Sequence[FileSpec]) -> None:
        for file in files:
            text = None if file.secret else file.data.decode("utf-8", "replace")
            content = file.data if file.path.endswith(".crl") else None
            state = PathState("file", file.mode, file.owner, file.group, file.sha256, text, content=content)
            machine.paths[file.path] = state

    # -- what an observation sees --------------------------------------------------------------

    def observe(
        self, wanted_paths: Mapping[str, Collection[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        """Return the cluster's state. With `wanted_paths`, it has only those paths, as a real observation does.

        On the hosts in `dials`, new connections to both ports are tried as well.
        """
        self.settle()
        hosts = {name: self._host(machine, name in dials) for name, machine in self.machines.items()}
        if wanted_paths is not None:
            for name, host in hosts.items():
                paths = {
                    path: state for path, state in host.paths.items() if path in wanted_paths.get(name, ())
                }
                hosts[name] = replace(host, paths=paths)
        return ClusterState(hosts, {}, clock())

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

    def _wire(self, machine: Machine, ids: Mapping[str, int]) -> Wire:
        """Connect to both ports with the host's own certificates, and list the peers that its member is linked to."""
        address = machine.peer.removeprefix("https://").rpartition(":")[0]
        client = self.dial(address, 2379, machine.file("etcdctl.crt"))
        peer = self.dial(address, 2380, machine.file("peer.crt"))
        links = frozenset(ids[m.name] for m in self._connected_members(machine.name)) - {ids[machine.name]}
        return Wire(client, peer, links if client.accepted else None)

    def _host(self, machine: Machine, dialled: bool) -> HostState:
        token = machine.token or machine.flag("initial-cluster-token")
        ids = {m.name: member_id([m.peer], token) for m in self.machines.values()}
        cluster_and_member_id = cluster_id(list(ids.values())), ids[machine.name]
        answers = machine.running and machine.ready and machine.answers(self.clock)
        has_leader = self.leader is not None and machine in self._connected_members(self.leader)
        return HostState(
            node=machine.name,
            installed=machine.installed() if machine.unit else None,
            arch="amd64",
            user_exists=machine.user,
            releases=frozenset(machine.releases),
            paths=machine.visible_paths(),
            unit=machine.unit_state(),
            data=machine.data(),
            marker=machine.marker,
            ids_in_log=cluster_and_member_id if machine.log is not None else None,
            endpoint=self._endpoint(machine, ids, has_leader) if answers else None,
            members=self._members(ids) if answers and has_leader else None,
            wire=self._wire(machine, ids) if dialled else None,
        )

    def _endpoint(self, machine: Machine, ids: Mapping[str, int], has_leader: bool) -> Endpoint:
        cluster = cluster_id(list(ids.values()))
        # The Raft index: an entry for each founder, and once there has been a leader, 10 more and one for each write.
        index = len(self.machines) + (10 + len(self.acknowledged) if self.led else 0)
        leader = ids[self.leader] if self.leader and has_leader else 0
        return Endpoint(
            cluster_id=cluster,
            member_id=ids[machine.name],
            version="3.6.14",
            leader=leader,
            raft_term=2,
            raft_index=index,
            raft_applied=index,
            db_size=1,
            db_in_use=1,
            learner=False,
            revision=1,
        )

    def _members(self, ids: Mapping[str, int]) -> tuple[Member, ...]:
        """Return the member list. A member that has never started has published no client URL."""
        return tuple(
            Member(
                id=ids[m.name],
                name=m.name,
                peer_urls=(m.peer,),
                client_urls=(m.peer.replace("2380", "2379"),) if m.name in self.history else (),
            )
            for m in self.machines.values()
        )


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
    world: ClusterWorld,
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

    time = SimulatedClock()
    executor = Executor(
        fleet,
        lambda dials: replace(observe_world(dials), taken_at=time()),
        lambda event: None,
        explain,
        disturbs=disturbs,
        clock=time,
        sleep=time.sleep,
    )
    executor.run_stages(simulated_plan(plan, world))


__all__ = ["DATA", "IDENTITY", "MARKER", "ClusterWorld", "Crash", "Machine", "Stage", "run"]
