"""Hosts with an unused etcd of another installation."""

from dataclasses import dataclass, field, replace

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.adoption.steps import RetireUnit
from etcdctl_remote.features.deploy.other_units import OtherEtcd
from etcdctl_remote.observed.host.foreign import Foreign
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.steps.data import MoveAside
from etcdctl_remote.plan.steps.node import InstallUnit, StartEtcd, StopEtcd
from etcdctl_remote.remote.runners import Unit
from tests.simulation.machine import DATA
from tests.simulation.member_files import MemberData
from tests.simulation.parts.part import Part

OLD_UNIT = Unit("etcd3.service")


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


@dataclass
class Reinstall(Part):
    old: dict[str, OldInstallation] = field(default_factory=dict)

    def others_on(self, name):
        old = self.old[name]
        founders = ",".join(f"{machine.name}={machine.peer}" for machine in self.world.machines.values())
        etcd = FoundEtcd(OLD_UNIT, {"name": name, "data-dir": DATA, "initial-cluster": founders})
        return [OtherEtcd(name, etcd, old.running)] if old.has_unit else []

    def do(self, step):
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
                return False
            case _:
                return False
        return True

    def observe_host(self, machine, host):
        old = self.old[machine.name]
        if old.data is None:
            return host
        return replace(host, data=Data.MEMBER, foreign=(Foreign(DATA, runs=old.running, unit=OLD_UNIT.name),))
