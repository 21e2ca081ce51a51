"""Explain a command line that may be a mistake, such as `restart -y help`. A person is asked; a script is only warned."""

from __future__ import annotations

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
from ...errors import Problem
from ..runner.inventory_choice import default_inventory
from ..runner.printed_commands import program_name
from .calls import Call
from .doubts import Doubt, Line


def ask_or_warn(line: Line, doubt: Doubt) -> None:
    """Return if the line is to run as typed. Raise Declined if a person says no."""
    with _terminal_of_person() as terminal:
        output = Output(stderr=terminal or sys.stderr)
        output.warn("this line may not do what you meant")
        for text in _explanation(line, doubt):
            output.note(text)
        if terminal and not TerminalAsker(output).confirm("Run the line as you typed it?"):
            raise Declined("not confirmed; nothing was changed")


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
        if path.is_file():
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
