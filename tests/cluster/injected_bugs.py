"""Run the program with a bug that another tool has released, with or without the gate.

`python -m tests.cluster.injected_bugs GATE MISTAKE TASK …`: GATE is `gated` or `ungated`; MISTAKE is one of `MISTAKES`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from etcdctl_remote.engine import carry_out
from etcdctl_remote.operations.deploy import restart
from etcdctl_remote.operations.members import remove
from etcdctl_remote.plan import execute, permit
from etcdctl_remote.plan.step import Gate, Plan, Stage
from etcdctl_remote.plan.steps.membership import RemoveMember
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.program import main


def without_gates() -> None:
    """Disable every check of the gate."""
    vars(carry_out)["refuse_closed_gates"] = vars(execute)["refuse_unpermitted"] = lambda plan: None
    execute.Executor._check = lambda self, stage, last=None: None  # type: ignore[method-assign]


def nothing() -> None:
    """Inject no bug."""


def one_batch() -> None:
    """Restart all members at once, in a stage that has a permit."""
    _change(restart, lambda todo: _at_once(todo, permit.permit_for_steps(_restarts(todo))))


def by_the_way() -> None:
    """Restart all members at once, in a stage that has no permit."""
    _change(restart, lambda todo: _at_once(todo, None))


def missed_removal() -> None:
    """Skip the removal of a member and the wait for the member list, but still clear its host."""
    RemoveMember.run = lambda self, host, progress: None  # type: ignore[method-assign]
    _change(remove, lambda todo: [replace(stage, until=None) for stage in todo.stages])


MISTAKES = {each.__name__: each for each in (nothing, one_batch, by_the_way, missed_removal)}


def _restarts(todo: Plan) -> list[RestartEtcd]:
    return [step for stage in todo.stages for step in stage.steps if isinstance(step, RestartEtcd)]


def _at_once(todo: Plan, gate: Gate | None) -> list[Stage]:
    return [Stage("Restart all", tuple(_restarts(todo)), gate=gate)]


def _change(task: Any, stages: Callable[[Plan], list[Stage]]) -> None:
    """Replace the stages that a task plans."""
    planned = task.plan

    def plan(*given: Any) -> Plan:
        todo: Plan = planned(*given)
        return replace(todo, stages=tuple(stages(todo)))

    task.plan = plan


if __name__ == "__main__":
    _, gate, mistake, *words = sys.argv
    if gate == "ungated":
        without_gates()
    MISTAKES[mistake]()
    sys.argv = ["etcdctl-remote", *words]
    main()
