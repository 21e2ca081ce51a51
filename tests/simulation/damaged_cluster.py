"""A cluster of three after a disaster.

Its hosts send files in etcd's formats, so the real code finds, examines and ranks the copies of the data. The last member
to stop had all of `WRITES`, and every other copy has a prefix of them.
"""

import json
import zlib
from collections import Counter
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from enum import Enum
from hashlib import sha256

from etcdctl_remote import scripts
from etcdctl_remote.observed.diagnosis.next_start import NextStart
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.steps.data import ASIDE
from etcdctl_remote.plan.steps.restore import SwapData
from tests.simulation.attached import AttachedWorld
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import DATA
from tests.simulation.member_files import LOG_NAME, MemberData
from tests.simulation.snapshots import SnapshotWorld

WRITES = ("first", "second", "k3", "k4", "k5", "k6", "k7", "k8")
OTHER_DIRECTORY = "/srv/etcd"
STALE_WRITES = 4  # how many of them a member has that stopped early
# Values of `MemberData.birth`, which tell histories apart.
NEVER_HAD_LEADER = 0
ORIGINAL_HISTORY = 1
BEGAN_AGAIN_EMPTY = 2


class Fate(Enum):
    """What has become of a member: how many writes it had, what it has lost since, and who has started it again."""

    # The arguments of `__init__`: writes, lost, started_by.
    CURRENT = len(WRITES), ""
    STALE = STALE_WRITES, ""
    DAMAGED = len(WRITES), "database"
    STALE_DAMAGED = STALE_WRITES, "database"
    WITHOUT_LOG = len(WRITES), "log"
    EMPTIED = len(WRITES), "directory"
    GONE = len(WRITES), "host"
    STARTED_EMPTY = 0, "history", "systemd"
    ROLLED_BACK = STALE_WRITES, "", "systemd"
    RESTORED_BY_HAND = STALE_WRITES, "", "operator"

    def __init__(self, writes, lost, started_by=""):
        self.started_by = started_by
        self.writes = writes
        self.lost = lost

    @property
    def gives(self):
        """How many writes can be recovered from its files. Without the log, the last write is lost."""
        if self.lost == "log":
            return self.writes - 1
        return self.writes if self.lost in ("", "database") else 0


def time_of(writes):
    """Return the time at which the cluster had this number of writes."""
    return datetime.now(UTC).replace(microsecond=0) - timedelta(hours=1 + max(0, len(WRITES) - writes))


@dataclass(frozen=True)
class Base:
    """A member's keys that are not in the leader's log. Raft replicates only that log, so it never notices these keys."""

    keys: tuple[str, ...] = ()
    restored: bool = False
    """Whether the keys come from a restore by hand. Otherwise the member had committed them in another history."""
    skipped: int = 0
    """How many of the leader's writes the member wrongly treats as already applied."""


@dataclass
class WithFiles:
    """Adds damage to a world, and the files and revisions that its members would have."""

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

    def data_of(self, name, place=DATA):
        token, log = self.data_at(name, place)
        log = self.elsewhere[name] if place == OTHER_DIRECTORY else log
        cluster, member = self.ids(name, token)
        founders = tuple(AttachedWorld.marker(self, other, token).member_id for other in self.machines)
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

    def ids(self, name, token=""):
        """Return the cluster ID and the member ID."""
        marker = AttachedWorld.marker(self, name, token)
        return marker.cluster_id, marker.member_id

    @staticmethod
    def is_original_history(log):
        return log[:1] == [WRITES[0]]

    def start(self, name):
        if name not in self.lost:
            super().start(name)

    def settle(self):
        """Replicate the logs. Each member keeps the keys of its `Base`."""
        keys = {machine.name: machine.log for machine in self.members()}
        logs = {name: keys[name][len(self.bases.get(name, Base()).keys) :] for name in keys}
        for name, log in logs.items():
            self.machines[name].log = log
        super().settle()
        for machine in self._connected_members(self.leader) if self.leader else ():
            name = machine.name
            self.without_leader_yet.discard(name)
            base = self.bases.get(name, Base())
            leaders_log = self.acknowledged[base.skipped :]
            has_diverged = logs[name] != leaders_log[: len(logs[name])]
            if has_diverged:  # its keys so far become its base
                base = self.bases[name] = Base(tuple(keys[name]), skipped=len(self.acknowledged))
            keys[name] = [*base.keys, *self.acknowledged[base.skipped :]]
        for name, log in keys.items():
            self.machines[name].log = log

    def served(self):
        """Return the keys of each member that serves."""
        if not self.has_quorum():
            return {}
        return {machine.name: machine.log for machine in self._connected_members(self.leader)}

    def replace_member(self, name):
        """Replace a member as `replace-node` would. It gets all keys of a serving member, including that one's `Base`."""
        self.lost.pop(name, None)
        self.joins[name] += 1
        source = min(self.served().keys() - {name})
        self.bases[name] = self.bases.get(source, Base())
        self.machines[name].log = list(self.machines[source].log)
        self.start(name)

    def _do(self, step):
        if isinstance(step, SwapData):  # a rebuild replaces the damaged data, and leaves out the lost hosts
            for name in [name for name, lost in self.lost.items() if lost == "host"]:
                del self.machines[name], self.lost[name]
            self.lost.pop(step.host, None)
            self.without_leader_yet.discard(step.host)
            self.bases.pop(step.host, None)
        super()._do(step)

    def _host(self, machine, dialled):
        host = super()._host(machine, dialled)
        lost = self.lost.get(machine.name)
        return replace(
            host,
            data=Data.NO_LOG if lost == "log" else host.data,
            next_start=NextStart(database_damaged=lost == "database"),
            log_id=f"{self.joins[machine.name]}-0" if host.data is Data.MEMBER and lost != "log" else "",
            has_backup_timer=machine.name in self.timers,
        )

    def _endpoint(self, machine, ids, has_leader):
        index = len(self.data_of(machine.name).entries)
        # An empty cluster is at revision 1.
        revision = 1 + len(machine.log) + self.raised.get(machine.token, 0)
        endpoint = super()._endpoint(machine, ids, has_leader)
        return replace(endpoint, raft_index=index, raft_applied=index, revision=revision)

    def _members(self, ids):
        """Return the member list. In a cluster that started again empty, only members that have served have client URLs."""
        members = super()._members(ids)
        if self.is_original_history(self.acknowledged):
            return members
        return tuple(
            member if self.machines[member.name].ready else replace(member, client_urls=())
            for member in members
        )


@dataclass
class OurWorld(WithFiles, SnapshotWorld):
    pass


@dataclass
class TheirWorld(WithFiles, AttachedWorld):
    def marker(self, name, token):
        """Use another node in place of a missing one. A session takes the cluster's ID from n1, which may be gone."""
        return super().marker(name if name in self.machines else min(self.machines), token)


@dataclass(frozen=True)
class HostWithFiles:
    """Answers the commands about a member's files and backups, and passes all others on to the host `usual`."""

    usual: object
    world: WithFiles

    @property
    def name(self):
        return self.usual.name

    def run(self, command):
        if command.script == scripts.load("backups/list"):
            backups = self.world.timers.get(self.name, ())
            rows = (f"{backup.name} {json.dumps(json.loads(backup.encode()))}" for backup in backups)
            return command_result("\n".join(("@@backups", *rows, "@@end\n")))
        if command.script == scripts.load("backups/list_aside"):
            rows = [
                f"{DATA}/{ASIDE}.{stamp}\t{time_of(len(log)).timestamp():.0f}\t"
                for (name, stamp), (_, log) in self.world.kept.items()
                if name == self.name and log
            ]
            if OTHER_DIRECTORY in command.args and self.name in self.world.elsewhere:
                rows.append(f"{OTHER_DIRECTORY}\t1\t")  # its date is the oldest of all copies
            return command_result("\n".join(rows))
        if command.script == scripts.load("etcdctl/read") and "get" in command.args:
            return command_result(json.dumps({"header": self._header()}))
        if command.script == scripts.load("etcdctl/hash"):
            checksum = zlib.crc32(" ".join(self.world.machines[self.name].log).encode())
            return command_result(json.dumps([{"HashKV": {"header": self._header(), "hash": checksum}}]))
        return self.usual.run(command)

    def _header(self):
        return {"revision": self.world.observe().endpoints[self.name].revision}

    def stream(self, command, stdin, out, err):
        """Send a member's files. The first argument of each of these scripts is the data's directory."""
        if command.script == scripts.load("backups/salvage/send_files"):
            self.world.sent.append("files")
            out(self.world.data_of(self.name, command.args[0]).archive())
        elif command.script == scripts.load("backups/restore/send_log"):
            self.world.sent.append("log")
            data = self.world.data_of(self.name, command.args[0])
            # The log's modification time and the database's size; the log's name; then its content.
            out(b"%d 1000\n%b\n%b" % (time_of(len(data.keys)).timestamp(), LOG_NAME.encode(), data.log()))
        elif command.script == scripts.load("data/send_database"):
            database = self.world.data_of(self.name, command.args[0]).database()
            out(database + sha256(database).digest())
        else:
            return self.usual.stream(command, stdin, out, err)
        return 0
