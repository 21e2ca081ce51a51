"""Remind the operator, after any task, of changes that earlier runs left unfinished, such as a CA replacement."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar

from ...values.codes import Coded
from .printed_commands import commands

_UNFINISHED: ContextVar[Sequence[Coded]] = ContextVar("unfinished", default=())


def remember_unfinished(changes: Sequence[Coded]) -> None:
    """Keep the changes for the end of the task. If a task opens several sessions, the last one counts."""
    _UNFINISHED.set(changes)


def leave_out(codes: Collection[str]) -> None:
    """Forget the changes with these codes, because the task's own result already mentions them."""
    remember_unfinished([change for change in _UNFINISHED.get() if change.code not in codes])


@contextmanager
def ending_with_unfinished() -> Iterator[None]:
    """Print the unfinished changes after the task, on standard error, so that they reach no pipe and no JSON."""
    remember_unfinished(())
    try:
        yield
    finally:
        for change in _UNFINISHED.get():
            from ...console.terminal.output import Output

            Output(commands=commands()).note(f"unfinished: {change}", "yellow")
