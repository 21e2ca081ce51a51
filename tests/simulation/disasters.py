"""A cluster of three after a disaster, and an operator who obeys `status`.

Its hosts send files in etcd's formats, so the real code finds, examines and ranks the copies of the data. The last member
to stop had all of `WRITES`, and every other copy has a prefix of them.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from enum import Enum
from pathlib import Path
from tempfile import mkdtemp

from etcdctl_remote import scripts
from etcdctl_remote.backups.drill import DrillResult
from etcdctl_remote.backups.folder import folder_of
from etcdctl_remote.backups.manifest import Content
from etcdctl_remote.engine.carry_out import carry_out
from etcdctl_remote.engine.installation.attached.connections import AttachedConnections
from etcdctl_remote.engine.session.duties import upkeep
from etcdctl_remote.errors import Unreachable
from etcdctl_remote.observed.diagnosis.next_start import NextStart
from etcdctl_remote.observed.state import Data
from etcdctl_remote.operations.backups import damaged_members, surviving_logs
from etcdctl_remote.operations.backups.fetch import FetchedBackup
from etcdctl_remote.operations.patroni import old_keys, patroni
from etcdctl_remote.operations.recovery import other_members, restore
from etcdctl_remote.operations.status import status as status_module
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import beside
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.data import ASIDE, MoveAside
from etcdctl_remote.plan.steps.restore import SwapData
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.salvage import replay
from etcdctl_remote.salvage.salvage import TemporaryEtcd
from tests.simulation.attached import AttachedWorld
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import DATA
from tests.simulation.member_files import LOG_NAME, MemberData, replayed_keys
from tests.simulation.rebuilds import LOG_READERS, RESTORE, Operator, new_operator
from tests.simulation.snapshots import SnapshotWorld
from tests.unit.backups.manifests import manifest
from tests.unit.operations.backups.backup_files import put_backup

WRITES = ("first", "second", "k3", "k4", "k5", "k6", "k7", "k8")
STALE_WRITES = 4
_COMMAND = re.compile(r"`((?:start|recover|restore|replace-node|remove-node)\b[^`]*)`")


class Fate(Enum):
    """What has become of a member: how many writes it had, and what it has lost since."""

    CURRENT = len(WRITES), ""
    STALE = STALE_WRITES, ""
    DAMAGED = len(WRITES), "database"
    STALE_DAMAGED = STALE_WRITES, "database"
    WITHOUT_LOG = len(WRITES), "log"
    EMPTIED = len(WRITES), "directory"
    GONE = len(WRITES), "host"
    STARTED_EMPTY = 0, "history"

    def __init__(self, writes, lost):
        self.writes = writes
        self.lost = lost

    @property
    def gives(self):
        """How many writes can be recovered from its files."""
        return {"": self.writes, "database": self.writes, "log": self.writes - 1}.get(self.lost, 0)


def time_of(writes):
    """Return when the cluster had so many writes."""
    return datetime.now(UTC).replace(microsecond=0) - timedelta(hours=1 + len(WRITES) - writes)


@dataclass
class WithFiles:
    """Adds damage to a world, and the files and revisions that its members would have."""

    lost: dict[str, str] = field(default_factory=dict)
    unled: set[str] = field(default_factory=set)
    """The members that have started empty, and have had no leader since."""
    timers: dict[str, list] = field(default_factory=dict)
    """The manifests of the backups on each host."""
    sent: list[str] = field(default_factory=list)
    """What the hosts have sent: a `log`, or all `files` of a member."""

    def data_of(self, name, place=DATA):
        token, log = self.lying(name, place)
        cluster, member = self.ids(name, token)
        founders = tuple(self.ids(other, token)[1] for other in self.machines)
        birth = 0 if name in self.unled else 1 if self.is_true(log) else 2
        return MemberData(tuple(log), member, founders, cluster, birth, lost=self.lost.get(name, ""))

    def ids(self, name, token=""):
        marker = AttachedWorld.marker(self, name, token)
        return marker.cluster_id, marker.member_id

    @staticmethod
    def is_true(log):
        return log[:1] == [WRITES[0]]

    def start(self, name):
        if name not in self.lost:
            super().start(name)

    def settle(self):
        super().settle()
        if self.leader:
            self.unled -= {machine.name for machine in self._met(self.leader)}

    def replace_member(self, name):
        self.lost.pop(name, None)
        self.machines[name].log = list(self.acknowledged)
        self.start(name)

    def _do(self, step):
        if isinstance(step, SwapData):
            for name in [name for name, lost in self.lost.items() if lost == "host"]:
                del self.machines[name], self.lost[name]
            self.lost.pop(step.host, None)
            self.unled.discard(step.host)
        super()._do(step)

    def _host(self, machine, dialled):
        host = super()._host(machine, dialled)
        lost = self.lost.get(machine.name)
        return replace(
            host,
            data=Data.NO_LOG if lost == "log" else host.data,
            next_start=NextStart(damaged=lost == "database"),
            scheduled=machine.name in self.timers,
        )

    def _endpoint(self, machine, ids, led):
        index = len(self.data_of(machine.name).entries)
        revision = 1 + len(machine.log) + self.raised.get(machine.token, 0)
        endpoint = super()._endpoint(machine, ids, led)
        return replace(endpoint, raft_index=index, raft_applied=index, revision=revision)

    def _members(self, ids):
        """A cluster that has begun anew knows only the members that have served in it."""
        members = super()._members(ids)
        if self.is_true(self.acknowledged):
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
        if command.script == scripts.load("data/list_aside"):
            rows = (
                f"{DATA}/{ASIDE}.{stamp}\t{time_of(len(log)).timestamp():.0f}\t"
                for (name, stamp), (_, log) in self.world.kept.items()
                if name == self.name and log
            )
            return command_result("\n".join(rows))
        return self.usual.run(command)

    def stream(self, command, stdin, out, err):
        if command.script == scripts.load("salvage/send_files"):
            self.world.sent.append("files")
            out(self.world.data_of(self.name, command.args[0]).archive())
        elif command.script == scripts.load("restore/send_log"):
            self.world.sent.append("log")
            data = self.world.data_of(self.name, command.args[0])
            out(b"%d 1000\n%b\n%b" % (time_of(len(data.keys)).timestamp(), LOG_NAME.encode(), data.log()))
        else:
            return self.usual.stream(command, stdin, out, err)
        return 0


@dataclass
class Rescuer(Operator):
    backups: dict[str, FetchedBackup] = field(default_factory=dict)
    """The backups, by the name that `restore --from` takes."""

    def session(self):
        usual = super().session()
        listed = [node.name for node in usual.cluster.nodes]
        unreachable = {name: why for name, why in self.deployment.lost.items() if name in listed}
        hosts = {
            name: HostWithFiles(host, self.world)
            for name, host in usual.fleet.hosts.items()
            if name not in self.deployment.lost
        }
        journal = Journal(beside(usual.cluster.source))
        session = replace(usual, fleet=Fleet(hosts), unreachable=unreachable, journal=journal)
        return _seeing_only(hosts, session)

    def befall(self, *fates):
        """Stop all members, and leave each as its fate says."""
        world = self.world
        world.stop_all()
        for (name, machine), fate in zip(world.machines.items(), fates, strict=True):
            machine.log = None if fate is Fate.EMPTIED else list(WRITES[: fate.writes])
            if fate.lost in ("database", "log", "host"):
                world.lost[name] = fate.lost
            if fate is Fate.GONE:
                self.deployment.lose(name)
            if fate is Fate.STARTED_EMPTY:
                world.unled.add(name)
                world.start(name)

    def back_up(self, writes, node="", **changes):
        """Store a backup with so many writes, or have the timer of a `node` take it. Return its name."""
        cluster = self.deployment.cluster
        content = Content(1 + writes, 0, writes, 0)
        backup = replace(manifest(time_of(writes)), cluster_id=self.world.ids("n1")[0], content=content)
        backup = replace(backup, **changes)
        name = f"{node}:{backup.name}" if node else backup.name
        if node:
            self.world.timers.setdefault(node, []).append(backup)
        else:
            backup = put_backup(folder_of(cluster.backup.to[0], cluster.source), backup)
        (self.folder / name).write_text(name)
        self.world.snapshots[self.folder / name] = list(WRITES[:writes])
        self.backups[name] = FetchedBackup(self.folder / name, backup.name, backup)
        return name

    def recover(self, node=""):
        """Run `recover`, with a new folder for its downloads."""
        return Operator.recover(replace(self, folder=Path(mkdtemp(dir=self.folder))), node)

    def status(self):
        return status_module.status(self.session())

    def advised(self):
        """Return the first task that `status` advises; empty if there is none. A host that is gone stays so."""
        advice = "\n".join(self.status().advice)
        if "If a host is permanently lost" in advice:
            self._give_up_hosts()
            return self.advised()
        commands = _COMMAND.findall(advice)
        return next((each for each in commands if each.split()[-1] not in self.deployment.lost), "")

    def obey(self, command):
        """Run a task. If it refuses because of a host that is gone, take that host out of the inventory."""
        try:
            return self._type(command)
        except Unreachable:
            self._give_up_hosts()
            return self._type(command)

    def _give_up_hosts(self):
        cluster = self.deployment.cluster
        reachable = tuple(node for node in cluster.nodes if node.name not in self.deployment.lost)
        self.deployment.cluster = replace(cluster, nodes=reachable)

    def _type(self, command):
        match command.split():
            case ["start"]:
                return self.start()
            case ["recover"]:
                return self.recover()
            case ["recover", "--node", node]:
                return self.recover(node)
            case ["restore", "--from", name]:
                name = max(each for each in self.backups if ":" not in each) if name == "latest" else name
                return self._run(RESTORE, restore.restore, self.backups[name], self.folder)
            case ["replace-node", "--name", node]:
                return self._run(upkeep("replace-node"), self._replace, node)
        raise AssertionError(f"no operator can type `{command}`")

    def _replace(self, session, consent, node):
        """Stand in for `replace-node`, behind the refusals that all tasks share."""
        state = session.observe()
        assert state.has_quorum
        plan = Plan("replace", (Stage("Move the data aside", (MoveAside(node, DATA, "now"),)),))
        carry_out(session, consent, plan, state, lambda ready: self.world.replace_member(node), canary=False)
        return plan


def _seeing_only(hosts, session):
    """Return a session that observes only these hosts, and remembers them as the real observers do."""

    class Seeing(type(session)):
        def observe(self, paths=None, dials=()):
            state = super().observe(paths, dials)
            state = replace(state, hosts={name: host for name, host in state.hosts.items() if name in hosts})
            self.contact.listening.update(state.hosts)
            return state

        @property
        def observer(self):
            observer = super().observer
            if self.cluster.managed:
                return observer
            members = {name: observer.connections.members[name] for name in hosts}
            return replace(observer, connections=AttachedConnections(members, None))

    return Seeing(**{name: getattr(session, name) for name in session.__dataclass_fields__})


def new_rescuer(installation, folder, monkeypatch):
    """Build the cluster and its operator. Only etcd itself and the network requests of `status` are simulated."""
    deployment = new_operator(installation, folder, monkeypatch).deployment
    world = {"ours": OurWorld, "attached": TheirWorld}[installation](**vars(deployment.world))
    deployment.world = world
    for key in WRITES[2:]:
        world.write(key)

    def replay_log(place):
        (place / replay.RESULT).touch()
        world.snapshots[place / replay.RESULT] = replayed_keys(place)

    def prove(snapshot):
        keys = len(world.snapshots[snapshot])
        return DrillResult(Content(1 + keys, 0, keys, 0), (), auth=False, where="laptop", seconds=0)

    def read_database(session, node, *places):
        keys = len(world.machines[node].log or ())
        return old_keys.OldKeys(1 + keys, keys)

    etcd = TemporaryEtcd(replay_log, prove)
    monkeypatch.setattr(damaged_members, "choose_temporary_etcd", lambda *given, dry_run: etcd)
    monkeypatch.setattr(old_keys, "on_host", read_database)
    for module in LOG_READERS:
        monkeypatch.setattr(module, "read_logs", surviving_logs.read_logs)
    monkeypatch.setattr(other_members, "refuse_running", lambda *given: None)
    monkeypatch.setattr(patroni, "serving", lambda session: [])
    monkeypatch.setattr(status_module, "write_faults", lambda *given: [])
    monkeypatch.setattr(status_module, "read_recent_logs", lambda *given: {})
    return Rescuer(deployment, folder)
