"""Give `invoke` in a checkout the help and the error messages of the installed program."""

from __future__ import annotations

import atexit
import sys

from invoke.exceptions import ParseError
from invoke.program import Program

from .help import print_task, print_tasks
from .std_streams import flushed, hook
from .typos import explained

_LIST_FLAT = Program.list_flat


def patch_invoke() -> None:
    """Patch Invoke's classes: its program is running already when it loads `tasks.py`.

    `invoke --help` exits before that, so `invoke` and `invoke --list` show the tasks by subject.
    """
    ParseError.__str__ = _explained  # type: ignore[method-assign,assignment]
    Program.print_help = print_tasks  # type: ignore[method-assign,assignment]
    Program.print_task_help = print_task  # type: ignore[method-assign,assignment]
    Program.list_flat = _list  # type: ignore[method-assign,assignment]
    sys.excepthook = hook
    atexit.register(flushed)


adopt = patch_invoke
"""The name that a `tasks.py` copied from 0.2.0 imports."""


def _explained(error: ParseError) -> str:
    return explained(error, "invoke")


def _list(program: Program) -> None:
    """Leave a list of one collection, or to a given depth, to Invoke."""
    if program.list_root or program.list_depth:
        _LIST_FLAT(program)
    else:
        print_tasks(program)
