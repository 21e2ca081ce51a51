"""Connect to the servers of the fencing tests, also from another process."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, HeldCommand, Host, Result
from etcdctl_remote.remote.wire import Timeouts
from tests.contract.connections import PATIENT


@dataclass
class HostInFolder:
    """A host that replaces `@/` in its commands with its own folder."""

    host: Host
    folder: str

    @property
    def name(self) -> str:
        return self.host.name

    def run(self, command: Command, stdin: bytes = b"", *, check: bool = True, sent: None = None) -> Result:
        return self.host.run(self._here(command), stdin, check=check, sent=sent)

    def hold(self, command: Command, stdin: bytes = b"") -> HeldCommand:
        return self.host.hold(self._here(command), stdin)

    def _here(self, command: Command) -> Command:
        return replace(command, args=tuple(arg.replace("@/", f"{self.folder}/") for arg in command.args))


def connect_fleet(settings_json: Mapping[str, str], patience: Timeouts = PATIENT) -> Fleet:
    """Connect to the servers. `settings_json` has each one's SSH settings as JSON."""
    settings = {name: json.loads(ssh) for name, ssh in settings_json.items()}
    nodes = tuple(
        NodeSpec(
            name,
            "127.0.0.1",
            ssh=SshSpec(ssh["user"], ssh["port"], Path(ssh["key"]), known_hosts=Path(ssh["known"])),
        )
        for name, ssh in settings.items()
    )
    spec = ClusterSpec("demo", Version(3, 6, 14), nodes, Path("inventory.yaml"))
    fleet, _ = Fleet.connect(spec, patience=patience)
    hosts = {name: HostInFolder(host, settings[name]["folder"]) for name, host in fleet.hosts.items()}
    return replace(fleet, hosts=hosts)  # type: ignore[arg-type]
