"""The Invoke collection. Each task turns arguments into an operation, and its result into output and an exit code.

Everything heavy is imported inside the tasks, so that `--help` and completion stay fast.
"""

from __future__ import annotations

from functools import cache
from importlib import import_module

from invoke.collection import Collection

SUBJECTS = (
    "status",
    "deploy",
    "backups",
    "overview",
    "certificates",
    "rotate",
    "upkeep",
    "diagnosis",
    "members",
    "releases",
    "recovery",
    "salvage",
    "adoption",
    "lab",
)
"""The modules with `TASKS`, or with a family of tasks as their `namespace`. The most used come first."""


@cache
def all_tasks() -> Collection:
    """Load all task modules, and return their tasks."""
    from .completion import completion
    from .help import help_

    tasks = Collection("etcdctl_remote")
    for subject in SUBJECTS:
        _add_subject(tasks, subject)
    tasks.add_task(help_, "help")
    tasks.add_task(completion)
    return tasks


def tasks_up_to(name: str) -> Collection:
    """Load the modules of `SUBJECTS` until one has this task or its family. If none has, return all tasks."""
    family = name.partition(".")[0]
    tasks = Collection("etcdctl_remote")
    for subject in SUBJECTS:
        _add_subject(tasks, subject)
        if name in tasks.tasks or family in tasks.collections:
            return tasks
    return all_tasks()


def _add_subject(tasks: Collection, subject: str) -> None:
    module = import_module(f".{subject}", __name__)
    for task in getattr(module, "TASKS", ()):
        tasks.add_task(task)
    if hasattr(module, "namespace"):
        tasks.add_collection(module.namespace)


def __getattr__(name: str) -> Collection:
    """Offer all tasks as `namespace`, which users import in their `tasks.py`. Their lines are judged like ours."""
    if name == "namespace":
        from ..command_line.executor import use_under_invoke

        use_under_invoke()
        return all_tasks()
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
