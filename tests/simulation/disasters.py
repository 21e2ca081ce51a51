"""An operator who follows the advice of `status` after a disaster. `damaged_cluster.py` has the hosts."""

import re
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from tempfile import mkdtemp

from etcdctl_remote.engine.confirmation import confirm_and_execute
from etcdctl_remote.engine.session.task_policy import upkeep_policy
from etcdctl_remote.errors import Unreachable
from etcdctl_remote.etcd.files.stored_cluster import StoredCluster
from etcdctl_remote.features.attach.installation.connections import AttachedConnections
from etcdctl_remote.features.backups import damaged_members, save, surviving_logs
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.backups.locations.folder import folder_of
from etcdctl_remote.features.backups.salvage import replay
from etcdctl_remote.features.backups.salvage.salvage import TemporaryEtcd
from etcdctl_remote.features.backups.source import agreement
from etcdctl_remote.features.backups.stored.agreement import Agreement, Confirmation
from etcdctl_remote.features.backups.stored.manifest import Content
from etcdctl_remote.features.backups.trial_member import DrillResult
from etcdctl_remote.features.compare.compare import compare, compare_serving
from etcdctl_remote.features.compare.comparison import advise
from etcdctl_remote.features.patroni import old_keys, patroni
from etcdctl_remote.features.recovery import other_members, other_sides, restore
from etcdctl_remote.features.status import health as health_module
from etcdctl_remote.features.status import health_faults
from etcdctl_remote.features.status import status as status_module
from etcdctl_remote.observed.health import EndpointHealth
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.data import MoveAside
from tests.simulation.damaged_cluster import Fate, HostWithFiles, time_of
from tests.simulation.execution import SerialFleet
from tests.simulation.machine import DATA
from tests.simulation.member_files import replayed_keys
from tests.simulation.parts.damage import WRITES, Base, Damage
from tests.simulation.rebuilds import LOG_READERS, RESTORE, Operator, new_operator
from tests.unit.features.backups.backup_files import put_backup, snapshot_bytes, with_checksums
from tests.unit.features.backups.stored.manifests import manifest

WITHOUT_QUORUM = Agreement(Confirmation.UNCONFIRMED, ("n1",), why="there was no quorum")
_COMMAND = re.compile(r"`((?:backup --accept|start|recover|restore|replace-node|remove-node)\b[^`]*)`")


@dataclass
class DisasterOperator(Operator):
    """An operator who also takes backups, and runs the commands that `status` advises."""

    backups: dict[str, FetchedBackup] = field(default_factory=dict)
    """The backups, by the name that `restore --from` takes."""

    def session(self):
        base_session = super().session()
        listed = [node.name for node in base_session.cluster.nodes]
        unreachable = {name: why for name, why in self.deployment.lost.items() if name in listed}
        hosts = {
            name: HostWithFiles(host, self.world)
            for name, host in base_session.fleet.hosts.items()
            if name not in self.deployment.lost
        }
        journal = Journal(journal_path(base_session.cluster.source))
        session = replace(base_session, fleet=SerialFleet(hosts), unreachable=unreachable, journal=journal)
        return _session_limited_to(hosts, session)

    def apply_fates(self, *fates):
        """Stop all members, and apply one `Fate` to each, in the order of the nodes."""
        world = self.world
        world.stop_all()
        for (name, machine), fate in zip(world.machines.items(), fates, strict=True):
            machine.log = None if fate is Fate.EMPTIED else list(WRITES[: fate.writes])
            if fate.lost in ("database", "log", "host"):
                world.damage.lost[name] = fate.lost
            if fate is Fate.GONE:
                self.deployment.lose(name)
            if fate is Fate.RESTORED_BY_HAND:
                world.damage.bases[name] = Base(tuple(machine.log), restored=True)
            if fate in (Fate.STARTED_EMPTY, Fate.RESTORED_BY_HAND):
                world.damage.without_leader_yet.add(name)
            if fate.started_by:
                world.start(name)

    def back_up(self, writes, node="", **changes):
        """Store a backup with this number of writes, and return its name. With `node`, that node's timer has taken it."""
        cluster = self.deployment.cluster
        content = Content(revision=1 + writes, compacted=0, keys=writes, hash=0)
        taken_at = changes.get("taken_at", time_of(writes))
        cluster_id, _ = self.world.ids("n1")
        backup = replace(manifest(taken_at), cluster_id=cluster_id, content=content, seconds=0.4)
        backup = replace(backup, **changes)
        name = f"{node}:{backup.name}" if node else backup.name
        if node:
            self.world.damage.timers.setdefault(node, []).append(backup)
        else:
            backup = put_backup(folder_of(cluster.backup.to[0], cluster.source), backup)
        (self.folder / name).write_text(name)
        self.world.snapshots.files[self.folder / name] = list(WRITES[:writes])
        self.backups[name] = FetchedBackup(self.folder / name, backup.name, backup)
        return name

    def recover(self, node=""):
        """Run `recover`, with a new folder for its downloads."""
        return Operator.recover(replace(self, folder=Path(mkdtemp(dir=self.folder))), node)

    def status(self):
        return status_module.status(self.session())

    def health(self):
        return health_module.health(self.session())

    def save_backup(self, *, accept=False):
        session = self.session()
        store = folder_of(session.cluster.backup.to[0], session.cluster.source)
        request = save.BackupRequest(drill=False, accept=accept)
        return save.backup(session, [store], Path(mkdtemp(dir=self.folder)), request)

    def advised_command(self):
        """Return the first task that `status` advises; empty if there is none. Lost hosts are given up if it offers that."""
        advice = "\n".join(self.status().advice)
        if "if a host is permanently lost" in advice.lower():
            self._give_up_hosts()
            return self.advised_command()
        if advice.startswith("the members serve different data"):
            advice = advise(compare(self.session(), self.session().observe()))
            if (command := _COMMAND.findall(advice)[0]).startswith("recover"):
                assert "stop" in advice.partition(command)[0]
                return f"stop {command}"  # two tasks: `stop`, then the recovery
        commands = _COMMAND.findall(advice)
        # Skip commands that name a lost host.
        return next((each for each in commands if self.deployment.lost.keys().isdisjoint(each.split())), "")

    def run_advised(self, command):
        """Run a task. If it refuses because of a host that is gone, take that host out of the inventory."""
        try:
            return self._run_command(command)
        except Unreachable:
            self._give_up_hosts()
            return self._run_command(command)

    def _give_up_hosts(self):
        cluster = self.deployment.cluster
        reachable = tuple(node for node in cluster.nodes if node.name not in self.deployment.lost)
        self.deployment.cluster = replace(cluster, nodes=reachable)

    def _run_command(self, command):
        match command.split():
            case ["backup", "--accept"]:
                self.save_backup(accept=True)
                return Plan(command)
            case ["start"]:
                return self.start()
            case ["stop", *next_task]:
                self.world.stop_all()
                return self._run_command(" ".join(next_task))
            case ["recover"]:
                return self.recover()
            case ["recover", "--node", node]:
                return self.recover(node)
            case ["restore", "--from", name]:
                if name == "latest":  # which leaves out NODE:NAME, a backup on a host
                    name = max(each for each in self.backups if ":" not in each)
                return self._run(RESTORE, restore.restore, self.backups[name], self.folder)
            case ["replace-node", "--name", node]:
                return self._run(upkeep_policy("replace-node"), self._replace, node)
        raise AssertionError(f"no operator can type `{command}`")

    def _replace(self, session, consent, node):
        """Stand in for `replace-node`, behind the refusals that all tasks share."""
        state = session.observe()
        assert state.has_quorum
        plan = Plan("replace", (Stage("Move the data aside", (MoveAside(node, DATA, "now"),)),))
        confirm_and_execute(
            session, consent, plan, state, lambda ready: self.world.damage.replace_member(node), canary=False
        )
        return plan


def _session_limited_to(hosts, session):
    """Return a session that observes only these hosts, and records their state in `contact` as real observers do."""

    class LimitedSession(type(session)):
        def observe(self, paths=None, dials=()):
            state = super().observe(paths, dials)
            state = replace(state, hosts={name: host for name, host in state.hosts.items() if name in hosts})
            self.contact.last_seen.update(state.hosts)
            return state

        @property
        def observer(self):
            observer = super().observer
            if self.cluster.managed:
                return observer
            members = {name: observer.connections.members[name] for name in hosts}
            return replace(observer, connections=AttachedConnections(members, None))

    return LimitedSession(**{name: getattr(session, name) for name in session.__dataclass_fields__})


def new_disaster_operator(installation, folder, monkeypatch):
    """Build the cluster and its operator. Only etcd itself and the network requests of `status` are simulated."""
    deployment = new_operator(installation, folder, monkeypatch).deployment
    world = deployment.world
    world.damage = Damage(world)
    for key in WRITES[2:]:  # `new_operator` has written the first two
        world.write(key)

    def replay_log(place):
        (place / replay.RESULT).touch()
        world.snapshots.files[place / replay.RESULT] = replayed_keys(place)

    def prove(snapshot):
        keys = len(world.snapshots.files[snapshot])
        return DrillResult(
            Content(revision=1 + keys, compacted=0, keys=keys, hash=0),
            (),
            auth=False,
            where="laptop",
            seconds=0,
        )

    def read_database(session, node, *places):
        keys = len(world.machines[node].log or ())
        peers = frozenset(machine.peer for machine in world.machines.values())
        return old_keys.OldKeys(revision=1 + keys, key_count=keys, cluster=StoredCluster(peer_urls=peers))

    etcd = TemporaryEtcd(replay_log, prove)
    monkeypatch.setattr(damaged_members, "choose_temporary_etcd", lambda *_, dry_run: etcd)
    monkeypatch.setattr(old_keys, "read_from_host", read_database)
    for module in LOG_READERS:
        monkeypatch.setattr(module, "read_logs", surviving_logs.read_logs)
    monkeypatch.setattr(other_members, "refuse_running", lambda *_: None)
    monkeypatch.setattr(patroni, "serving_members", lambda session: [])
    monkeypatch.setattr(status_module, "write_faults", lambda *_: [])
    monkeypatch.setattr(status_module, "read_recent_logs", lambda *_: {})
    monkeypatch.setattr(status_module, "_read_evidence", lambda *_: None)
    _connect_health(monkeypatch.setattr)
    _connect_backups(world, monkeypatch.setattr)
    return DisasterOperator(deployment, folder)


def _connect_health(patch):
    def ask(session, host):
        observed = session.observe().hosts[host.name]
        return EndpointHealth(host.name, endpoint="", healthy=observed.health.serves_reads), observed.endpoint

    patch(health_module, "_ask", ask)
    patch(health_module, "_ask_directly", ask)
    patch(health_faults, "write_faults", lambda *_: [])


def _connect_backups(world, patch):
    seconds = count(step=5)  # backups are named by the second

    def take_snapshot(reporter, state, request, folder):
        comparison = compare_serving(reporter.session, state)
        node = comparison.groups[0][0]  # a member of the first group with equal data
        status = state.endpoints[node]
        taken_at = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=next(seconds))
        backup = replace(
            with_checksums(manifest(taken_at)),
            cluster_id=status.cluster_id,
            content=Content(
                revision=status.revision, compacted=0, keys=len(world.machines[node].log), hash=0
            ),
            agreement=agreement(comparison, node),
        )
        (folder / backup.name).write_bytes(snapshot_bytes(backup))
        return backup

    patch(save, "_take_snapshot", take_snapshot)
    patch(other_sides, "back_up_stopped_member", lambda *_: None)
