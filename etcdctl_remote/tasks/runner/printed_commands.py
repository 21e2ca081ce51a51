"""Which inventory the commands that a task prints must name."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

from .inventory_choice import inventory_flag

if TYPE_CHECKING:
    from ...console.terminal.commands import Commands

_FLAG = ContextVar("inventory_flag", default="")


@contextmanager
def naming(inventory: str) -> Iterator[None]:
    """Remember the inventory that a task was given, while it runs."""
    before = _FLAG.set(inventory_flag(inventory))
    try:
        yield
    finally:
        _FLAG.reset(before)


def commands(but: Collection[str] = ()) -> Commands:
    """Return what completes the commands of the running task. `init` is left alone: it refuses a file that exists."""
    from ...console.terminal.commands import Commands
    from .. import namespace

    if not (flag := _FLAG.get()):
        return Commands()
    reading = (each for each in namespace.to_contexts() if "inventory" in each.args and each.name != "init")
    return Commands(flag, {name for each in reading for name in (each.name, *each.aliases) if name} - {*but})
