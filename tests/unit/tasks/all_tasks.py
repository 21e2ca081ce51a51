"""Every task of the program, by its full name."""

from collections.abc import Iterator

from invoke.collection import Collection
from invoke.tasks import Task

from etcdctl_remote.tasks import namespace


def tasks(collection: Collection, prefix: str = "") -> Iterator[tuple[str, Task]]:  # type: ignore[type-arg]
    for name, task in collection.tasks.items():
        yield f"{prefix}{name}", task
    for name, inner in collection.collections.items():
        yield from tasks(inner, f"{name}.")


TASKS = dict(tasks(namespace))
