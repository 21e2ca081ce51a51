"""Members that have lost files or have diverged, with the files and revisions that they would have."""

from collections import Counter
from dataclasses import dataclass, field, replace

from etcdctl_remote.observed.diagnosis.next_start import NextStart
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.steps.restore import SwapData
from tests.simulation.machine import DATA
from tests.simulation.member_files import MemberData
from tests.simulation.parts.part import Part

WRITES = ("first", "second", "k3", "k4", "k5", "k6", "k7", "k8")
OTHER_DIRECTORY = "/srv/etcd"
# Values of `MemberData.birth`, which tell histories apart.
NEVER_HAD_LEADER = 0
ORIGINAL_HISTORY = 1
BEGAN_AGAIN_EMPTY = 2


@dataclass(frozen=True)
class Base:
    """A member's keys that are not in the leader's log. Raft replicates only that log, so it never notices these keys."""

    keys: tuple[str, ...] = ()
    restored: bool = False
    """Whether the keys come from a restore by hand. Otherwise the member had committed them in another history."""
    skipped: int = 0
    """How many of the leader's writes the member wrongly treats as already applied."""


@dataclass
class Damage(Part):
    """It needs the part `snapshots`."""

    lost: dict[str, str] = field(default_factory=dict)  # by node: "database", "log" or "host"
    without_leader_yet: set[str] = field(default_factory=set)
    """The members that have started empty, and have had no leader since."""
    timers: dict[str, list] = field(default_factory=dict)
    """The manifests of the backups on each host."""
    sent: list[str] = field(default_factory=list)
    """What the hosts have sent: a `log`, or all `files` of a member."""
    joins: Counter[str] = field(default_factory=Counter)
    """How often each host has joined with a new log."""
    bases: dict[str, Base] = field(default_factory=dict)
    elsewhere: dict[str, list[str]] = field(default_factory=dict)
    """The writes in each host's directory `OTHER_DIRECTORY`."""
    _before: dict[str, tuple[list[str], list[str]]] = field(default_factory=dict)
    """While the cluster settles: the keys that each member had, and those of them that were in its log."""

    def data_of(self, name, place=DATA):
        token, log = self.world.snapshots.data_at(name, place)
        log = self.elsewhere[name] if place == OTHER_DIRECTORY else log
        cluster, member = self.world.ids(name, token)
        founders = tuple(self.world.ids(other, token)[1] for other in self.world.machines)
        base = self.bases.get(name, Base()) if place == DATA else Base()
        restored = base.keys if base.restored else ()
        log = log[len(restored) :]
        if name in self.without_leader_yet:
            birth = NEVER_HAD_LEADER
        else:
            birth = ORIGINAL_HISTORY if self.is_original_history(log) else BEGAN_AGAIN_EMPTY
        return MemberData(
            tuple(log), member, founders, cluster, birth, lost=self.lost.get(name, ""), restored=restored
        )

    @staticmethod
    def is_original_history(log):
        return log[:1] == [WRITES[0]]

    def start(self, machine):
        return machine.name in self.lost

    def before_settling(self):
        """Leave only the logs to the replication. Each member keeps the keys of its `Base`."""
        self._before = {}
        for machine in self.world.members():
            keys = machine.log
            machine.log = keys[len(self.bases.get(machine.name, Base()).keys) :]
            self._before[machine.name] = keys, machine.log

    def after_settling(self):
        acknowledged = self.world.acknowledged
        serving = {machine.name for machine in self.world.serving()}
        self.without_leader_yet -= serving
        for name, (keys, log) in self._before.items():
            if name in serving:
                base = self.bases.get(name, Base())
                has_diverged = log != acknowledged[base.skipped :][: len(log)]
                if has_diverged:  # its keys so far become its base
                    base = self.bases[name] = Base(tuple(keys), skipped=len(acknowledged))
                keys = [*base.keys, *acknowledged[base.skipped :]]
            self.world.machines[name].log = keys

    def served(self):
        """Return the keys of each member that serves."""
        if not self.world.has_quorum():
            return {}
        return {machine.name: machine.log for machine in self.world.serving()}

    def replace_member(self, name):
        """Replace a member as `replace-node` would. It gets all keys of a serving member, including that one's `Base`."""
        self.lost.pop(name, None)
        self.joins[name] += 1
        source = min(self.served().keys() - {name})
        self.bases[name] = self.bases.get(source, Base())
        self.world.machines[name].log = list(self.world.machines[source].log)
        self.world.start(name)

    def do(self, step):
        if isinstance(step, SwapData):  # a rebuild replaces the damaged data, and leaves out the lost hosts
            for name in [name for name, lost in self.lost.items() if lost == "host"]:
                del self.world.machines[name], self.lost[name]
            self.lost.pop(step.host, None)
            self.without_leader_yet.discard(step.host)
            self.bases.pop(step.host, None)
        return False

    def observe_host(self, machine, host):
        lost = self.lost.get(machine.name)
        return replace(
            host,
            data=Data.NO_LOG if lost == "log" else host.data,
            next_start=NextStart(database_damaged=lost == "database"),
            log_id=f"{self.joins[machine.name]}-0" if host.data is Data.MEMBER and lost != "log" else "",
            has_backup_timer=machine.name in self.timers,
            endpoint=host.endpoint and self.with_progress(machine, host.endpoint),
            members=host.members and self._with_published_urls(host.members),
        )

    def with_progress(self, machine, endpoint):
        index = len(self.data_of(machine.name).entries)
        # An empty cluster is at revision 1.
        revision = 1 + len(machine.log) + self.world.snapshots.raised.get(machine.token, 0)
        return replace(endpoint, raft_index=index, raft_applied=index, revision=revision)

    def _with_published_urls(self, members):
        """In a cluster that started again empty, only members that have served have client URLs."""
        if self.is_original_history(self.world.acknowledged):
            return members
        return tuple(
            member if self.world.machines[member.name].ready else replace(member, client_urls=())
            for member in members
        )
