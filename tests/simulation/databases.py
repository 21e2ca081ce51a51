"""Hosts and sessions for the upkeep of simulated databases."""

import json
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import CommandFailed
from etcdctl_remote.features.upkeep.steps.upkeep import (
    Defragment,
)
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.events import StepDone
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.host import Command, Result
from tests.simulation.cluster import World
from tests.simulation.deployment import Deployment, SimulatedSession
from tests.simulation.execution import SerialFleet
from tests.simulation.fake_hosts import command_result
from tests.simulation.parts.databases import MIB, REVISION, Database, Databases


@dataclass(frozen=True)
class DatabaseHost:
    """A host that answers commands about its database."""

    name: str
    world: World
    owner: str = ""
    """The value of `compact_rev_key`, in which a kube-apiserver records its compactions; empty if there is none."""
    registry: bool = False
    """Whether the cluster has keys of a kube-apiserver."""

    def run(self, command: Command, *, check: bool = True) -> Result:
        database = self.world.databases.by_node[self.name]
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
        if 0 < revision < self.world.databases.compacted:
            raise CommandFailed(
                self.name, "read", 1, "Error: etcdserver: mvcc: required revision has been compacted"
            )
        has_keys = self.registry if "--prefix" in words else self.owner
        return command_result(json.dumps({"header": {}, "count": 1} if has_keys else {"header": {}}))


@dataclass(frozen=True, kw_only=True)
class DatabaseSession(SimulatedSession):
    """A session that reports how long each step took, as the executor does."""

    def execute(self, plan: Plan, planned_from: ClusterState | None = None) -> None:
        super().execute(plan, planned_from)
        for step in (step for stage in plan.stages for step in stage.steps):
            took = step.used / MIB / self.world.databases.speed if isinstance(step, Defragment) else 0.0
            self.record_event(StepDone(step.host, str(step), took))


def add_databases(deployment: Deployment, **databases: Database) -> World:
    """Give the members of a deployment databases."""
    by_node = {name: databases.get(name, Database(file=1, keys=1)) for name in deployment.world.machines}
    deployment.world.databases = Databases(deployment.world, by_node)
    return deployment.world


def database_session(deployment: Deployment, owner: str = "", *, registry: bool = False) -> DatabaseSession:
    """Open a session on a deployment with databases."""
    world = deployment.world
    hosts: dict[str, Any] = {name: DatabaseHost(name, world, owner, registry) for name in world.machines}
    journal = Journal(journal_path(deployment.cluster.source))
    return DatabaseSession(
        deployment.cluster,
        SerialFleet(hosts),
        journal,
        UserInterface(tell=deployment.messages.append),
        world=world,
    )
