"""Add the running task's inventory to the commands that it prints: `deploy` becomes `deploy -i prod.yaml`."""

import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from ..collection import all_tasks
from .inventory_choice import inventory_flag

if TYPE_CHECKING:
    from ...console.terminal.commands import Commands

_FLAG = ContextVar("inventory_flag", default="")  # such as " -i prod.yaml"; empty for the default file


def program_name() -> str:
    """Return the first word of a command line that starts this program."""
    return "invoke" if Path(sys.argv[0]).stem in ("invoke", "inv", "__main__") else "etcdctl-remote"


@contextmanager
def remember_inventory(inventory: str) -> Iterator[None]:
    """Remember the inventory that a task was given, while it runs."""
    token = _FLAG.set(inventory_flag(inventory))
    try:
        yield
    finally:
        _FLAG.reset(token)


def commands(but: Collection[str] = ()) -> Commands:
    """Return the object that adds the flag to printed commands, for all tasks that take `-i` except those in `but`.

    `init` never gets the inventory, because it refuses a file that exists.
    """
    from ...console.terminal.commands import Commands

    return Commands(_FLAG.get(), lambda task: task not in ("init", *but) and task in _tasks_with_inventory())


@cache
def _tasks_with_inventory() -> frozenset[str]:
    contexts = (context for context in all_tasks().to_contexts() if "inventory" in context.args)
    return frozenset(name for context in contexts for name in (context.name, *context.aliases) if name)
