"""Hosts with an unused etcd of another installation, and what `deploy --replace` does to them.

The world stands in for the search on the hosts. The copies of their files are real.
"""

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from etcdctl_remote import scripts
from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.adoption.steps import RetireUnit
from etcdctl_remote.features.backups.surviving_logs import FIRST_FILE, Survivor
from etcdctl_remote.features.deploy import empty_members, other_units
from etcdctl_remote.features.deploy.other_units import OtherEtcd
from etcdctl_remote.observed.host.foreign import Foreign
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.node import InstallUnit, StartEtcd, StopEtcd
from etcdctl_remote.remote.runners import Unit
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import DATA, Machine
from tests.simulation.member_files import MemberData
from tests.simulation.site import SiteHost, SiteWorld
from tests.simulation.terminal import Terminal, open_terminal

OLD_UNIT = Unit("etcd3.service")
INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}\n'


@dataclass
class OldInstallation:
    """The other installation's etcd on one host."""

    data: MemberData | None
    running: bool = True
    has_unit: bool = True
    aside: list = field(default_factory=list)
    unmounted: str = ""  # a mount point above the data that is not mounted; empty if there is none
    is_hidden: bool = False
    """Whether the owner of the data's directory cannot see its files."""

    def listing(self):
        """Return what `reinstall/scripts/other_data.sh` would print."""
        holds = "empty\ndb 4096\nlog 1" if self.data else "absent"
        mounts = f"disk.mount {self.unmounted}\n" if self.unmounted else ""
        return f"@@data\n{holds}\n@@unmounted\n{mounts}"


class ReinstallHost(SiteHost):
    def run(self, command, stdin=b"", *, check=True):
        if command.script == scripts.load("reinstall/other_data"):
            return command_result(self.world.old[self.name].listing())
        has_no_unit = command.script == scripts.load("observe/owner") and not self.machine.unit
        return command_result() if has_no_unit else super().run(command, stdin, check=check)

    def stream(self, command, stdin, out, err):
        old = self.world.old[self.name]
        if old.data and not old.is_hidden:
            out(old.data.archive())
        return 0 if old.data else 1


@dataclass
class ReinstallWorld(SiteWorld):
    old: dict = field(default_factory=dict)

    def host(self, name):
        return ReinstallHost(name, self)

    def others_on(self, name):
        old = self.old[name]
        founders = ",".join(f"{machine.name}={machine.peer}" for machine in self.machines.values())
        etcd = FoundEtcd(OLD_UNIT, {"name": name, "data-dir": DATA, "initial-cluster": founders})
        return [OtherEtcd(name, etcd, old.running)] if old.has_unit else []

    def _do(self, step):
        old = self.old[step.host]
        match step:
            case StopEtcd(runner=runner) | StartEtcd(runner=runner) if runner == OLD_UNIT:
                old.running = isinstance(step, StartEtcd)
            case MoveAside():
                assert not old.running, "data was taken from under a running member"
                assert old.data, "the plan shows a move that does not happen"
                old.aside.append(old.data)
                old.data = None
            case RetireUnit():
                assert old.data is None, "no later run would find this data"
                old.has_unit = False
            case InstallUnit():
                assert not old.has_unit, "two units would compete for the ports"
                super()._do(step)
            case _:
                super()._do(step)

    def _host(self, machine, dialled):
        host = super()._host(machine, dialled)
        old = self.old[machine.name]
        if old.data is None:
            return host
        return replace(host, data=Data.MEMBER, foreign=(Foreign(DATA, runs=old.running, unit=OLD_UNIT.name),))


def first_logs(state):
    """Return the logs that our members write at their first start. They begin with no snapshot."""
    # Three entries, one for each founder.
    tail = Tail(term=1, index=3, state=HardState(term=1, commit=3), end=100, crc=0, member=1)
    names = (name for name in state.installed if state.hosts[name].data is Data.MEMBER)
    return {
        name: Survivor(name, tail, FIRST_FILE, written=datetime.now(UTC), database_bytes=1000)
        for name in names
    }


def failed_site(folder, monkeypatch) -> Terminal:
    """Open a terminal with our inventory for three hosts, whose old members have never had a leader."""
    numbers = (1, 2, 3)
    world = ReinstallWorld(
        {f"n{number}": Machine(f"n{number}", f"https://10.0.0.{number}:2380") for number in numbers},
        # `birth=0` is a log that has never had a leader.
        old={f"n{number}": OldInstallation(MemberData(member=number, birth=0)) for number in numbers},
    )
    terminal = open_terminal(world, folder / "work", monkeypatch)
    monkeypatch.setattr(other_units, "read_others", lambda host: host.world.others_on(host.name))
    monkeypatch.setattr(empty_members, "read_logs", lambda session, state, tell: first_logs(state))
    (terminal.folder / "inventory.yaml").write_text(INVENTORY)
    return terminal
