"""Kill the run of a plan at each of its steps."""

from collections.abc import Callable
from copy import deepcopy

from etcdctl_remote.plan.step import Plan, Step
from tests.simulation.cluster import World, run


def worlds_before_steps(world: World, task: Callable[[], object]) -> list[World]:
    """Run a task to its end. Return the world that a kill before each of its steps would have left."""
    copies = []

    def copy_and_apply(step: Step) -> None:
        copy = deepcopy(world)
        del copy.apply
        copies.append(copy)
        World.apply(world, step)

    world.apply = copy_and_apply
    task()
    del world.apply
    assert copies, "the task has no step"
    return copies


def killed_runs(start: World, plan: Callable[[World], Plan]) -> list[World]:
    """Return copies of a world in which the run of a plan was killed after no step, after one, and so on."""
    world = deepcopy(start)
    return worlds_before_steps(world, lambda: run(plan(world), world))
