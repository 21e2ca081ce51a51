"""Find the tasks in this folder's files, and load no more of them than a command line needs.

A task has the name of its function: `add_node` is `add-node`, `help_` is `help`, and `backup_list` is `backup.list`.
"""

from collections.abc import Iterator
from functools import cache
from importlib import import_module
from pathlib import Path

from invoke.collection import Collection
from invoke.tasks import Task

FAMILIES = {"alarms": "list", "backup": "save", "certs": "list", "lab": None}
"""The first words that name a family of tasks, each with the task that the word alone stands for."""
_MOST_USED = ("status", "deploy", "check", "backups", "certificates")
"""The files that are tried first. This only saves time."""


@cache
def all_tasks() -> Collection:
    """Load all files, and return their tasks."""
    tasks = Collection("etcdctl_remote")
    for file in _files():
        _add_tasks(tasks, file)
    return tasks


def tasks_up_to(name: str) -> Collection:
    """Load files until one has this task. If none has, return all tasks."""
    tasks = Collection("etcdctl_remote")
    for file in _files():
        _add_tasks(tasks, file)
        if any(name in (task, *aliases) for task, aliases in tasks.task_names.items()):
            return tasks
    return all_tasks()


def _files() -> Iterator[str]:
    yield from _MOST_USED
    yield from sorted({path.stem for path in Path(__file__).parent.glob("[a-z]*.py")} - set(_MOST_USED))


def _add_tasks(tasks: Collection, file: str) -> None:
    module = import_module(f".{file}", __package__)
    for task in vars(module).values():
        if not isinstance(task, Task) or task.__module__ != module.__name__:
            continue
        family, _, member = task.name.partition("_")
        if family in FAMILIES:
            if family not in tasks.collections:
                tasks.add_collection(Collection(family))
            tasks.collections[family].add_task(task, member, default=member == FAMILIES[family])
        else:
            tasks.add_task(task, task.name.removesuffix("_"))
