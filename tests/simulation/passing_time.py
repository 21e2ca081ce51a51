"""A site on which days pass in no time, and whose members give snapshots.

The clock moves for the program and for the members' handshakes. The world stands in for the download and the drill of a
snapshot; the rest of `backup` is real, with its signatures, encryption and locations.
"""

import hashlib
import inspect
import pkgutil
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache
from importlib import import_module
from pathlib import Path

import etcdctl_remote
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.session.observer import Observer
from etcdctl_remote.features.backups import save
from etcdctl_remote.features.backups.source import DownloadedSnapshot
from etcdctl_remote.features.backups.stored.manifest import Content, Drill
from etcdctl_remote.observed.connectivity import wire
from etcdctl_remote.plan.steps.snapshot import Sums
from tests.simulation.endings import INVENTORY, node_line
from tests.simulation.machine import blank_machines
from tests.simulation.parts import site
from tests.simulation.terminal import Answer, Terminal, open_terminal, site_world

READ_CERTIFICATES = Observer.certificates  # saved at import, because a `Terminal` replaces it


@dataclass
class Calendar:
    terminal: Terminal
    ahead: timedelta = timedelta(0)
    keys: int = 100
    """How many keys the next snapshot has."""

    @property
    def now(self) -> datetime:
        return datetime.now(UTC) + self.ahead

    def wait(self, **time: float) -> None:
        self.ahead += timedelta(**time)
        self.terminal.world.clock = self.now

    def cron(self, flags: str = "") -> Answer:
        return self.terminal.run_as_script(f"maintain -y {flags}")


def deployed_calendar(folder: Path, monkeypatch, sections: str = "") -> Calendar:
    """Deploy three members with two clients. `sections` are added to the inventory."""
    calendar = blank_calendar(folder, monkeypatch)
    terminal = calendar.terminal
    nodes = "".join(map(node_line, terminal.world.machines))
    text = INVENTORY.format(version="3.6.14", auth="true") + nodes + sections

    def deploy():
        (terminal.folder / "inventory.yaml").write_text(text)
        terminal.edit("hosts: [app1]", "hosts: [app1], reload: systemctl reload billing")
        terminal.must("deploy")

    terminal.prepare_once(("calendar", sections), deploy)
    return calendar


def blank_calendar(folder: Path, monkeypatch) -> Calendar:
    """Return three blank hosts, and two for clients."""
    world = site_world(blank_machines(), clients=("db1", "app1"))
    calendar = Calendar(open_terminal(world, folder / "work", monkeypatch))

    def probe_ports(cluster, generation, host):
        return calendar.terminal.world.observe({}, [host.name]).hosts[host.name].wire

    _move_clock(calendar, monkeypatch.setattr)
    _serve_snapshots(calendar, monkeypatch.setattr)
    monkeypatch.setattr(Observer, "certificates", READ_CERTIFICATES)
    monkeypatch.setattr(wire, "probe_ports", probe_ports)
    return calendar


def _move_clock(calendar: Calendar, patch) -> None:
    class AnyDatetime(type):
        def __instancecheck__(cls, value):
            return isinstance(value, datetime)

    class MovedDatetime(datetime, metaclass=AnyDatetime):
        @classmethod
        def now(cls, tz=None):
            return datetime.now(tz) + calendar.ahead

    for module in (*_modules_that_ask_the_time(), site):
        patch(module, "datetime", MovedDatetime)


@cache
def _modules_that_ask_the_time() -> list[object]:
    found = pkgutil.walk_packages(etcdctl_remote.__path__, "etcdctl_remote.")
    modules = (import_module(module.name) for module in found if ".lab" not in module.name)
    return [
        module
        for module in modules
        if "datetime" in vars(module) and "datetime.now(" in inspect.getsource(module)
    ]


def _serve_snapshots(calendar: Calendar, patch) -> None:
    def download(reporter, state, path, node):
        name, host = min(state.serving.items())
        data = path.name.encode().ljust(512, b"\0")
        path.write_bytes(data)
        sums = Sums(size=len(data), sha256=hashlib.sha256(data).hexdigest())
        return DownloadedSnapshot(name, host.endpoint.cluster_id, host.member_id, Version(3, 6, 14), sums)

    def drill(reporter, state, manifest, path):
        content = Content(
            state.hosts[manifest.node].endpoint.revision, compacted=0, keys=calendar.keys, hash=1
        )
        passed = Drill(manifest.taken_at, "laptop", ok=True, seconds=1.0)
        return replace(manifest, content=content).after(passed), ()

    patch(save, "save_from_majority", download)
    patch(save, "_drill", drill)
