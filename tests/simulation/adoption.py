"""A cluster without TLS that runs from another tool's units, and what `adopt` does to it.

The world stands in for the inspection of the old installation, its checks, and the first backup.
"""

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.init import SshFlags
from etcdctl_remote.desired.inventory.ssh_target import SshTarget
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.adoption import installation_checks, read_hosts
from etcdctl_remote.features.adoption.describe import merge_members
from etcdctl_remote.features.adoption.inventory_yaml import inventory_text
from etcdctl_remote.tasks import adoption
from tests.simulation.cluster import World
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import Machine
from tests.simulation.parts.adoption import Adoption
from tests.simulation.parts.site import Site
from tests.simulation.site import SiteHost
from tests.simulation.terminal import Terminal, open_terminal


class AdoptionHost(SiteHost):
    def run(self, command, stdin=b"", *, check=True):
        finds_nothing = command.script in map(
            scripts.load, ("adoption/read", "adoption/forced", "adoption/old_files")
        )
        has_no_unit = command.script == scripts.load("observe/owner") and not self.machine.unit
        return command_result() if finds_nothing or has_no_unit else super().run(command, stdin, check=check)


def adoptable_site(folder, monkeypatch) -> Terminal:
    """Start three members, and write the inventory that `adopt --host` would."""
    names = ("n1", "n2", "n3")
    world = World(
        {
            name: Machine(name, f"http://10.0.0.{name[1:]}:2380", user=True, log=[], token="theirs")
            for name in names
        },
        history=set(names),
    )
    world.site = Site(world, host_class=AdoptionHost)
    world.adoption = Adoption(world)
    for name in names:
        world.start(name)
    world.write("first")
    terminal = open_terminal(world, folder / "work", monkeypatch)
    # A `Machine` looks for our files in the default directory.
    monkeypatch.setattr(Layout, "ADOPTED_CONFIG", Layout().config)
    monkeypatch.setattr(
        read_hosts, "read_running_etcd", lambda host, root: host.world.adoption.running_etcd(host.name)
    )
    monkeypatch.setattr(installation_checks, "_host_obstacles", lambda *_: ())
    monkeypatch.setattr(adoption, "_take_backup", lambda session: None)
    description = merge_members(
        {SshTarget(f"10.0.0.{name[1:]}"): world.adoption.running_etcd(name) for name in names}
    )
    (terminal.folder / "inventory.yaml").write_text(inventory_text("demo", description, SshFlags()))
    return terminal
