"""A world for the command lines that replace a cluster's data."""

from dataclasses import dataclass, field, replace

from etcdctl_remote.desired.host.identity import cluster_id, member_id
from tests.simulation.addresses import AddressWorld
from tests.simulation.membership import CHANGES, MemberEntry, MembershipWorld
from tests.simulation.site import SiteWorld


@dataclass
class RebuildWorld(SiteWorld, MembershipWorld, AddressWorld):
    """A simulated cluster with clients, whose data, addresses and members can change. A *token* names one cluster's data."""

    served_as: dict[str, int] = field(default_factory=dict)
    """The ID of each cluster that has served, by its token. New addresses do not change it."""

    def cluster_id(self, token):
        derived = cluster_id([member_id([machine.peer], token) for machine in self.machines.values()])
        return self.served_as.get(token, derived)

    def settle(self):
        """Elect a leader as usual, and remember the ID under which its cluster serves."""
        super().settle()
        if leader := self.machines.get(self.leader):
            token = leader.token or leader.flag("initial-cluster-token")
            self.served_as[token] = self.cluster_id(token)

    def list_founders(self):
        """Fill `roster`, the member list, from the cluster that serves. It stays empty until a step changes members."""
        token = self.machines[self.leader].token
        for name, machine in self.machines.items():
            founder_id = member_id([machine.peer], token or machine.flag("initial-cluster-token"))
            self.roster[founder_id] = MemberEntry(founder_id, name, machine.peer)
            self.ids_that_had_data.add(founder_id)
            if machine.token == token:
                self.member_id_on[name] = founder_id
        self.cluster = cluster_id(list(self.roster))

    def _do(self, step):
        if isinstance(step, CHANGES) and not self.roster:  # `CHANGES`: the steps that change members
            self.list_founders()
        super()._do(step)

    def _begin(self, machine):
        """Let an empty member join. It gets the leader's data, and so its token."""
        super()._begin(machine)
        machine.token = self.machines[self.leader].token

    def logs(self, state):
        """Return the members' raft logs, each with the ID of the cluster that its data belongs to."""
        logs = {}
        for name, log in super().logs(state).items():
            token, _ = self.data_at(name, state.hosts[name].installed.data)
            token = token or self.machines[name].flag("initial-cluster-token")
            logs[name] = replace(log, tail=replace(log.tail, cluster=self.cluster_id(token)))
        return logs
