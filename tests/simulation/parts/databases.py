"""Databases that have sizes: files that only a defragmentation shrinks, a quota, and its alarm.

It models what planners depend on: a member does not answer while it is defragmented, the quota applies to the file's
size, any write raises the alarm again while a file exceeds the quota, and all alarms are disarmed together.
"""

from dataclasses import dataclass, field, replace

from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.upkeep.steps.upkeep import (
    Compact,
    Defragment,
    DisarmAlarms,
    ProveWrites,
    RaiseCorruptAlarm,
    RemoveCopies,
)
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.plan.step import Step
from tests.simulation.machine import Machine
from tests.simulation.parts.part import Part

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
class Databases(Part):
    by_node: dict[str, Database] = field(default_factory=dict)
    quota: int = 2048  # MiB
    alarms: list[tuple[int, str]] = field(default_factory=list)  # the member's ID, and the kind
    version: str = "3.6.14"
    speed: float = 100.0
    """The speed of a defragmentation, in MiB a second."""
    compacted: int = 0  # the revision of the last compaction
    leading: list[str] = field(default_factory=list)
    """The members that were the leader while they were defragmented."""

    def do(self, step: Step) -> bool:
        match step:
            case Defragment():
                self._defragment(step.host)
            case Compact(revision=revision):
                self.compacted = revision
                self.by_node[step.host].history = 0
            case DisarmAlarms():
                self.alarms.clear()
            case RaiseCorruptAlarm(member_id=id):
                self.alarms.append((id, "CORRUPT"))
            case ProveWrites():
                self._write(step.host)
            case RemoveCopies():
                self.by_node[step.host].left = 0
            case _:
                return False
        return True

    def _defragment(self, name: str) -> None:
        serving_before = len(self.world.serving())
        self.world.note_serving(serving_before - 1)  # this member does not serve meanwhile
        if self.world.leader == name:
            self.leading.append(name)
        database = self.by_node[name]
        database.file = database.used

    def _write(self, name: str) -> None:
        if self.by_node[name].file >= self.quota:
            self.alarms = [(self.id(name), "NOSPACE")]
        if self.alarms:
            raise CommandFailed(name, "write", 1, "Error: etcdserver: mvcc: database space exceeded")

    def id(self, name: str) -> int:
        endpoint = self.world.observe({}).hosts[name].endpoint
        assert endpoint
        return endpoint.member_id

    def observe_host(self, machine: Machine, host: HostState) -> HostState:
        if not host.endpoint:
            return host
        database = self.by_node[machine.name]
        errors = tuple(f"memberID:{id} alarm:{kind}" if id else f"alarm:{kind}" for id, kind in self.alarms)
        size = database.file * MIB
        used = database.used * MIB
        endpoint = replace(
            host.endpoint,
            db_size=size,
            db_in_use=used,
            errors=errors,
            version=self.version,
            revision=REVISION,
        )
        return replace(host, endpoint=endpoint)
