"""Run the program with a bug that another tool has released, with or without the gate.

`python -m tests.cluster.injected_bugs GATE MISTAKE TASK …`: GATE is `gated` or `ungated`; MISTAKE is one of `MISTAKES`.
"""

import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from etcdctl_remote.engine import confirmation
from etcdctl_remote.features.deploy import restart
from etcdctl_remote.features.members import remove
from etcdctl_remote.plan import execute, permit
from etcdctl_remote.plan.step import Gate, Plan, Stage
from etcdctl_remote.plan.steps.membership import RemoveMember
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.program import main


def without_gates() -> None:
    """Disable every check of the gate."""
    vars(confirmation)["refuse_closed_gates"] = vars(execute)["refuse_unpermitted"] = lambda plan: None
    execute.Executor._check = lambda self, stage, last=None: None  # type: ignore[method-assign]


def nothing() -> None:
    """Inject no bug."""


def one_batch() -> None:
    """Restart all members at once, in a stage that has a permit."""
    _replace_stages(
        restart, lambda original: _at_once(original, permit.permit_for_steps(_restarts(original)))
    )


def by_the_way() -> None:
    """Restart all members at once, in a stage that has no permit."""
    _replace_stages(restart, lambda original: _at_once(original, gate=None))


def missed_removal() -> None:
    """Skip the removal of a member and the wait for the member list, but still clear its host."""
    RemoveMember.run = lambda self, host, progress: None  # type: ignore[method-assign]
    _replace_stages(remove, lambda original: [replace(stage, until=None) for stage in original.stages])


MISTAKES = {mistake.__name__: mistake for mistake in (nothing, one_batch, by_the_way, missed_removal)}


def _restarts(original: Plan) -> list[RestartEtcd]:
    return [step for stage in original.stages for step in stage.steps if isinstance(step, RestartEtcd)]


def _at_once(original: Plan, gate: Gate | None) -> list[Stage]:
    return [Stage("Restart all", tuple(_restarts(original)), gate=gate)]


def _replace_stages(task: Any, stages: Callable[[Plan], list[Stage]]) -> None:
    """Replace the stages that a task plans."""
    real_plan = task.plan

    def plan(*arguments: Any) -> Plan:
        original: Plan = real_plan(*arguments)
        return replace(original, stages=tuple(stages(original)))

    task.plan = plan


if __name__ == "__main__":
    _, gate, mistake, *words = sys.argv
    if gate == "ungated":
        without_gates()
    MISTAKES[mistake]()
    sys.argv = ["etcdctl-remote", *words]
    main()
