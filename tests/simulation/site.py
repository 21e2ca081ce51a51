"""The hosts of a `Terminal`, which answer scripts from what the world has."""

import base64
from dataclasses import dataclass
from functools import cache
from urllib.parse import urlsplit

from cryptography import x509

from etcdctl_remote import scripts
from etcdctl_remote.desired.host.schedule import TIMER
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.remote.host import Command
from tests.simulation.cluster import World
from tests.simulation.execution import NamedHost
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import IDENTITY, MARKER, PKI, Machine

SCRIPTS_WITHOUT_OUTPUT = (
    "status/evidence",
    "preflight/packages",
    "releases/read_v2",
    "etcdctl/read",
    "backups/list_aside",
    "deploy/moved",
    "members/observe/source_addresses",
    "backups/sizes",
)


def has_timer(machine: Machine) -> bool:
    return any(path.endswith(TIMER) for path in machine.paths)


@cache
def common_name(certificate: str) -> str:
    subject = x509.load_pem_x509_certificate(certificate.encode()).subject
    return "".join(name.value for name in subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME))


@dataclass(frozen=True)
class SiteHost(NamedHost):
    """A host that answers the scripts which tasks run outside of their plans."""

    world: World

    @property
    def machine(self) -> Machine:
        return self.world.machines[self.name]

    def run(self, command: Command, stdin=b"", *, check=True):
        answers = {
            "observe/owner": self._owner,
            "observe/certificates": self._certificates,
            "observe/addresses": self._address,
            "observe/connections": self._connections,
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

    def _connections(self, *arguments) -> str:
        client = self.world.site.connections.get(self.name)
        if not client:
            return ""
        return f'0 0 {urlsplit(self.machine.peer).hostname}:2379 {client}:40000 users:(("etcd",pid=1,fd=9))\n'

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
            lock=self.world.site.lock_holder,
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
        client = self.world.site.clients[self.name]
        files = client.files("current")
        return _sections(
            group="exists",
            **client.links,
            stat="\n".join(f"{name} {file.mode:o} {file.owner} {file.group}" for name, file in files.items()),
            sums="\n".join(f"{file.sha256}  {name}" for name, file in files.items()),
            **{name: base64.b64encode(file.data).decode() for name, file in files.items() if not file.secret},
        )

    def _schedule(self, timer, service, script, folder) -> str:
        manifest = self.world.site.manifests.get(self.name)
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
