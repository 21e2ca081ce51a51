"""Steps, hosts and a fleet that apply a plan to a world instead of running it over SSH."""

import threading
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from etcdctl_remote import scripts
from etcdctl_remote.errors import Problem
from etcdctl_remote.plan.step import Plan, Progress, Step
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
from tests.simulation.fake_hosts import command_result

if TYPE_CHECKING:
    from tests.simulation.cluster import World


@dataclass(frozen=True)
class SimulatedStep:
    """A step that happens in the world instead of on a host."""

    step: Step
    world: World

    disturbs = None  # `run` checks the permits of the real steps

    @property
    def host(self) -> str:
        return self.step.host

    def __str__(self) -> str:
        return str(self.step)

    def run(self, host: Any, progress: Progress) -> None:
        self.world.apply(self.step)


@dataclass(frozen=True)
class NamedHost:
    """A host that has only a name."""

    name: str

    def refuse_recorded(self) -> None:
        """Never refuse, because this host's sudo records nothing."""


@dataclass(frozen=True)
class FileDeletingHost(NamedHost):
    """A host on which a task deletes files outside of a plan. Its member holds the same data as all others."""

    world: World

    def run(self, command: Command):
        if command.script == scripts.load("etcdctl/hash"):
            return command_result('[{"HashKV": {"header": {"revision": 1}, "hash": 1}}]')
        for path in command.args:
            self.world.machines[self.name].paths.pop(path, None)
        return command_result("")


class SimulatedFleet:
    """Runs the work of each host one after the other, in a given order of hosts."""

    def __init__(self, order: Callable[[Collection[str]], Sequence[str]], hosts: Collection[str]) -> None:
        self.order = order
        self.hosts = hosts
        self.stopping = threading.Event()

    def each(
        self, work: Callable[[Any], Any], hosts: Collection[str] = (), doing: str = ""
    ) -> dict[str, Any]:
        return {name: work(NamedHost(name)) for name in self.order(hosts)}


class SerialFleet(Fleet):
    """Hosts take turns, so that every run has the same order of steps."""

    def spread(self, items, do, workers=1, meanwhile=lambda: None):
        results = {}
        for name, item in items.items():
            try:
                results[name] = do(item)
            except Problem as problem:
                results[name] = problem
        return results


def simulated_plan(plan: Plan, world: World) -> Plan:
    """Return the plan with each step applied to the world instead of a host."""
    stages = tuple(
        replace(stage, steps=tuple(SimulatedStep(step, world) for step in stage.steps), deadline=0.0)
        for stage in plan.stages
    )
    return replace(plan, stages=stages)
