"""Load the task modules by name, and no more of them than a command line needs."""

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
    "help",
    "completion",
)
"""The task modules, the most used first. Each has `TASKS`, or a `namespace` with a family such as `backup.*`, or both."""


@cache
def all_tasks() -> Collection:
    """Load all task modules, and return their tasks."""
    tasks = Collection("etcdctl_remote")
    for subject in SUBJECTS:
        _add_subject(tasks, subject)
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
    module = import_module(f".{subject}", __package__)
    for task in getattr(module, "TASKS", ()):
        tasks.add_task(task, task.name.removesuffix("_"))  # the function `help_` is the task `help`
    if hasattr(module, "namespace"):
        tasks.add_collection(module.namespace)
