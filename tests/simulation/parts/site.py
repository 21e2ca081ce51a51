"""A cluster's surroundings: etcd's accounts, the hosts of clients, the backup timers."""

import json
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.features.auth.steps import ChangeAuth
from etcdctl_remote.features.backups.steps.schedule import TakeBackup
from etcdctl_remote.features.clients.steps import Reload, RemoveClientFiles, WriteClientFiles
from etcdctl_remote.features.team.steps import ShareStore
from tests.simulation.accounts import accounts_in
from tests.simulation.machine import Machine
from tests.simulation.parts.part import Part
from tests.simulation.site import SiteHost, common_name, has_timer

# Saved at import, because a `Terminal` replaces the `run` of every step.
SEND_AUTH_REQUESTS = ChangeAuth.run


@dataclass
class ClientHost:
    """A client's host, with its sets of delivered files by name."""

    sets: dict[str, dict[str, FileSpec]] = field(default_factory=dict)
    # The set that each link, `current` or `loaded`, points to.
    links: dict[str, str] = field(default_factory=dict)

    def files(self, link: str) -> dict[str, FileSpec]:
        return self.sets.get(self.links.get(link, ""), {})

    def write(self, step: WriteClientFiles) -> None:
        for file in step.files:
            *_, folder, name = file.path.split("/")
            self.sets.setdefault(folder, {})[name] = file
        self.links |= {link.path.rpartition("/")[2]: link.target for link in step.links}


@dataclass
class Site(Part):
    clients: dict[str, ClientHost] = field(default_factory=dict)
    manifests: dict[str, str] = field(default_factory=dict)
    """The manifest of each node's last scheduled backup."""
    connections: dict[str, str] = field(default_factory=dict)
    """The address of a client, by the member that it is connected to."""
    host_class: type[SiteHost] = SiteHost
    """What answers the scripts that tasks run outside of their plans."""
    lock_holder: str = ""
    """The JSON in the lock of a run that is going on."""
    away: set[str] = field(default_factory=set)
    """The hosts that have no power."""
    returned: set[str] = field(default_factory=set)  # the hosts that were away and are back

    def take_away(self, name: str) -> None:
        self.away.add(name)
        if name in self.world.machines:
            self.world.stop(name)

    def bring_back(self, name: str) -> None:
        """Boot a host. Its member starts only if it has run before, because only then is its unit enabled."""
        self.away.remove(name)
        self.returned.add(name)
        machine = self.world.machines.get(name)
        if machine and machine.unit and machine.releases and machine.log is not None:
            self.world.start(name)

    def fire_timers(self) -> None:
        self.manifests |= {
            machine.name: _manifest(machine) for machine in self.world.members() if has_timer(machine)
        }

    def host(self, name: str) -> SiteHost:
        return self.host_class(name, self.world)

    def do(self, step) -> bool:
        match step:
            case WriteClientFiles():
                self.clients[step.host].write(step)
            case RemoveClientFiles():
                self.clients[step.host] = ClientHost()
            case Reload():
                self.clients[step.host].links["loaded"] = step.files
            case ChangeAuth():
                SEND_AUTH_REQUESTS(step, None, None)  # it needs no host and no progress
            case ShareStore():
                step.share()
            case TakeBackup():
                self.manifests[step.host] = _manifest(self.world.machines[step.host])
            case _:
                return False
        return True

    def observe_host(self, machine, host):
        if has_timer(machine):
            host = replace(host, has_backup_timer=True)
        accounts = accounts_in(machine.log)
        # With auth on, a member denies the requests of a host whose certificate is not that of a root user.
        needs_root = host.endpoint and accounts.enabled
        if needs_root and not accounts.is_root(common_name(machine.file("etcdctl.crt"))):
            denial = "etcdserver: user name not found"
            return replace(host, endpoint=None, members=None, endpoint_error=denial, members_error=denial)
        return host


def _manifest(machine: Machine) -> str:
    now = datetime.now(UTC)
    names = {"name": f"demo-{now:%Y%m%dT%H%M%SZ}.db", "cluster": "demo", "node": machine.name}
    source = {
        "cluster_id": f"{machine.marker.cluster_id:x}",
        "member_id": "1",
        "version": "3.6.14",
        "taken_at": f"{now:%Y-%m-%dT%H:%M:%SZ}",
    }
    file = {"size": 1, "sha256": "0" * 64, "stored_size": 1, "stored_sha256": "0" * 64}
    return json.dumps({"format": 1, **names, **source, **file, "content": None, "drills": []})
