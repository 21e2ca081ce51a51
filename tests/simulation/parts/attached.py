"""A cluster that another tool runs: no marker guards its members, and an API server uses each."""

from dataclasses import dataclass, field, replace

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.attach.steps.api_server import StartApiServer, StopApiServer
from etcdctl_remote.features.backups.steps.recover import SnapshotFromData
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.next_start import TryNextStart
from etcdctl_remote.plan.steps.node import InstallUnit, Remove, RestartEtcd, StartEtcd, StopEtcd
from etcdctl_remote.plan.steps.restore import PREPARED, PrepareData, PutBack, SwapData
from etcdctl_remote.remote.runners import Unit
from tests.simulation.machine import DATA
from tests.simulation.parts.part import Part

RUNNER = Unit("theirs.service")
THEIR_UNIT_CONFIG = UnitConfig(data=DATA, wal="", config="", etcdctl="", endpoint="", runner=RUNNER)


@dataclass
class Attached(Part):
    """The machines keep the files of a deploy, but hide them from observations."""

    stopped_api_servers: set[str] = field(default_factory=set)
    tools: dict[str, str] = field(default_factory=dict)
    """Where a run has put etcd's programs, by host."""
    bad_settings: set[str] = field(default_factory=set)
    """The hosts on which etcd would reject its next settings."""

    def start(self, machine):
        """Start a member. Without data, etcd starts empty with the IDs of its first start."""
        if machine.log is None:
            machine.token = ""
            machine.log = []
        return False

    def marker(self, name, token):
        """Return the cluster and member IDs that this member's log has under this cluster token; empty for the unit's."""
        return Marker("demo", *self.world.ids(name, token), name)

    def data_in(self, folder):
        """Observe what each host has in a subfolder of its data directory: prepared data, or data that was moved aside."""
        hosts = {name: HostState(name) for name in self.world.machines}
        if folder == PREPARED:
            return hosts | {name: HostState(name, data=Data.MEMBER) for name in self.world.snapshots.restored}
        for (name, stamp), (token, log) in self.world.snapshots.kept.items():
            if folder.endswith(f".{stamp}") and log is None:
                hosts[name] = HostState(name, data=Data.OTHER)
            elif folder.endswith(f".{stamp}"):
                hosts[name] = HostState(name, data=Data.MEMBER, marker=self.marker(name, token))
        return hosts

    def observe_host(self, machine, host):
        return replace(
            host,
            installed=THEIR_UNIT_CONFIG,
            releases=frozenset(),
            paths={},
            marker=None if machine.log is None else self.marker(machine.name, machine.token),
        )

    def do(self, step):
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
            case Remove(paths=paths) if self.tools.get(step.host) in paths:
                del self.tools[step.host]
                return False
            case _:
                return False
        return True

    def _check(self, step):
        """Fail the test if a step would be wrong on a cluster that another tool runs."""
        assert not isinstance(step, InstallUnit), "the owner's unit was overwritten"
        if isinstance(step, StartEtcd | StopEtcd | RestartEtcd):
            assert step.runner == RUNNER
        if isinstance(step, PrepareData | SnapshotFromData):
            assert step.host in self.tools, "the host has no etcdutl"
        if isinstance(step, SwapData | PutBack):
            assert self.stopped_api_servers == set(self.world.machines), (
                "an API server would serve from its caches"
            )
