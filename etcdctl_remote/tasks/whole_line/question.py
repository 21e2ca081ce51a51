"""Explain a command line that may be a mistake, such as `restart -y help`. A person is asked; a script is refused."""

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TextIO

from ...console.terminal.ask import TerminalAsker
from ...console.terminal.output import Output
from ...desired.inventory import reader
from ...engine.session.consent import Declined
from ...errors import Problem, UsageError
from ...local import presence
from ..runner.inventory_choice import default_inventory
from ..runner.printed_commands import program_name
from .calls import Call
from .doubts import Doubt, Line

_HEADLINE = "this line may not do what you meant"


def ask_or_refuse(line: Line, doubt: Doubt) -> None:
    """Return if a person wants the line to run as typed. Raise Declined after a no, and UsageError for a script."""
    explanation = list(_explanation(line, doubt))
    with _terminal_of_person() as terminal:
        if terminal is None:
            commands = " && ".join(f"{program_name()} {call}" for call in line)
            raise UsageError(
                "\n".join((f"{_HEADLINE}; nothing was run", *explanation)),
                f"if you did mean it as typed, give each task a command of its own: `{commands}`",
            )
        output = Output(stderr=terminal)
        output.warn(_HEADLINE)
        for text in explanation:
            output.note(text)
        if not TerminalAsker(output).confirm("Run the line as you typed it?"):
            raise Declined.unchanged("not confirmed")


def _explanation(line: Line, doubt: Doubt) -> Iterator[str]:
    for reason in doubt.reasons:
        yield f"  {reason}"
    yield "As typed, it runs these tasks:"
    for number, call in enumerate(line, 1):
        yield f"  {number}. `{call}` {_effect(call)}".rstrip()
        if call.task.summary:
            yield f"     {call.task.summary}"
    yield "You probably meant:"
    yield f"  `{program_name()} {' '.join(map(str, doubt.meant))}`"


def _effect(call: Call) -> str:
    """Say whether a call changes something, and on which cluster."""
    if "-i" not in call.task.flags:  # the task takes no inventory
        return "changes something on this computer" if call.changes else ""
    cluster = _describe_inventory(call.inventory or default_inventory())
    return f"acts on {cluster}" if call.changes else f"only reads {cluster}"


def _describe_inventory(inventory: str) -> str:
    """Name an inventory and, if it can be read, its cluster. A pipe is not read: the task could not read it again."""
    with suppress(Problem, OSError, RuntimeError):
        path = Path(inventory).expanduser()
        if presence.is_file(path):
            return f"the cluster {reader.load(path).name} ({inventory})"
    return inventory


@contextmanager
def _terminal_of_person() -> Iterator[TextIO | None]:
    """Yield the terminal at which a person typed this line, also if the output goes to a pipe; None for a script.

    An interactive shell makes each command the leader of a process group. A script's commands stay in the
    script's group, although they share its terminal.
    """
    with ExitStack() as cleanup:
        terminal = None
        if sys.stdin.isatty() and os.getpgrp() == os.getpid():
            with suppress(OSError):
                terminal = sys.stderr if sys.stderr.isatty() else cleanup.enter_context(_open_terminal())
        yield terminal


def _open_terminal() -> TextIO:
    return Path("/dev/tty").open("w", encoding="utf-8")
