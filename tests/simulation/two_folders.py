"""A site with two folders: one deploys, and cron runs in the other, which nobody pulls.

An inventory is a dictionary, and an *edit* is another one that is merged into it. None deletes a key.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import reduce
from pathlib import Path

import pyrage
import yaml

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.pki import reading
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.tasks.collection import all_tasks
from tests.simulation.accounts import accounts_in
from tests.simulation.machine import Machine, blank_machine
from tests.simulation.parts.releases import Releases
from tests.simulation.parts.site import ClientHost
from tests.simulation.passing_time import Calendar, blank_calendar
from tests.simulation.terminal import Answer

IDENTITIES = {name: pyrage.x25519.Identity.generate() for name in ("ann", "bob", "eve")}
ANN, BOB, EVE = (str(identity.to_public()) for identity in IDENTITIES.values())

INVENTORY = {
    "cluster": "demo",
    "version": "3.6.14",
    "nodes": {f"n{number}": {"address": f"10.0.0.{number}"} for number in (1, 2, 3)},
    "auth": True,
    "clients": {
        "pg": {"kind": "patroni", "hosts": {"db1": {}}, "reload": "systemctl reload patroni"},
        "billing": {"prefix": "/billing/", "hosts": {"app1": {}}, "reload": "systemctl reload billing"},
    },
    "pki": {"shared": {"at": "../shared", "recipients": [ANN], "identity": "../ann"}},
    "backup": {
        "to": ["../backups"],
        "encrypt": [ANN, BOB],
        "keep": {"last": 1, "hourly": 0, "daily": 0, "weekly": 0, "monthly": 0},
        "schedule": {"every": "6h"},
    },
}


def merged(inventory: dict, edit: dict) -> dict:
    result = dict(inventory)
    for key, value in edit.items():
        is_section = isinstance(value, dict) and isinstance(result.get(key), dict)
        result[key] = merged(result[key], value) if is_section else value
    return {key: value for key, value in result.items() if value is not None}


@dataclass
class TwoFolders:
    calendar: Calendar

    @property
    def terminal(self):
        return self.calendar.terminal

    @property
    def world(self):
        return self.terminal.world

    @property
    def root(self) -> Path:
        """What a saved moment covers: both folders, the shared store, the backups and the operators' keys."""
        return self.terminal.folder

    def write(self, folder: str, *edits: dict) -> None:
        (self.root / folder).mkdir(exist_ok=True)
        (self.root / folder / "inventory.yaml").write_text(yaml.safe_dump(reduce(merged, edits, INVENTORY)))

    def deploy(self, edit: dict, line: str = "deploy") -> None:
        """Apply an edit from the first folder, as a person who accepts its dangers."""
        self.write("lead", edit)
        self.as_lead(line)

    def as_lead(self, line: str) -> None:
        self.terminal.must(f"{line} -i {self.root}/lead/inventory.yaml")

    def script(self, line: str, folder: str = "cron") -> Answer:
        """Run a task without a terminal, and with the flag that accepts what the task is for."""
        flags = {argument.name for argument in all_tasks()[line.split()[0]].get_arguments()}
        consent = "--confirm demo" if "confirm" in flags else "-y" if "yes" in flags else ""
        return self.terminal.run_as_script(f"{line} {consent} -i {self.root}/{folder}/inventory.yaml")

    def findings(self, flags: str = "") -> list[str]:
        """Run cron's line, and return the codes of what it mails."""
        answer = self.script(f"maintain -o json {flags}")
        codes = [finding["code"] for finding in answer.json()["findings"]]
        assert answer.code == bool(codes), answer
        return codes

    def wait(self, **time: float) -> None:
        self.calendar.wait(**time)
        self.world.site.fire_timers()

    def add_hosts(self, *names: str) -> None:
        """Add blank hosts to a world whose member list can change."""
        self.world.membership.list_founders()
        self.world.machines |= {name: blank_machine(name) for name in names}

    def backups(self) -> list[Path]:
        return sorted(path for path in self.root.glob("backups/*") if re.search(r"\.db(\.age)?$", path.name))

    def is_renewed(self, name: str) -> bool:
        leaf = read_leaf(self.world.machines[name].file("server.crt").encode())
        return leaf.not_after - self.calendar.now > timedelta(days=200)

    def store_nodes(self, folder: str = "cron") -> set[str]:
        generation = reading.load(self.root / folder / "certs/demo", None)
        return generation.nodes if generation else set()

    def facts(self) -> dict[str, object]:
        """Describe what is deployed, without what a renewal may change: keys, dates and the numbers in users' names."""
        world = self.world
        accounts = accounts_in(world.acknowledged)
        installed = {name: machine for name, machine in world.machines.items() if machine.unit}
        return {
            "members": sorted(world.listed()),
            "units": {name: _settings(machine.unit) for name, machine in installed.items()},
            "processes": {name: _settings("\n".join(machine.flags)) for name, machine in installed.items()},
            "certificates": {name: _node_certificates(machine) for name, machine in installed.items()},
            "timers": {name: _timer(machine) for name, machine in installed.items()},
            "auth": accounts.enabled,
            "rights": sorted({_rights(accounts, name) for name in accounts.users}),
            "clients": {name: _client_files(host) for name, host in world.site.clients.items()},
        }


def differences(before, after, path: str = "") -> list[str]:
    """List where two descriptions of `facts` differ."""
    if isinstance(before, dict) and isinstance(after, dict):
        keys = sorted(before.keys() | after.keys())
        return [
            line for key in keys for line in differences(before.get(key), after.get(key), f"{path}/{key}")
        ]
    if isinstance(before, list) and isinstance(after, list):
        before, after = [x for x in before if x not in after], [x for x in after if x not in before]
    return [] if before == after else [f"{path}: {before} became {after}"]


def readers(backup: Path) -> set[str]:
    """Name those who can read a backup."""
    if backup.suffix != ".age":
        return {"anyone"}
    names = set()
    for name, identity in IDENTITIES.items():
        with suppress(pyrage.DecryptError):
            pyrage.decrypt(backup.read_bytes(), [identity])
            names.add(name)
    return names


def _settings(text: str) -> list[str]:
    return [line for line in text.splitlines() if not re.search("DIGEST|initial-cluster-(token|state)", line)]


def _content(pem: bytes) -> tuple:
    leaf = read_leaf(pem)
    return _without_number(leaf.subject), sorted(leaf.names), leaf.key_type


def _node_certificates(machine: Machine) -> dict:
    paths = machine.visible_paths().items()
    files = {path: file for path, file in paths if "/pki/current/" in path}
    contents = [_content(machine.file(f"{stem}.crt").encode()) for stem in ("server", "peer", "etcdctl")]
    return {"contents": contents} | {
        path: (file.mode, file.owner, file.group) for path, file in files.items()
    }


def _timer(machine: Machine) -> list:
    paths = (path for path in machine.paths if "backup" in path and path != Layout.BACKUP_DROPIN)
    return sorted((path, machine.paths[path].sha256) for path in paths)


def _without_number(user: str) -> str:
    return re.sub(r"(@\d+|\.[0-9a-f]+)$", "", user)


def _rights(accounts, user: str) -> tuple[str, str]:
    roles = sorted(accounts.users[user].roles)
    return _without_number(user), str([accounts.roles.get(role, role) for role in roles])


def _client_files(host: ClientHost) -> dict:
    files = host.files("current")
    if not files:
        return {}
    places = {name: (file.path.rsplit("/", 2)[0], file.mode, file.group) for name, file in files.items()}
    return places | {"names": _content(files["client.crt"].data), "urls": files["endpoints"].data}


def two_folders(folder: Path, monkeypatch, *, releases: bool = True) -> TwoFolders:
    """Deploy `INVENTORY`, and let cron run once in a new checkout of it. The client's host app2 is blank."""
    site = TwoFolders(blank_calendar(folder, monkeypatch))
    if releases:
        site.world.releases = Releases(site.world)

    def deploy():
        for name, identity in IDENTITIES.items():
            (site.root / name).write_text(str(identity))
        site.world.site.clients["app2"] = ClientHost()
        site.deploy({})
        site.world.write("first")
        site.write("cron", {})
        assert site.findings() == []

    site.terminal.prepare_once(("two folders", releases), deploy)
    return site
