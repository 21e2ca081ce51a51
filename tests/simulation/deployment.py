"""A simulated cluster with its inventory and a real certificate store, and sessions that work on both."""

import json
import zlib
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from etcdctl_remote import errors, scripts
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.session.consent import Asker
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import CommandFailed, Problem, Unreachable
from etcdctl_remote.features.certificates.replace_ca import CaRequest, replace_ca
from etcdctl_remote.features.certificates.roll_back import roll_back
from etcdctl_remote.features.certificates.rotate import rotate
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.generation import Due, Generation, State
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.host import Command, Result
from tests.simulation.builders import FAKE_ARCHIVE, blank_world
from tests.simulation.cluster import World, run
from tests.simulation.consent import unattended_consent
from tests.simulation.execution import NamedHost, SerialFleet
from tests.simulation.fake_hosts import PermissiveSession, SimulatedObserver, command_result, list_aside
from tests.simulation.machine import PKI, Machine
from tests.simulation.parts.releases import Releases
from tests.simulation.prototypes import with_new_store

INVENTORY = """
cluster: demo
version: "3.6.14"
nodes: {{{nodes}}}
pki: {{{pki}}}
settings: {{{settings}}}
"""

WHEN_DUE = Due(within=None)  # renews each certificate that is in the last third of its lifetime
FORCED = Due(within=None, force=True)  # renews every certificate


def parse_inventory(folder: Path, size: int = 3, pki: str = "", settings: str = "") -> ClusterSpec:
    nodes = ", ".join(f"n{i}: 10.0.0.{i}" for i in range(1, size + 1))
    text = INVENTORY.format(nodes=nodes, pki=pki, settings=settings)
    return reader.parse(text, folder / "inventory.yaml")


@dataclass(frozen=True)
class HashingHost(NamedHost):
    """A host that answers with the hash of its member's data."""

    diverged: Mapping[str, str]  # see `Deployment` for this field and the next
    rootless: Collection[str] = ()
    kept: Collection[tuple[str, str]] = ()
    """The host and the stamp of each folder that was moved aside."""

    def stream(self, command, stdin, out, err) -> int:
        """Fail, because there is no database file to send."""
        return 1

    def run(self, command: Command, stdin: bytes = b"") -> Result:
        """Answer the few commands that tasks run outside of a plan."""
        if Layout.TRIAL in command.args:
            return command_result("")
        if command.args[-2:] == ("user", "list"):
            if self.name in self.rootless:
                raise CommandFailed(self.name, command.about, 1, "Error: etcdserver: user name not found")
            return command_result("")
        if command.script in (scripts.load("releases/read_v2"), scripts.load("preflight/packages")):
            return command_result("")
        if command.script == scripts.load("backups/list"):
            return command_result("\n@@end\n")
        if command.script == scripts.load("backups/list_aside"):
            return list_aside(command, self.name, self.kept)
        assert command.script == scripts.load("etcdctl/hash")
        reply = {"header": {"revision": 1}, "hash": zlib.crc32(self.diverged.get(self.name, "").encode())}
        return command_result(json.dumps([{"HashKV": reply}]))


@dataclass(frozen=True, kw_only=True)
class SimulatedSession(PermissiveSession):
    """A session whose hosts live in the world."""

    world: World

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        state = self.world.observe(paths or {}, dials)
        hosts = {name: host for name, host in state.hosts.items() if name not in self.unreachable}
        return replace(
            state,
            hosts=hosts,
            unreachable={name: errors.message_without_host(name, e) for name, e in self.unreachable.items()},
        )

    @property
    def observer(self):
        return SimulatedObserver(**vars(super().observer))

    def execute(self, plan: Plan, planned_from: ClusterState | None = None) -> None:
        plan = self.confirmed.admit(plan)
        run(plan, self.world, observe=lambda dials: self.observe({}, dials))


@dataclass
class Deployment:
    """A simulated cluster, with the operator's inventory and certificate store."""

    cluster: ClusterSpec
    world: World
    shown: list[Plan] = field(default_factory=list)  # the plans that the operator was shown
    messages: list[str] = field(default_factory=list)
    lost: dict[str, Problem] = field(default_factory=dict)  # the unreachable hosts, each with its error
    diverged: dict[str, str] = field(default_factory=dict)
    """The members whose data differs from the others', each with a text that stands for its data."""
    rootless: set[str] = field(default_factory=set)
    """The nodes whose certificate is not that of a root user. If there are any, etcd's auth is on."""

    @property
    def store(self) -> Store:
        return Store.beside(self.cluster)

    @property
    def stored_certificates(self) -> Generation:
        """The certificates that the store holds now."""
        generation = self.store.load()
        assert generation
        return generation

    def session(self) -> SimulatedSession:
        kept = self.world.snapshots.kept if self.world.snapshots else ()
        hosts: dict[str, Any] = {
            name: HashingHost(name, self.diverged, self.rootless, kept)
            for name in self.world.machines
            if name not in self.lost
        }
        ui = UserInterface(tell=self.messages.append)
        journal = Journal(journal_path(self.cluster.source))
        return SimulatedSession(self.cluster, SerialFleet(hosts), journal, ui, self.lost, world=self.world)

    def rotate(
        self,
        due: Due = WHEN_DUE,
        *,
        back: bool = False,
        dry_run: bool = False,
        confirm: str = "",
        allow: str = "",
    ) -> Plan:
        consent = unattended_consent(self.shown, dry_run=dry_run, confirm=confirm, allow=allow)
        return roll_back(self.session(), consent) if back else rotate(self.session(), consent, due)

    def replace_ca(
        self,
        *,
        dry_run: bool = False,
        confirm: str = "",
        allow: str = "",
        asker: Asker | None = None,
        **task: Any,
    ) -> Plan:
        consent = unattended_consent(self.shown, dry_run=dry_run, confirm=confirm, allow=allow)
        return replace_ca(self.session(), replace(consent, asker=asker or consent.asker), CaRequest(**task))

    def deploy(self) -> Plan:
        """Plan and execute a deploy, without the preflight checks."""
        session = self.session()
        generation = session.certs.prepare()
        plan = planner.plan(DesiredState(self.cluster, generation, {}), self.world.observe())
        if plan:
            session.certs.save(generation)
            session.execute(plan)
        return plan

    def lose(self, name: str) -> None:
        self.lost[name] = Unreachable(f"{name}: no route to host")

    def served_certificates(self) -> dict[str, str]:
        """Return the server and peer certificates of each running member."""
        return {
            name: machine.file("server.crt") + machine.file("peer.crt")
            for name, machine in self.world.machines.items()
            if machine.running
        }

    def starts(self) -> dict[str, int]:
        return {name: machine.starts for name, machine in self.world.machines.items()}

    def assert_converged(self) -> None:
        """Assert that all members serve over new connections and have every write, and that nothing is left to do."""
        self.world.cut_links()
        state = self.world.observe()
        assert all(host.health.serves_reads for host in state.hosts.values())
        assert all(machine.log == self.world.acknowledged for machine in self.world.machines.values())
        assert not planner.plan(DesiredState(self.cluster, self.session().certs.prepare(), {}), state)
        for name, machine in self.world.machines.items():
            for file, content in self.stored_certificates.node_files(name).items():
                if isinstance(content, bytes):
                    assert machine.file(file) == content.decode(), f"{name}: {file}"

    def assert_never_disrupted(self) -> None:
        """Assert that no new connection between members would ever have failed, and that the quorum was never lost."""
        assert self.world.failed_reconnections == []
        assert self.world.fewest_serving is not None
        assert self.world.fewest_serving >= len(self.world.machines) // 2 + 1


def new_deployment(
    folder: Path, size: int = 3, *, pki: str = "", settings: str = "", born: datetime | None = None
) -> Deployment:
    """Return a cluster that was deployed at the time `born`, and has one write. Without `born` it may be a copy."""
    cluster = parse_inventory(folder, size, pki, settings)
    build = partial(deploy_into_world, cluster, born or datetime.now(UTC))
    is_usual = not (born or pki)
    world = with_new_store(("deployment", size, settings), folder, build) if is_usual else build()
    world.clock = datetime.now(UTC)
    return Deployment(cluster, world)


def deploy_into_world(cluster: ClusterSpec, born: datetime, *, with_releases: bool = False) -> World:
    """Create the store beside the inventory. Return a world in which the cluster was deployed, and has one write."""
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, born))
    desired = DesiredState(cluster, store.prepare(cluster, born), {"amd64": FAKE_ARCHIVE})
    world = blank_world(desired)
    world.clock = born
    if with_releases:
        world.releases = Releases(world)
    run(planner.plan(desired, world.observe()), world)
    world.write("first")
    world.done.clear()
    world.reset_run()
    return world


def days_ago(days: int) -> datetime:
    return datetime.now(UTC) - timedelta(days=days)


def simulated_handshake(world: World) -> Any:
    """Return a replacement for `request_port` that connects in the world instead of over SSH."""

    def handshake(host: Any, address: str, port: int, own: Credential, path: str) -> tuple[Served, str]:
        return world.dial(address, port, own.certificate_pem.decode()), ""

    return handshake


def _current_pki_path(machine: Machine, file: str) -> str:
    current_set = machine.paths[f"{PKI}/current"].target
    return f"{PKI}/{current_set}/{file}"


def remove_pki_file(world: World, node: str, file: str) -> None:
    """Delete a file from a node's current set of certificates."""
    machine = world.machines[node]
    del machine.paths[_current_pki_path(machine, file)]


def change_pki_file(world: World, node: str, file: str, **change: Any) -> None:
    machine = world.machines[node]
    path = _current_pki_path(machine, file)
    machine.paths[path] = replace(machine.paths[path], **change)


def step_hosts(plan: Plan) -> list[str]:
    return [step.host for stage in plan.stages for step in stage.steps]


def ca_state(deployment: Deployment) -> State | None:
    """Return the phase of the CA replacement; None if none is under way."""
    rotation = deployment.stored_certificates.rotation
    return rotation.state if rotation else None


def restarts_since(deployment: Deployment, before: dict[str, int]) -> dict[str, int]:
    """Return how often each member has restarted since `before`."""
    return {name: count - before[name] for name, count in deployment.starts().items()}


DeploymentFactory = Callable[..., Deployment]
"""The type of the fixtures `make_deployment` and `deploy_release`."""
