"""Hosts with an unused etcd of another installation, and what `deploy --replace` does to them.

The world stands in for the search on the hosts. The copies of their files are real.
"""

from datetime import UTC, datetime

from etcdctl_remote import scripts
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.surviving_logs import FIRST_FILE, Survivor
from etcdctl_remote.features.deploy import empty_members, other_units
from etcdctl_remote.observed.state import Data
from tests.simulation.cluster import World
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import blank_machines
from tests.simulation.member_files import MemberData
from tests.simulation.parts.reinstall import OldInstallation, Reinstall
from tests.simulation.parts.site import Site
from tests.simulation.site import SiteHost
from tests.simulation.terminal import Terminal, open_terminal

INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}\n'


class ReinstallHost(SiteHost):
    def run(self, command, stdin=b"", *, check=True):
        if command.script == scripts.load("reinstall/other_data"):
            return command_result(self.world.reinstall.old[self.name].listing())
        has_no_unit = command.script == scripts.load("observe/owner") and not self.machine.unit
        return command_result() if has_no_unit else super().run(command, stdin, check=check)

    def stream(self, command, stdin, out, err):
        old = self.world.reinstall.old[self.name]
        if old.data and not old.is_hidden:
            out(old.data.archive())
        return 0 if old.data else 1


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
    world = World(blank_machines())
    world.site = Site(world, host_class=ReinstallHost)
    # `birth=0` is a log that has never had a leader.
    old = {f"n{number}": OldInstallation(MemberData(member=number, birth=0)) for number in (1, 2, 3)}
    world.reinstall = Reinstall(world, old)
    terminal = open_terminal(world, folder / "work", monkeypatch)
    monkeypatch.setattr(other_units, "read_others", lambda host: host.world.reinstall.others_on(host.name))
    monkeypatch.setattr(empty_members, "read_logs", lambda session, state, tell: first_logs(state))
    (terminal.folder / "inventory.yaml").write_text(INVENTORY)
    return terminal
