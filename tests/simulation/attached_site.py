"""Let a `Terminal` work on a cluster that another tool runs. The world stands in for the search for each host's etcd."""

from etcdctl_remote import scripts
from etcdctl_remote.features.attach.installation import observer, session
from etcdctl_remote.features.attach.installation.connections import AttachedConnections
from etcdctl_remote.features.attach.installation.observer import AttachedObserver
from etcdctl_remote.observed.diagnosis.split import without_split
from etcdctl_remote.observed.state import clock
from tests.simulation.accounts import EtcdConnection
from tests.simulation.attached import AttachedHost, found_member
from tests.simulation.endings import node_line
from tests.simulation.machine import DATA
from tests.simulation.parts.site import Site
from tests.simulation.site import SiteHost
from tests.simulation.terminal import open_terminal

INVENTORY = """\
cluster: demo
version: "3.6.14"
managed: false
cluster_id: "{cluster_id:x}"
nodes:
"""


class AttachedSiteHost(SiteHost):
    def run(self, command, stdin=b"", *, check=True):
        if command.script in map(scripts.load, ("attach/read", "attach/before_restore")):
            return AttachedHost(self.name, self.world).run(command)
        return super().run(command, stdin, check=check)


def attached_site(world, folder, monkeypatch):
    """Open a terminal in a folder that has only an inventory for these running members."""
    world.site = Site(world, host_class=AttachedSiteHost)
    terminal = open_terminal(world, folder / "work", monkeypatch)
    (cluster_id,) = world.observe().cluster_ids
    nodes = "".join(map(node_line, world.machines))
    (terminal.folder / "inventory.yaml").write_text(INVENTORY.format(cluster_id=cluster_id) + nodes)
    _connect_members(terminal, monkeypatch.setattr)
    return terminal


def _connect_members(terminal, patch):
    def read_host(cluster, member, host):
        folder = member.data.removeprefix(DATA).lstrip("/")  # empty for the data directory itself
        hosts = terminal.world.attached.data_in(folder) if folder else terminal.world.observe().hosts
        host_state = hosts[host.name]
        if host_state.marker:
            observer._refuse_other_cluster(cluster, host, host_state.marker.cluster_id)
        return host_state

    def observe(self, paths=None, dials=()):
        all_hosts = terminal.world.observe(None, dials).hosts
        hosts = {name: all_hosts[name] for name in self.fleet.hosts}
        self.contact.last_seen.update(hosts)
        return without_split(self.cluster_state(hosts, {}, clock()))

    patch(session, "locate", lambda cluster, host: found_member(host.machine))
    patch(session, "with_access", lambda cluster, host, member: member)
    for module in (session, observer):
        patch(module, "read_host", read_host)
    patch(AttachedObserver, "observe", observe)
    patch(AttachedObserver, "examine", lambda self, state: state)
    patch(AttachedObserver, "member_setup", lambda *_: None)
    patch(AttachedObserver, "address_faults", lambda *_: [])
    patch(
        AttachedConnections, "open", lambda _, host, wait: EtcdConnection(terminal.world, host.name, "root")
    )
