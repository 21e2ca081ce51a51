"""A cluster without TLS that runs from another tool's units, and what `adopt` does to it.

The world stands in for the inspection of the old installation, its checks, and the first backup.
"""

from dataclasses import dataclass, replace

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.init import SshFlags
from etcdctl_remote.desired.inventory.ssh_target import SshTarget
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.adoption import installation_checks, read_hosts
from etcdctl_remote.features.adoption.describe import merge_members
from etcdctl_remote.features.adoption.inventory_yaml import inventory_text
from etcdctl_remote.features.adoption.steps import (
    BeginRecord,
    CopyRelease,
    EndRecord,
    GiveBack,
    RestorePrograms,
    TakeOver,
)
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.foreign import Foreign
from etcdctl_remote.tasks import adoption
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import DATA, MARKER, Machine
from tests.simulation.site import SiteHost, SiteWorld
from tests.simulation.terminal import Terminal, open_terminal
from tests.unit.features.adoption.installations import installation

VERSION = "3.6.14"
OLD_UNIT = "etcd.service"


class AdoptionHost(SiteHost):
    def run(self, command, stdin=b"", *, check=True):
        finds_nothing = command.script in map(
            scripts.load, ("adoption/read", "adoption/forced", "adoption/old_files")
        )
        has_no_unit = command.script == scripts.load("observe/owner") and not self.machine.unit
        return command_result() if finds_nothing or has_no_unit else super().run(command, stdin, check=check)


@dataclass
class AdoptionWorld(SiteWorld):
    """A world in which a machine without our unit runs its member from the other tool's unit."""

    def host(self, name):
        return AdoptionHost(name, self)

    def start(self, name):
        machine = self.machines[name]
        if machine.unit:
            super().start(name)
            return
        machine.running = True
        machine.starts += 1
        machine.digest = machine.trusts = None
        machine.flags = ()
        self.settle()

    def settle(self):
        """Settle, but leave no marker on machines with the old unit: only our unit creates it."""
        unmarked = [each for each in self.machines.values() if not each.unit and MARKER not in each.paths]
        super().settle()
        for machine in unmarked:
            machine.paths.pop(MARKER, None)

    def _do(self, step):
        machine = self.machines[step.host]
        paths = machine.paths
        match step:
            case BeginRecord(unit=unit):
                paths.setdefault(Layout.OLD_UNIT_NAME, PathState("file", text=f"{unit}\n"))
            case CopyRelease(version=version):
                machine.releases.add(version)
            case TakeOver():
                if staged := paths.pop(Layout.STAGED_UNIT, None):
                    paths[Layout.UNIT] = paths[Layout.ADOPTED_UNIT] = staged
                self._restart(step.host)
            case GiveBack():
                paths.pop(Layout.UNIT, None)
                if adopted := paths.pop(Layout.ADOPTED_UNIT, None):
                    paths[Layout.STAGED_UNIT] = adopted
                self._restart(step.host)
            case RestorePrograms(programs=programs):
                self._remove(machine, programs)
            case EndRecord():
                self._remove(machine, (Layout.ADOPTION,))
            case _:
                super()._do(step)

    def _restart(self, name):
        self.stop(name)
        self.start(name)

    def _host(self, machine, dialled):
        host = super()._host(machine, dialled)
        if unit := machine.paths.get(Layout.UNIT) or machine.paths.get(Layout.STAGED_UNIT):
            installed = replace(machine, paths=machine.paths | {Layout.UNIT: unit}).installed()
            installed = replace(installed, config=Layout().config)  # no flag names a certificate
            return replace(host, installed=installed, old_unit="" if machine.unit else OLD_UNIT)
        old_etcd = Foreign(DATA, runs=machine.running, version=VERSION, unit=OLD_UNIT)
        return replace(host, foreign=(old_etcd,), endpoint=None, members=None)

    def running_etcd(self, name):
        """Describe a member as `adopt` finds it."""
        member = super()._host(self.machines[name], dialled=False)
        return replace(installation(int(name[1:]), VERSION), member=member)

    def _members(self, ids):
        return tuple(
            replace(member, client_urls=(member.peer_urls[0].replace("2380", "2379"),))
            for member in super()._members(ids)
        )


def adoptable_site(folder, monkeypatch) -> Terminal:
    """Start three members, and write the inventory that `adopt --host` would."""
    names = ("n1", "n2", "n3")
    world = AdoptionWorld(
        {
            name: Machine(name, f"http://10.0.0.{name[1:]}:2380", user=True, log=[], token="theirs")
            for name in names
        },
        history=set(names),
    )
    for name in names:
        world.start(name)
    world.write("first")
    terminal = open_terminal(world, folder / "work", monkeypatch)
    # A `Machine` looks for our files in the default directory.
    monkeypatch.setattr(Layout, "ADOPTED_CONFIG", Layout().config)
    monkeypatch.setattr(
        read_hosts, "read_running_etcd", lambda host, root: host.world.running_etcd(host.name)
    )
    monkeypatch.setattr(installation_checks, "_host_obstacles", lambda *_: ())
    monkeypatch.setattr(adoption, "_take_backup", lambda session: None)
    description = merge_members({SshTarget(f"10.0.0.{name[1:]}"): world.running_etcd(name) for name in names})
    (terminal.folder / "inventory.yaml").write_text(inventory_text("demo", description, SshFlags()))
    return terminal
