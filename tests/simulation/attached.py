"""Sessions on a simulated cluster that another tool runs."""

from base64 import b64encode
from dataclasses import dataclass, replace
from functools import cache
from urllib.parse import urlsplit

from etcdctl_remote import scripts
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.engine.session.local_certificates import StoreAccess
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.attach.installation.access import Access
from etcdctl_remote.features.attach.installation.connections import AttachedConnections, AttachedMember
from etcdctl_remote.features.attach.installation.installation import AttachedInstallation
from etcdctl_remote.features.attach.installation.observer import AttachedObserver
from etcdctl_remote.remote.runners import API_SERVER
from tests.simulation.cluster import World
from tests.simulation.deployment import SimulatedSession
from tests.simulation.execution import SerialFleet
from tests.simulation.fake_hosts import SimulatedObserver, command_result, list_aside
from tests.simulation.machine import DATA
from tests.simulation.parts.attached import RUNNER


@dataclass(frozen=True)
class AttachedHost:
    """A host that answers the commands that read the record of a restore and the member's surroundings."""

    name: str
    world: World

    def stream(self, command, stdin, out, err):
        """Fail, because there is no database file to send."""
        return 1

    def run(self, command):
        if command.script == scripts.load("attach/read"):
            # The paths follow the user, the process ID and the part to read.
            files = map(self.world.machines[self.name].paths.get, command.args[3:])
            return command_result("\n".join(_base64(file.text if file else "") for file in files))
        if command.script == scripts.load("backups/list_aside"):
            return list_aside(command, self.name, self.world.snapshots.kept)
        assert command.script == scripts.load("attach/before_restore")
        stopped = self.name in self.world.attached.stopped_api_servers
        manifest = API_SERVER.stopped_manifest if stopped else API_SERVER.manifest
        return command_result(f"kubelet={_base64('runs')}\napi_server={_base64(manifest)}")


@dataclass(frozen=True)
class SimulatedAttachedObserver(SimulatedObserver, AttachedObserver):
    world: World

    def data_in(self, folder):
        return self.world.attached.data_in(folder)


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
    original_id, _ = world.ids(min(world.machines))
    cluster = replace(cluster, managed=False, cluster_id=original_id)
    fleet = SerialFleet({name: AttachedHost(name, world) for name in world.machines})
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
    return _found_member(machine.name, machine.peer)


@cache
def _found_member(name, peer):
    flags = {"name": name, "data-dir": DATA, "initial-advertise-peer-urls": peer}
    return AttachedMember(FoundEtcd(RUNNER, flags), urlsplit("http://127.0.0.1:2379"), Access())


def _base64(text):
    return b64encode(text.encode()).decode()
