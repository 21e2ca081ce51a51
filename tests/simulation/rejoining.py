"""An attached cluster whose member list changes. Each member's settings list only itself, as on kubeadm's first node."""

from dataclasses import dataclass, field, replace

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.attach.steps.api_server import StartApiServer, StopApiServer
from etcdctl_remote.features.attach.steps.first_start import ReceiveData, UseReceivedData
from etcdctl_remote.observed.diagnosis.split import without_split
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.plan.steps.install import InstallRelease
from etcdctl_remote.plan.steps.membership import AddLearner
from etcdctl_remote.plan.steps.next_start import TryNextStart
from etcdctl_remote.plan.steps.node import Remove
from tests.simulation.attached import THEIR_UNIT_CONFIG
from tests.simulation.membership import MembershipWorld


@dataclass
class RejoinWorld(MembershipWorld):
    stopped_api_servers: set[str] = field(default_factory=set)
    stale_api_servers: set[str] = field(default_factory=set)
    """The API servers that ran while their etcd was a cluster of one."""
    alone: set[str] = field(default_factory=set)
    """The hosts whose data is that of a cluster of one."""
    received: dict[str, int] = field(default_factory=dict)
    """By host, the ID of the new member whose data was received, and waits beside the host's old data."""
    tools: dict[str, str] = field(default_factory=dict)  # where a run has put etcd's programs, by host

    def marker(self, name, token=""):
        return Marker("demo", self.cluster, self.member_id_on[name], name)

    def members(self):
        return [machine for machine in super().members() if machine.name not in self.alone]

    def start(self, name):
        """Start a member. Without data it founds a cluster of one, because its settings list only itself."""
        machine = self.machines[name]
        if machine.log is None:
            machine.log = ["written alone"]
            self.alone.add(name)
        if name in self.alone:
            machine.running = True
            self.stale_api_servers |= {name} - self.stopped_api_servers
        else:
            super().start(name)

    def observe(self, wanted_paths=None, dials=()):
        return without_split(super().observe(wanted_paths=None, dials=dials))

    def _host(self, machine, dialled):
        name = machine.name
        host = super()._host(machine, dialled)
        host = replace(
            host,
            installed=THEIR_UNIT_CONFIG,
            releases=frozenset(),
            unit=replace(host.unit, flags=(f"--initial-cluster={name}={machine.peer}",)),
            paths={path: file for path, file in host.paths.items() if path == Layout.PENDING_CHANGE},
            marker=None if machine.log is None else self.marker(name),
            ids_in_log=None if machine.log is None else (self.cluster, self.member_id_on[name]),
            own_members=host.members or (),
        )
        if not (name in self.alone and machine.running):
            return host
        # It leads its own cluster of one.
        own = Member(
            id=self.member_id_on[name], name=name, peer_urls=(machine.peer,), client_urls=(machine.peer,)
        )
        endpoint = Endpoint(
            cluster_id=self.cluster,
            member_id=own.id,
            version="3.6.14",
            leader=own.id,
            raft_term=2,
            raft_index=4,
            raft_applied=4,
            db_size=1,
            db_in_use=1,
            learner=False,
            revision=1,
        )
        return replace(host, endpoint=endpoint, members=(own,), own_members=(own,))

    def _remove_member(self, id):
        """Remove a member. One that runs as a cluster of one does not notice, and keeps running."""
        running = [name for name in self.alone if self.machines[name].running]
        super()._remove_member(id)
        for name in running:
            self.machines[name].running = True

    def _do(self, step):
        machine = self.machines[step.host]
        match step:
            case StopApiServer():
                self.stopped_api_servers.add(step.host)
                self.stale_api_servers.discard(step.host)
            case StartApiServer():
                assert step.host not in self.alone
                self.stopped_api_servers.discard(step.host)
            case InstallRelease(releases=folder):
                self.tools[step.host] = folder
            case Remove(paths=paths) if self.tools.get(step.host) in paths:
                del self.tools[step.host]
            case AddLearner(peer_urls=(url,)):
                if all(entry.peer != url for entry in self.roster.values()):
                    self.enlist(url, learner=True)
            case TryNextStart():
                pass
            case ReceiveData():
                self._receive(machine, step.words)
            case UseReceivedData():
                self._take_data(machine, machine.aside)
                machine.log = list(self.acknowledged)
                self.member_id_on[step.host] = self.received.pop(step.host)
                self.alone.discard(step.host)
            case _:
                super()._do(step)

    def _receive(self, machine, words):
        """Let a learner receive the cluster's data. `words` is etcd's path, followed by its flags."""
        assert words[0].startswith(self.tools[machine.name])
        assert not machine.running, "the peer port is in use"
        flags = dict(word.split("=", 1) for word in words[1:])
        urls = [pair.partition("=")[2] for pair in flags["--initial-cluster"].split(",")]
        assert sorted(urls) == sorted(entry.peer for entry in self.roster.values()), "member count is unequal"
        entry = next(entry for entry in self.roster.values() if entry.peer == machine.peer)
        assert entry.learner
        assert entry.id not in self.ids_that_had_data, "a member begins a second time"
        self.ids_that_had_data.add(entry.id)
        entry.started = True
        entry.name = machine.name
        self.received[machine.name] = entry.id
