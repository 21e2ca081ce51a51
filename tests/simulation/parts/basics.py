"""The steps of every deploy and restart: users, releases, files, units, starts, stops and data directories."""

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.backups.steps.schedule import InstallTimer, TakeBackup
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.plan.step import Step
from etcdctl_remote.plan.steps.data import DeleteData, MoveAside, SetAside
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.next_start import TryNextStart
from etcdctl_remote.plan.steps.node import (
    CreateUser,
    ForgetUnit,
    InstallUnit,
    LoadUnit,
    Remove,
    RestartEtcd,
    StartEtcd,
    StopEtcd,
    WriteFiles,
)
from etcdctl_remote.plan.steps.timer import ForgetTimer
from etcdctl_remote.plan.steps.trial_start import TrialStart
from tests.simulation.machine import DATA
from tests.simulation.parts.part import Part


class Basics(Part):
    def do(self, step: Step) -> bool:
        machine = self.world.machines[step.host]
        match step:
            case CreateUser():
                machine.user = True
            case InstallRelease(version=version):
                machine.releases.add(version)
            case WriteFiles(files=files, dirs=dirs, links=links):
                machine.write(files)
                for each in dirs:
                    machine.paths[each.path] = PathState("directory", each.mode, each.owner, each.group)
                for link in links:
                    machine.paths[link.path] = PathState("link", 0o777, "root", "root", target=link.target)
            case InstallUnit(unit=unit):
                machine.write((unit,))
            case InstallTimer(units=units):
                machine.write(units)
            case ForgetTimer(files=files):
                machine.remove(files)
            case TrialStart(version=version):
                assert version in machine.releases, "asked before it is there"
                assert machine.user, "asked before there is its user"
            case LoadUnit() | TakeBackup() | TryNextStart():
                pass
            case StartEtcd():
                self.world.start(step.host)
            case RestartEtcd():
                self.world.stop(step.host)
                self.world.start(step.host)
            case StopEtcd():
                self.world.stop(step.host)
            case MoveLeader(to=to) if self.world.leader == step.host and self.world.keeps_leader:
                raise CommandFailed(step.host, str(step), 69, "context deadline exceeded")
            case MoveLeader(to=to):
                self.world.leader = to if self.world.leader == step.host else self.world.leader
            case ForgetUnit():
                assert not machine.running, "the unit of a running member was removed"
                machine.paths.pop(Layout.UNIT, None)
            case Remove(paths=paths, certificates=certificates):
                machine.remove((certificates, *paths))
            case DeleteData(path=path):
                assert path == DATA
                machine.take_data(into=machine.deleted)
            case MoveAside(path=path):
                assert path == DATA
                machine.take_data(into=machine.aside)
            case SetAside(data=path):
                assert path == DATA
                assert not machine.running, "set aside under an etcd"
                assert not machine.looping, "set aside under a unit that starts again and again"
                machine.stuck = False
            case _:
                return False
        return True
