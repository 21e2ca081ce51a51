"""Kill the run of a plan at each of its steps."""

from collections.abc import Callable, Iterator
from copy import deepcopy

import pytest

from etcdctl_remote.plan.step import Plan
from tests.simulation.cluster import Crash, World, run


def killed_runs(start: World, plan: Callable[[World], Plan]) -> Iterator[World]:
    """Yield copies of a world in which the run was killed after no step, after one, and so on.

    A copy is much cheaper than another deploy.
    """
    for steps in range(plan(deepcopy(start)).changes):
        world = deepcopy(start)
        world.steps_until_kill = steps
        with pytest.raises(Crash):
            run(plan(world), world)
        world.steps_until_kill = None
        yield world
