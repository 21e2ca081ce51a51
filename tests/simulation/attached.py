"""A simulated cluster that another tool runs: no marker guards its members, and an API server uses each."""

from base64 import b64encode
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.identity import cluster_id, member_id
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.engine.session.local_certificates import StoreAccess
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.attach.installation.access import Access
from etcdctl_remote.features.attach.installation.connections import AttachedConnections, AttachedMember
from etcdctl_remote.features.attach.installation.installation import AttachedInstallation
from etcdctl_remote.features.attach.installation.observer import AttachedObserver
from etcdctl_remote.features.attach.steps.api_server import StartApiServer, StopApiServer
from etcdctl_remote.features.backups.steps.recover import SnapshotFromData
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.next_start import TryNextStart
from etcdctl_remote.plan.steps.node import InstallUnit, Remove, RestartEtcd, StartEtcd, StopEtcd
from etcdctl_remote.plan.steps.restore import PREPARED, PrepareData, PutBack, SwapData
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.runners import API_SERVER, Unit
from tests.simulation.deployment import SimulatedSession
from tests.simulation.fake_hosts import SimulatedObserver, command_result, list_aside
from tests.simulation.machine import DATA
from tests.simulation.snapshots import SnapshotWorld

RUNNER = Unit("theirs.service")
THEIR_UNIT_CONFIG = UnitConfig(data=DATA, wal="", config="", etcdctl="", endpoint="", runner=RUNNER)


@dataclass
class AttachedWorld(SnapshotWorld):
    """A world whose machines keep the files of a deploy, but hide them from observations."""

    stopped_api_servers: set[str] = field(default_factory=set)
    tools: dict[str, str] = field(default_factory=dict)
    """Where a run has put etcd's programs, by host."""
    bad_settings: set[str] = field(default_factory=set)
    """The hosts on which etcd would reject its next settings."""

    def start(self, name):
        """Start a member. Without data, etcd starts empty with the IDs of its first start."""
        machine = self.machines[name]
        if machine.log is None:
            machine.token = ""
            machine.log = []
        super().start(name)

    def marker(self, name, token):
        """Return the cluster and member IDs that this member's log has under this cluster token; empty for the unit's."""
        token = token or self.machines[name].flag("initial-cluster-token")
        ids = {each.name: member_id([each.peer], token) for each in self.machines.values()}
        return Marker("demo", cluster_id(ids.values()), ids[name], name)

    def data_in(self, folder):
        """Observe what each host has in a subfolder of its data directory: prepared data, or data that was moved aside."""
        hosts = {name: HostState(name) for name in self.machines}
        if folder == PREPARED:
            return hosts | {name: HostState(name, data=Data.MEMBER) for name in self.restored}
        for (name, stamp), (token, log) in self.kept.items():
            if folder.endswith(f".{stamp}") and log is None:
                hosts[name] = HostState(name, data=Data.OTHER)
            elif folder.endswith(f".{stamp}"):
                hosts[name] = HostState(name, data=Data.MEMBER, marker=self.marker(name, token))
        return hosts

    def _host(self, machine, dialled):
        return replace(
            super()._host(machine, dialled),
            installed=THEIR_UNIT_CONFIG,
            releases=frozenset(),
            paths={},
            marker=None if machine.log is None else self.marker(machine.name, machine.token),
        )

    def _do(self, step):
        self._check(step)
        match step:
            case TryNextStart():
                if step.host in self.bad_settings:
                    raise Refused(f"{step.host}: {step.unit} would not start")
            case StopApiServer():
                self.stopped_api_servers.add(step.host)
            case StartApiServer():
                self.stopped_api_servers.discard(step.host)
            case InstallRelease(releases=folder):
                self.tools[step.host] = folder
            case _:
                super()._do(step)
        if isinstance(step, Remove) and self.tools.get(step.host) in step.paths:
            del self.tools[step.host]

    def _check(self, step):
        """Fail the test if a step would be wrong on a cluster that another tool runs."""
        assert not isinstance(step, InstallUnit), "the owner's unit was overwritten"
        if isinstance(step, StartEtcd | StopEtcd | RestartEtcd):
            assert step.runner == RUNNER
        if isinstance(step, PrepareData | SnapshotFromData):
            assert step.host in self.tools, "the host has no etcdutl"
        if isinstance(step, SwapData | PutBack):
            assert self.stopped_api_servers == set(self.machines), "an API server would serve from its caches"


@dataclass(frozen=True)
class AttachedHost:
    """A host that answers the commands that read the record of a restore and the member's surroundings."""

    name: str
    world: AttachedWorld

    def stream(self, command, stdin, out, err):
        """Fail, because there is no database file to send."""
        return 1

    def run(self, command):
        if command.script == scripts.load("attach/read"):
            # The paths follow the user, the process ID and the part to read.
            files = map(self.world.machines[self.name].paths.get, command.args[3:])
            return command_result("\n".join(_base64(file.text if file else "") for file in files))
        if command.script == scripts.load("backups/list_aside"):
            return list_aside(command, self.name, self.world.kept)
        assert command.script == scripts.load("attach/before_restore")
        stopped = self.name in self.world.stopped_api_servers
        manifest = API_SERVER.stopped_manifest if stopped else API_SERVER.manifest
        return command_result(f"kubelet={_base64('runs')}\napi_server={_base64(manifest)}")


@dataclass(frozen=True)
class SimulatedAttachedObserver(SimulatedObserver, AttachedObserver):
    world: AttachedWorld

    def data_in(self, folder):
        return self.world.data_in(folder)


class AttachedSession(SimulatedSession):
    @property
    def observer(self):
        members = {name: found_member(machine) for name, machine in self.world.machines.items()}
        observer_fields = vars(super().observer)
        return SimulatedAttachedObserver(
            **observer_fields, connections=AttachedConnections(members, None), world=self.world
        )


def attached_session(cluster, world):
    """Open a session whose inventory has the cluster's original ID, even if a restore has changed that ID."""
    cluster = replace(cluster, managed=False, cluster_id=world.marker("n1", token="").cluster_id)
    fleet = Fleet({name: AttachedHost(name, world) for name in world.machines})
    return AttachedSession(
        cluster,
        fleet,
        journal=None,
        ui=UserInterface(),
        access=StoreAccess(ignores_store=True),
        make_installation=AttachedInstallation,
        world=world,
    )


def found_member(machine):
    flags = {"name": machine.name, "data-dir": DATA, "initial-advertise-peer-urls": machine.peer}
    return AttachedMember(FoundEtcd(RUNNER, flags), urlsplit("http://127.0.0.1:2379"), Access())


def _base64(text):
    return b64encode(text.encode()).decode()
