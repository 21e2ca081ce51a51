"""A world in which databases have sizes: files that only a defragmentation shrinks, a quota, and its alarm.

It models what planners depend on: a member does not answer while it is defragmented, the quota applies to the file's
size, any write raises the alarm again while a file exceeds the quota, and all alarms are disarmed together.
"""

import json
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from typing import Any

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.upkeep.steps.upkeep import (
    Compact,
    Defragment,
    DisarmAlarms,
    ProveWrites,
    RaiseCorruptAlarm,
    RemoveCopies,
)
from etcdctl_remote.observed.member.member_state import Endpoint
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.events import StepDone
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.step import Plan, Step
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command, Result
from tests.simulation.cluster import ClusterWorld
from tests.simulation.deployment import Deployment, SimulatedSession
from tests.simulation.fake_hosts import command_result
from tests.simulation.machine import Machine

MIB = 1 << 20
REVISION = 1000
"""The cluster's current revision."""


@dataclass
class Database:
    """The sizes of one member's database, in MiB."""

    file: int
    keys: int
    """The size of the newest values of all keys."""
    history: int = 0
    left: int = 0
    """The size of the temporary copies that a defragmentation has left."""
    room: int = 10_000
    """The free space on its disk."""
    holds: str = "the same"
    """A text that stands for its keys, from which its hash is computed."""

    @property
    def used(self) -> int:
        return self.keys + self.history


@dataclass
class DatabaseWorld(ClusterWorld):
    databases: dict[str, Database] = field(default_factory=dict)
    quota: int = 2048  # MiB
    alarms: list[tuple[int, str]] = field(default_factory=list)  # the member's ID, and the kind
    version: str = "3.6.14"
    speed: float = 100.0
    """The speed of a defragmentation, in MiB a second."""
    compacted: int = 0  # the revision of the last compaction
    led: bool = False
    leading: list[str] = field(default_factory=list)
    """The members that were the leader while they were defragmented."""

    def _do(self, step: Step) -> None:
        match step:
            case Defragment():
                self._defragment(step.host)
            case Compact(revision=revision):
                self.compacted = revision
                self.databases[step.host].history = 0
            case DisarmAlarms():
                self.alarms.clear()
            case RaiseCorruptAlarm(member_id=id):
                self.alarms.append((id, "CORRUPT"))
            case ProveWrites():
                self._write(step.host)
            case RemoveCopies():
                self.databases[step.host].left = 0
            case _:
                super()._do(step)

    def _defragment(self, name: str) -> None:
        serving_before = len(self._connected_members(self.leader or ""))
        self._note_serving(serving_before - 1)  # this member does not serve meanwhile
        if self.leader == name:
            self.leading.append(name)
        database = self.databases[name]
        database.file = database.used

    def _write(self, name: str) -> None:  # type: ignore[override]
        if self.databases[name].file >= self.quota:
            self.alarms = [(self.id(name), "NOSPACE")]
        if self.alarms:
            raise CommandFailed(name, "write", 1, "Error: etcdserver: mvcc: database space exceeded")

    def id(self, name: str) -> int:
        endpoint = self.observe({}).hosts[name].endpoint
        assert endpoint
        return endpoint.member_id

    def _endpoint(self, machine: Machine, ids: Mapping[str, int], has_leader: bool) -> Endpoint:
        endpoint = super()._endpoint(machine, ids, has_leader)
        database = self.databases[machine.name]
        errors = tuple(f"memberID:{id} alarm:{kind}" if id else f"alarm:{kind}" for id, kind in self.alarms)
        size = database.file * MIB
        used = database.used * MIB
        return replace(
            endpoint, db_size=size, db_in_use=used, errors=errors, version=self.version, revision=REVISION
        )


@dataclass(frozen=True)
class DatabaseHost:
    """A host that answers commands about its database."""

    name: str
    world: DatabaseWorld
    owner: str = ""
    """The value of `compact_rev_key`, in which a kube-apiserver records its compactions; empty if there is none."""
    registry: bool = False
    """Whether the cluster has keys of a kube-apiserver."""

    def run(self, command: Command, *, check: bool = True) -> Result:
        database = self.world.databases[self.name]
        match command.about.split():
            case ["check", "free", "space", *_]:
                free_bytes = database.room * MIB
                leftover_bytes = database.left * MIB
                return command_result(
                    f"{free_bytes}\n{leftover_bytes}" if leftover_bytes else str(free_bytes)
                )
            case ["compute", "the", "hash", *_]:
                reply = {"header": {"revision": REVISION}, "hash": zlib.crc32(database.holds.encode())}
                return command_result(json.dumps([{"HashKV": reply}]))
            case ["read", "the", "limits", *_]:  # answer: bytes of memory, and percent of a core
                return command_result(f"{1 << 40} 100")
            case ["read", "the", "database", *_]:
                return command_result("")
            case ["read", _] | ["count", "the", "keys"]:
                return self._read(command.args)
        raise AssertionError(command.about)

    def _read(self, words: Sequence[str]) -> Result:
        revision = next((int(word.partition("=")[2]) for word in words if word.startswith("--rev=")), 0)
        if 0 < revision < self.world.compacted:
            raise CommandFailed(
                self.name, "read", 1, "Error: etcdserver: mvcc: required revision has been compacted"
            )
        has_keys = self.registry if "--prefix" in words else self.owner
        return command_result(json.dumps({"header": {}, "count": 1} if has_keys else {"header": {}}))


@dataclass(frozen=True, kw_only=True)
class DatabaseSession(SimulatedSession):
    """A session that reports how long each step took, as the executor does."""

    world: DatabaseWorld

    def execute(self, plan: Plan, planned_from: ClusterState | None = None) -> None:
        super().execute(plan, planned_from)
        for step in (step for stage in plan.stages for step in stage.steps):
            took = step.used / MIB / self.world.speed if isinstance(step, Defragment) else 0.0
            self.record_event(StepDone(step.host, str(step), took))


def add_databases(deployment: Deployment, **databases: Database) -> DatabaseWorld:
    """Give the members of a deployment databases."""
    world_fields = {each.name: getattr(deployment.world, each.name) for each in fields(ClusterWorld)}
    by_node = {name: databases.get(name, Database(file=1, keys=1)) for name in deployment.world.machines}
    deployment.world = DatabaseWorld(**world_fields, databases=by_node)
    return deployment.world


def database_session(deployment: Deployment, owner: str = "", *, registry: bool = False) -> DatabaseSession:
    """Open a session on a deployment with databases."""
    world: Any = deployment.world
    hosts: dict[str, Any] = {name: DatabaseHost(name, world, owner, registry) for name in world.machines}
    journal = Journal(journal_path(deployment.cluster.source))
    return DatabaseSession(
        deployment.cluster, Fleet(hosts), journal, UserInterface(tell=deployment.messages.append), world=world
    )
