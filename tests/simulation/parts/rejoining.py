"""An attached cluster whose member list changes. Each member's settings list only itself, as on kubeadm's first node."""

from dataclasses import dataclass, field, replace

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.attach.steps.api_server import StartApiServer, StopApiServer
from etcdctl_remote.features.attach.steps.first_start import ReceiveData, UseReceivedData
from etcdctl_remote.observed.diagnosis.split import without_split
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.plan.steps.membership import AddLearner, RemoveMember
from tests.simulation.parts.part import Part


@dataclass
class Rejoining(Part):
    """It needs the part `attached`."""

    stale_api_servers: set[str] = field(default_factory=set)
    """The API servers that ran while their etcd was a cluster of one."""
    alone: set[str] = field(default_factory=set)
    """The hosts whose data is that of a cluster of one."""
    received: dict[str, int] = field(default_factory=dict)
    """By host, the ID of the new member whose data was received, and waits beside the host's old data."""

    def reachable(self, members):
        return [machine for machine in members if machine.name not in self.alone]

    def start(self, machine):
        """Start a member. Without data it founds a cluster of one, because its settings list only itself."""
        name = machine.name
        if machine.log is None:
            machine.log = ["written alone"]
            self.alone.add(name)
        if name in self.alone:
            machine.running = True
            self.stale_api_servers |= {name} - self.world.attached.stopped_api_servers
        return name in self.alone

    def observe_cluster(self, state):
        """Show the note of a pending change, whichever paths were asked for."""
        hosts = {name: replace(host, paths=self._note_on(name)) for name, host in state.hosts.items()}
        return without_split(replace(state, hosts=hosts))

    def _note_on(self, name):
        paths = self.world.machines[name].paths
        return {path: file for path, file in paths.items() if path == Layout.PENDING_CHANGE}

    def observe_host(self, machine, host):
        name = machine.name
        membership = self.world.membership
        ids = None if machine.log is None else (membership.cluster, membership.member_id_on[name])
        host = replace(
            host,
            unit=replace(host.unit, flags=(f"--initial-cluster={name}={machine.peer}",)),
            marker=ids and Marker("demo", *ids, name),
            ids_in_log=ids,
            own_members=host.members or (),
        )
        if not (name in self.alone and machine.running):
            return host
        # It leads its own cluster of one.
        own = Member(
            id=membership.member_id_on[name],
            name=name,
            peer_urls=(machine.peer,),
            client_urls=(machine.peer,),
        )
        endpoint = Endpoint(
            cluster_id=membership.cluster,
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

    def do(self, step):
        machine = self.world.machines[step.host]
        membership = self.world.membership
        match step:
            case StopApiServer():
                self.stale_api_servers.discard(step.host)
                return False
            case StartApiServer():
                assert step.host not in self.alone
                return False
            case RemoveMember():
                self._remove(step)
            case AddLearner(peer_urls=(url,)):
                if all(entry.peer != url for entry in membership.roster.values()):
                    membership.enlist(url, learner=True)
            case ReceiveData():
                self._receive(machine, step.words)
            case UseReceivedData():
                machine.take_data(machine.aside)
                machine.log = list(self.world.acknowledged)
                membership.member_id_on[step.host] = self.received.pop(step.host)
                self.alone.discard(step.host)
            case _:
                return False
        return True

    def _remove(self, step):
        """Remove a member. One that runs as a cluster of one does not notice, and keeps running."""
        machines = self.world.machines
        running = [name for name in self.alone if machines[name].running]
        self.world.membership.do(step)
        for name in running:
            machines[name].running = True

    def _receive(self, machine, words):
        """Let a learner receive the cluster's data. `words` is etcd's path, followed by its flags."""
        membership = self.world.membership
        assert words[0].startswith(self.world.attached.tools[machine.name])
        assert not machine.running, "the peer port is in use"
        flags = dict(word.split("=", 1) for word in words[1:])
        urls = [pair.partition("=")[2] for pair in flags["--initial-cluster"].split(",")]
        assert sorted(urls) == sorted(entry.peer for entry in membership.roster.values()), (
            "member count is unequal"
        )
        entry = next(entry for entry in membership.roster.values() if entry.peer == machine.peer)
        assert entry.learner
        assert entry.id not in membership.ids_that_had_data, "a member begins a second time"
        membership.ids_that_had_data.add(entry.id)
        entry.started = True
        entry.name = machine.name
        self.received[machine.name] = entry.id
