"""A machine without our unit runs its member from another tool's unit, until `adopt` takes it over."""

from dataclasses import replace

from etcdctl_remote.desired.layout import Layout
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
from tests.simulation.machine import DATA
from tests.simulation.observation import plain_host
from tests.simulation.parts.part import Part
from tests.unit.features.adoption.installations import installation

VERSION = "3.6.14"
OLD_UNIT = "etcd.service"


class Adoption(Part):
    def start(self, machine):
        if machine.unit:
            return False
        machine.running = True
        machine.starts += 1
        machine.digest = machine.trusts = None
        machine.flags = ()
        self.world.settle()
        return True

    def do(self, step):
        machine = self.world.machines[step.host]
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
                machine.remove(programs)
            case EndRecord():
                machine.remove((Layout.ADOPTION,))
            case _:
                return False
        return True

    def _restart(self, name):
        self.world.stop(name)
        self.world.start(name)

    def observe_host(self, machine, host):
        if unit := machine.paths.get(Layout.UNIT) or machine.paths.get(Layout.STAGED_UNIT):
            installed = replace(machine, paths=machine.paths | {Layout.UNIT: unit}).installed()
            installed = replace(installed, config=Layout().config)  # no flag names a certificate
            return replace(host, installed=installed, old_unit="" if machine.unit else OLD_UNIT)
        old_etcd = Foreign(DATA, runs=machine.running, version=VERSION, unit=OLD_UNIT)
        return replace(host, foreign=(old_etcd,), endpoint=None, members=None)

    def running_etcd(self, name):
        """Describe a member as `adopt` finds it."""
        member = plain_host(self.world, self.world.machines[name], dialled=False)
        return replace(installation(int(name[1:]), VERSION), member=member)
