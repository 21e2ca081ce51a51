"""A cluster with its surroundings: etcd's accounts, the hosts of clients, the backup timers, the hosts' records."""

import base64
import json
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cache
from urllib.parse import urlsplit

from cryptography import x509

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.schedule import TIMER
from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.auth.steps import ChangeAuth
from etcdctl_remote.features.backups.steps.schedule import TakeBackup
from etcdctl_remote.features.clients.steps import Reload, RemoveClientFiles, WriteClientFiles
from etcdctl_remote.features.team.steps import ShareStore
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.remote.host import Command
from tests.simulation.accounts import accounts_in
from tests.simulation.cluster import ClusterWorld
from tests.simulation.execution import NamedHost
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import IDENTITY, MARKER, PKI, Machine

# Saved at import, because a `Terminal` replaces the `run` of every step.
SEND_AUTH_REQUESTS = ChangeAuth.run
SCRIPTS_WITHOUT_OUTPUT = (
    "status/evidence",
    "preflight/packages",
    "releases/read_v2",
    "etcdctl/read",
    "observe/connections",
    "backups/list_aside",
    "deploy/moved",
    "members/observe/source_addresses",
    "backups/sizes",
)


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
class SiteWorld(ClusterWorld):
    """A base class to combine with the worlds that a change needs."""

    clients: dict[str, ClientHost] = field(default_factory=dict)
    manifests: dict[str, str] = field(default_factory=dict)
    """The manifest of each node's last scheduled backup."""

    lock_holder: str = ""
    """The JSON in the lock of a run that is going on."""

    away: set[str] = field(default_factory=set)
    """The hosts that have no power."""
    returned: set[str] = field(default_factory=set)  # the hosts that were away and are back

    def take_away(self, name: str) -> None:
        self.away.add(name)
        if name in self.machines:
            self.stop(name)

    def bring_back(self, name: str) -> None:
        """Boot a host. Its member starts only if it has run before, because only then is its unit enabled."""
        self.away.remove(name)
        self.returned.add(name)
        machine = self.machines.get(name)
        if machine and machine.unit and machine.releases and machine.log is not None:
            self.start(name)

    def fire_timers(self) -> None:
        self.manifests |= {
            machine.name: _manifest(machine) for machine in self.members() if has_timer(machine)
        }

    def host(self, name: str) -> SiteHost:
        return SiteHost(name, self)

    def _do(self, step) -> None:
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
                self.manifests[step.host] = _manifest(self.machines[step.host])
            case _:
                super()._do(step)

    def _host(self, machine, dialled):
        host = replace(super()._host(machine, dialled), has_backup_timer=has_timer(machine))
        accounts = accounts_in(machine.log)
        # With auth on, a member denies the requests of a host whose certificate is not that of a root user.
        needs_root = host.endpoint and accounts.enabled
        if needs_root and not accounts.is_root(common_name(machine.file("etcdctl.crt"))):
            denial = "etcdserver: user name not found"
            return replace(host, endpoint=None, members=None, endpoint_error=denial, members_error=denial)
        return host


def has_timer(machine: Machine) -> bool:
    return any(path.endswith(TIMER) for path in machine.paths)


@cache
def common_name(certificate: str) -> str:
    subject = x509.load_pem_x509_certificate(certificate.encode()).subject
    return "".join(name.value for name in subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME))


@dataclass(frozen=True)
class SiteHost(NamedHost):
    """A host that answers the scripts which tasks run outside of their plans."""

    world: SiteWorld

    @property
    def machine(self) -> Machine:
        return self.world.machines[self.name]

    def run(self, command: Command, stdin=b"", *, check=True):
        answers = {
            "observe/owner": self._owner,
            "observe/certificates": self._certificates,
            "observe/addresses": self._address,
            "record/read": self._read_record,
            "team/write": lambda *arguments: self._write_record(stdin, *arguments),
            "clients/observe": self._client_files,
            "patroni/patroni": lambda: "patroni 4.1.3",
            "backups/list": self._schedule,
            "deploy/old_copies": self._old_copies,
            "etcdctl/hash": lambda *_: '[{"HashKV": {"header": {"revision": 1}, "hash": 1}}]',
            **dict.fromkeys(SCRIPTS_WITHOUT_OUTPUT, lambda *_: ""),
        }
        for name, answer in answers.items():
            if command.script == scripts.load(name):
                return command_result(answer(*command.args))
        raise AssertionError(f"{self.name} knows no script to {command.about}")

    def lines(self, command):
        """Return an empty journal."""
        return iter(())

    def stream(self, command, stdin, out, err) -> int:
        """Fail, because there is no file of etcd to send."""
        return 1

    def _text(self, path: str) -> str:
        return self.machine.paths.get(path, PathState("file")).text or ""

    def _target(self, path: str) -> str:
        return self.machine.paths.get(path, PathState("link")).target or ""

    def _owner(self, *arguments) -> str:
        """Answer `observe/owner` with the marker and the token, or with nothing while a change is unfinished."""
        *_, member_note, restore_note, release = arguments
        other_release = not self._target(Layout().etcd).startswith(f"{release}/")
        if other_release or self._text(member_note) or self._text(restore_note):
            return ""
        marker = self._text(IDENTITY) if MARKER in self.machine.paths else ""
        return _sections(marker=marker, installed=f"token={self.machine.flag('initial-cluster-token')}")

    def _address(self, interface) -> str:
        return f"2: {interface} inet {urlsplit(self.machine.peer).hostname}/24 scope global {interface}"

    def _certificates(self, *layout) -> str:
        current = f"{PKI}/current/"
        visible = self.machine.visible_paths().items()
        files = {path.removeprefix(current): file for path, file in visible if path.startswith(current)}
        public = {name: file.text.encode() for name, file in files.items() if name.endswith(".crt")}
        return _sections(
            facts=f"MainPID={int(self.machine.running)}",
            stat="\n".join(f"{name}|{file.mode:o}|{file.owner}|{file.group}" for name, file in files.items()),
            sums="\n".join(f"{file.sha256}  {name}" for name, file in files.items()),
            certificates="\n".join(
                f"{name}|{base64.b64encode(pem).decode()}" for name, pem in public.items()
            ),
        )

    def _read_record(self, certificates, note, record, lock) -> str:
        return _sections(
            lock=self.world.lock_holder,
            certificates=self._target(certificates),
            note=self._text(note),
            record=self._text(record),
        )

    def _write_record(self, text, certificates, path, state, size) -> str:
        former = self._text(path).partition("\n")[0] if state == "uninstalled" else ""
        if in_use := self._target(certificates) or former:
            self.machine.paths[path] = PathState("file", text=f"{in_use}\n{text.decode()}\n")
        return ""

    def _client_files(self, folder, group) -> str:
        client = self.world.clients[self.name]
        files = client.files("current")
        return _sections(
            group="exists",
            **client.links,
            stat="\n".join(f"{name} {file.mode:o} {file.owner} {file.group}" for name, file in files.items()),
            sums="\n".join(f"{file.sha256}  {name}" for name, file in files.items()),
            **{name: base64.b64encode(file.data).decode() for name, file in files.items() if not file.secret},
        )

    def _schedule(self, timer, service, script, folder) -> str:
        manifest = self.world.manifests.get(self.name)
        return _sections(
            schedule=self._text(script),
            timer="active\nenabled" if has_timer(self.machine) else "inactive",
            backups=f"backup.json {manifest}" if manifest else "",
        )

    def _old_copies(self, folder, cluster, data, *log) -> str:
        paths = sorted(self.machine.paths)
        return _sections(
            backups="\n".join(path for path in paths if path.startswith(f"{folder}/")),
            aside="\n".join(
                f"{path}\t{self._text(path)}" for path in paths if path.startswith((f"{data}.", f"{data}/"))
            ),
        )


def _sections(**texts: str) -> str:
    return "".join(f"@@{name}\n{text}\n" for name, text in texts.items()) + "@@end\n"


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
