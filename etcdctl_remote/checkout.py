"""Give `invoke`, run in a git checkout, the help and the error messages of the installed program `etcdctl-remote`."""

import atexit
import sys

from invoke.exceptions import ParseError
from invoke.program import Program

from .console.terminal.std_streams import excepthook, flush_at_exit
from .tasks.command_line.rewriting import rewrite_words
from .tasks.command_line.typos import explain_parse_error
from .tasks.help import print_task, print_tasks

_PARSE_TASKS = Program.parse_tasks  # Invoke's own, saved before it is patched


def patch_invoke() -> None:
    """Patch Invoke's classes: its program is running already when it loads `tasks.py`.

    `invoke --help` exits before `tasks.py` is loaded, so only `invoke` and `invoke help` show the tasks by subject.
    """
    ParseError.__str__ = _explain_error  # type: ignore[method-assign,assignment]
    Program.print_help = _print_help  # type: ignore[method-assign,assignment]
    Program.print_task_help = _print_task_help  # type: ignore[method-assign,assignment]
    Program.parse_tasks = _parse_tasks  # type: ignore[method-assign,assignment]
    sys.excepthook = excepthook
    atexit.register(flush_at_exit)


def _explain_error(error: ParseError) -> str:
    return explain_parse_error(error, "invoke")


def _parse_tasks(program: Program) -> None:
    program.core.unparsed = rewrite_words(program.core.unparsed)
    _PARSE_TASKS(program)


def _print_task_help(program: Program, name: str) -> None:
    print_task(program.binary, name)


def _print_help(program: Program) -> None:
    print_tasks(program.binary)
